/** Where Debian has the programs, the configuration and the log of a server, found by its data. */
import { existsSync, readdirSync, realpathSync } from "node:fs"
import { join } from "node:path"
import { readOwned } from "./owner.ts"

export interface Installation {
  /** The major version, for example `15`. */
  readonly version: string
  /** Path of a program of this version. */
  readonly program: (name: string) => string
  /** The file `postgresql.conf`, if it is not in the data. */
  readonly configuration: string | undefined
  readonly log: string
}

/** Paths of Debian. Tests use others. */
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
 * Data that are not there yet get the version that their path names, or else the newest one. Returns
 * `undefined` if its programs are not installed.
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

/** Debian's name of the server whose configuration names these data. */
function clusterOf(data: string, version: string, places: Places): string | undefined {
  if (existsSync(join(data, "postgresql.conf"))) return undefined
  return foldersOf(join(places.configurations, version)).find((name) => {
    const named = dataOf(join(places.configurations, version, name))
    return named !== undefined && realPath(named) === realPath(data)
  })
}

/** The data directories that configurations of Debian name. */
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
