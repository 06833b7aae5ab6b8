/** The private state of a machine with Debian's PostgreSQL. */
import { commandLine, commandName } from "../cluster/child.ts"
import type { DiskPlan } from "../machines/disk.ts"
import type { Machine } from "../machines/machine.ts"
import { debianVersion, versionOf } from "./version.ts"

/** The directories of the package. The data are in memory, on a disk of this size. */
export function databaseDisks(megabytes: number): Readonly<Record<string, DiskPlan>> {
  const owner = "postgres"
  return {
    data: { place: "/var/lib/postgresql", owner, bytes: megabytes * 2 ** 20 },
    configuration: { place: "/etc/postgresql", owner },
    log: { place: "/var/log/postgresql", owner },
    sockets: { place: "/run/postgresql", owner, isVolatile: true },
  }
}

export const dataDirectoryOf = (version: number): string => `/var/lib/postgresql/${version}/main`
export const dataDirectory = dataDirectoryOf(debianVersion)

/** `pg_createcluster` looks for a version only where Debian installs it. The mount is the machine's own. */
const asInstalled = `mount -t tmpfs none /usr/lib/postgresql && mkdir "/usr/lib/postgresql/$0" &&
  ln -s "$1" "/usr/lib/postgresql/$0/bin" && shift && "$@" && umount /usr/lib/postgresql`

/** The first machine gets a database as Debian's package creates it, and the others only its configuration. */
export function installServers(
  [first, ...others]: readonly Machine[],
  port: number,
  segmentMegabytes = 16,
  binDir?: string,
): void {
  if (first === undefined) return
  const options = ["--port", String(port), "--start-conf", "manual"]
  const version = versionOf(binDir)
  const prefix = binDir === undefined ? [] : ["sh", "-c", asInstalled, `${version}`, binDir]
  first.run(
    ...prefix,
    "pg_createcluster",
    ...options,
    `${version}`,
    "main",
    "--",
    `--wal-segsize=${segmentMegabytes}`,
  )
  for (const machine of others) {
    machine.run("cp", "--archive", `${first.folder("configuration")}/.`, "/etc/postgresql")
    const empty = [`/var/lib/postgresql/${version}`, dataDirectoryOf(version)]
    machine.run("install", "--directory", "--owner=postgres", "--group=postgres", "--mode=700", ...empty)
  }
}

export function serverProcesses(machine: Machine): readonly number[] {
  return machine.processes().filter((pid) => commandName(pid) === "postgres")
}

/** The first process of the database server. */
export function postmasterOf(machine: Machine): number {
  const found = serverProcesses(machine).find((pid) => commandLine(pid).includes("-D"))
  if (found === undefined) throw new Error(`no server runs on ${machine.name}`)
  return found
}
