/** Where the soak's servers keep their files, which depends on the version of PostgreSQL. */
import { join } from "node:path"
import type { Machine } from "../../support/machines/machine.ts"
import { binDir, versionOf } from "../../support/postgresql/version.ts"

export const version = versionOf(binDir)

/** The data directory, for programs outside the machine. */
export const dataOf = (machine: Machine): string => join(machine.folder("data"), `${version}/main`)

export const configurationOf = (machine: Machine, file: string): string =>
  join(machine.folder("configuration"), `${version}/main`, file)
