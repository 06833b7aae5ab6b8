/** Finds a server's binaries, configuration and log in Debian's layout, given its data directory. */
import { existsSync, readdirSync, realpathSync } from "node:fs"
import { join } from "node:path"
import { readOwned } from "./owner.ts"

export interface Installation {
  /** The major version, for example `15`. */
  readonly version: string
  /** Path of a binary of this version. */
  readonly program: (name: string) => string
  /** Path of `postgresql.conf`, if it is outside the data directory. */
  readonly configuration: string | undefined
  readonly log: string
}

/** Debian's paths. Tests override them. */
export interface Places {
  readonly programs: string
  readonly configurations: string
  readonly logs: string
}

export const debian: Places = {
  programs: "/usr/lib/postgresql",
  configurations: "/etc/postgresql",
  logs: "/var/log/postgresql",
}

/**
 * If the data directory does not exist yet, uses the version in its path, or else the newest one. Returns
 * `undefined` if the binaries of that version are not installed.
 */
export function installationOf(data: string, places = debian): Installation | undefined {
  const installed = foldersOf(places.programs).filter((each) =>
    existsSync(join(places.programs, each, "bin/postgres")),
  )
  const newest = installed.toSorted((a, b) => Number(a) - Number(b)).at(-1)
  const named = installed.find((each) => data.split("/").includes(each))
  const version = readOwned(join(data, "PG_VERSION"))?.trim() ?? named ?? newest
  if (version === undefined || !installed.includes(version)) return undefined
  const cluster = clusterOf(data, version, places)
  const folder = join(places.programs, version, "bin")
  return {
    version,
    program: (name) => join(folder, name),
    configuration:
      cluster === undefined ? undefined : join(places.configurations, version, cluster, "postgresql.conf"),
    log: cluster === undefined ? `${data}.log` : join(places.logs, `postgresql-${version}-${cluster}.log`),
  }
}

/** The name of the Debian cluster (pg_lsclusters) that uses this data directory. */
function clusterOf(data: string, version: string, places: Places): string | undefined {
  if (existsSync(join(data, "postgresql.conf"))) return undefined
  return foldersOf(join(places.configurations, version)).find((name) => {
    const named = dataOf(join(places.configurations, version, name))
    return named !== undefined && realPath(named) === realPath(data)
  })
}

/** The data directories of all Debian clusters on this machine. */
export function knownData(places = debian): readonly string[] {
  return foldersOf(places.configurations).flatMap((version) =>
    foldersOf(join(places.configurations, version)).flatMap(
      (name) => dataOf(join(places.configurations, version, name)) ?? [],
    ),
  )
}

function dataOf(configuration: string): string | undefined {
  const text = readOwned(join(configuration, "postgresql.conf")) ?? ""
  return /^\s*data_directory\s*=?\s*'([^']+)'/m.exec(text)?.[1]
}

function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : path
}

function foldersOf(path: string): readonly string[] {
  return existsSync(path) ? readdirSync(path) : []
}
