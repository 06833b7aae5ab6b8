/** The PostgreSQL that the tests of the driver and the soak run: Debian's, or the one in `POSTGRESQL_BIN`. */
import { execFileSync } from "node:child_process"

/** `.ci/long` sets it, to run the tests with the newest version. */
export const binDir = process.env.POSTGRESQL_BIN
export const debianVersion = 15
export const programs = binDir ?? `/usr/lib/postgresql/${debianVersion}/bin`

/** The major version of the programs in this directory, or else of Debian's. */
export function versionOf(folder: string | undefined): number {
  if (folder === undefined) return debianVersion
  const printed = execFileSync(`${folder}/postgres`, ["--version"], { encoding: "utf8" })
  return Number(/\(PostgreSQL\) (\d+)/.exec(printed)?.[1])
}
