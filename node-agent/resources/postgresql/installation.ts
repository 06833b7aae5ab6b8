/** Finds the binaries, configuration and log for a data directory, in the layouts of Debian and RHEL. */
import { existsSync, realpathSync } from "node:fs"
import { basename, dirname, join, resolve } from "node:path"
import { tryOr } from "../../../protocol/result.ts"
import { entriesOf } from "./data/layout.ts"
import type { PostgresqlResource } from "./description.ts"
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

/** The paths of the distributions. Tests override them. */
export interface Places {
  /** Debian has the binaries in `VERSION/bin` below this folder. */
  readonly programs: string
  /** RHEL has them in `pgsql-VERSION/bin` or in `bin` below this folder. */
  readonly system: string
  readonly configurations: string
  readonly logs: string
  /** The folder of systemd in which units are enabled and overridden. */
  readonly units: string
}

const usualPlaces: Places = {
  programs: "/usr/lib/postgresql",
  system: "/usr",
  configurations: "/etc/postgresql",
  logs: "/var/log/postgresql",
  units: "/etc/systemd/system",
}

type Located = Pick<PostgresqlResource, "data"> & { readonly binDir?: string | undefined }

/**
 * If the data directory does not exist yet, uses the version in its path, or else the newest one. Returns
 * `undefined` if the binaries of that version are not installed.
 */
export function installationOf({ data, binDir }: Located, places = usualPlaces): Installation | undefined {
  const installed = binDir === undefined ? binariesIn(places) : withVersion(binDir)
  const [newest] = installed.toSorted((a, b) => Number(b.version) - Number(a.version))
  const named = installed.find((each) => data.split("/").includes(each.version))
  // An interrupted rewind can leave the file empty.
  const version = readOwned(join(data, "PG_VERSION"))?.trim() || (named ?? newest)?.version
  const folder = installed.find((each) => each.version === version)?.folder
  if (version === undefined || folder === undefined) return undefined
  const cluster = clusterOf(data, version, places)
  return {
    version,
    program: (name) => join(folder, name),
    configuration:
      cluster === undefined ? undefined : join(places.configurations, version, cluster, "postgresql.conf"),
    log: cluster === undefined ? `${data}.log` : join(places.logs, `postgresql-${version}-${cluster}.log`),
  }
}

/** The reason for operators if `installationOf` finds nothing. */
export function notInstalled({ data, binDir }: Located): string {
  const where = binDir === undefined ? "" : ` in ${binDir}`
  return `the PostgreSQL binaries for ${data} are not installed${where}`
}

/** Returns a start at boot as a problem: by Debian's `start.conf`, or by an enabled unit, as on RHEL. */
export function automaticStart(
  data: string,
  { configuration }: Installation,
  places = usualPlaces,
): readonly string[] {
  const problem = `systemd starts the server on ${data} automatically, without the settings that the cluster needs`
  if (configuration === undefined)
    return enabledUnitsOf(data, places).map((unit) => `${problem}; run systemctl disable ${unit}`)
  const file = join(configuration, "../start.conf")
  // pg_createcluster(1): the first word outside comments. Without the file the server starts automatically.
  const [, mode = "auto"] = /^\s*(auto|manual|disabled)\b/m.exec(readOwned(file) ?? "") ?? []
  return mode === "auto" ? [`${problem}; write manual to ${file}`] : []
}

/** Reads the units' files, because `config check` and the agent must not depend on a running systemd. */
function enabledUnitsOf(data: string, { units }: Places): readonly string[] {
  const wanted = join(units, "multi-user.target.wants")
  return entriesOf(wanted).filter((unit) => {
    if (!/^postgres.*\.service$/.test(unit)) return false
    const text = unitText(units, join(wanted, unit))
    const named = [...text.matchAll(/^Environment=.*\bPGDATA=([^\s"]+)/gm)].at(-1)?.[1]
    return named !== undefined && realPath(named) === realPath(data)
  })
}

/** The unit that `link` enables, with its overrides. Empty for a masked unit, which links to /dev/null. */
function unitText(units: string, link: string): string {
  const own = join(units, basename(link))
  if (realPath(own) === "/dev/null") return ""
  const dropIns = entriesOf(`${own}.d`).filter((name) => name.endsWith(".conf"))
  const files = [existsSync(own) ? own : link, ...dropIns.toSorted().map((name) => join(`${own}.d`, name))]
  return files.map((file) => readOwned(file) ?? "").join("\n")
}

/** Warns of other enabled units that run PostgreSQL on this data. Only their text suggests that they do. */
export function likelyStarts(
  data: string,
  { configuration, version }: Installation,
  places = usualPlaces,
): readonly string[] {
  // Debian's unit for one cluster ignores `manual` in `start.conf` if the unit itself is enabled.
  const debian = configuration && `postgresql@${version}-${basename(dirname(configuration))}.service`
  const paths = [data, ...(configuration ? [configuration, dirname(configuration)] : [])].map(realPath)
  const startsServer = (link: string): boolean => {
    const text = unitText(places.units, link)
    if (basename(link) === debian) return text !== ""
    return pathsOfServerIn(text).some((path) => paths.includes(realPath(path)))
  }
  // systemd cannot use a folder or a unit that is unreadable.
  const units = entriesOf(places.units)
    .filter((name) => /\.(wants|requires)$/.test(name))
    .map((name) => join(places.units, name))
    .flatMap((folder) => tryOr(() => entriesOf(folder), []).map((unit) => join(folder, unit)))
    .filter((link) => link.endsWith(".service") && tryOr(() => startsServer(link), false))
    .map((link) => basename(link))
  return [...new Set(units)].map(
    (unit) => `${unit} seems to start the server on ${data} at boot; if so, run systemctl disable ${unit}`,
  )
}

/** If the unit runs PostgreSQL: the paths on its command line, and its `PGDATA`. */
function pathsOfServerIn(unit: string): readonly string[] {
  const valuesOf = (key: string): readonly string[] =>
    [...unit.replaceAll("\\\n", " ").matchAll(new RegExp(`^${key}=-?(.*)`, "gm"))].map(
      ([, text = ""]) => text,
    )
  const command = valuesOf("ExecStart").at(-1) ?? ""
  if (!/(^|\/)(postgres|postmaster)(\s|$)|\bpg_ctl\s/.test(command)) return []
  const files = valuesOf("EnvironmentFile").map((file) => readOwned(file.trim()) ?? "")
  const variables = [...valuesOf("Environment"), ...files].join("\n")
  const named = [...variables.matchAll(/^[^#\n]*\bPGDATA=(\S+)/gm)].at(-1)?.[1] ?? ""
  return `${command} ${named}`.match(/\/[^\s"']+/g) ?? []
}

interface Binaries {
  readonly version: string
  readonly folder: string
}

function binariesIn({ programs, system }: Places): readonly Binaries[] {
  const debian = entriesOf(programs).map((version) => ({ version, folder: join(programs, version, "bin") }))
  const rhel = entriesOf(system).flatMap((name) => {
    const [, version] = /^pgsql-(\d+)$/.exec(name) ?? []
    return version === undefined ? [] : [{ version, folder: join(system, name, "bin") }]
  })
  const versioned = [...debian, ...rhel].filter(({ folder }) => existsSync(join(folder, "postgres")))
  return [...versioned, ...withVersion(join(system, "bin"))]
}

/** Reads the text of `--version` from a small binary, because a precheck must not spawn a process. */
function withVersion(folder: string): readonly Binaries[] {
  if (!existsSync(join(folder, "postgres"))) return []
  const binary = readOwned(join(folder, "pg_controldata")) ?? ""
  const [, version] = /pg_controldata \(PostgreSQL\) (\d+)/.exec(binary) ?? []
  return version === undefined ? [] : [{ version, folder }]
}

/** The name of the Debian cluster (pg_lsclusters) that uses this data directory. */
function clusterOf(data: string, version: string, places: Places): string | undefined {
  if (existsSync(join(data, "postgresql.conf"))) return undefined
  return entriesOf(join(places.configurations, version)).find((name) => {
    const named = dataOf(join(places.configurations, version, name))
    return named !== undefined && realPath(named) === realPath(data)
  })
}

/** The data directories of all Debian clusters on this machine. */
export function knownData(places = usualPlaces): readonly string[] {
  return entriesOf(places.configurations).flatMap((version) =>
    entriesOf(join(places.configurations, version)).flatMap(
      (name) => dataOf(join(places.configurations, version, name)) ?? [],
    ),
  )
}

function dataOf(configuration: string): string | undefined {
  return dataNamedIn(join(configuration, "postgresql.conf")).at(-1)
}

/** PostgreSQL's limit for nested includes. */
const depthMax = 10

/** Follows includes, because Patroni moves Debian's settings to `postgresql.base.conf`. */
function dataNamedIn(file: string, depth = 0): readonly string[] {
  if (depth > depthMax) return []
  const lines = /^\s*(data_directory|include|include_if_exists)\s*=?\s*'([^']+)'/gm
  return [...(readOwned(file) ?? "").matchAll(lines)].flatMap(([, name, path = ""]) =>
    name === "data_directory" ? [path] : dataIncludedFrom(resolve(dirname(file), path), depth + 1),
  )
}

function dataIncludedFrom(file: string, depth: number): readonly string[] {
  // PostgreSQL reports an unreadable file, and it may belong to another cluster.
  return tryOr(() => dataNamedIn(file, depth), [])
}

function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : resolve(path)
}
