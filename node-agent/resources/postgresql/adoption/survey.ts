/**
 * Finds out what the agent would change on a server, and what is in the way (SPEC PG6). It changes nothing.
 * `config check --resources` prints the result, and the agent acts on the same one.
 */
import { existsSync, readdirSync } from "node:fs"
import { basename, join } from "node:path"
import { reasonOf } from "../../../../protocol/result.ts"
import { localLoginProblem } from "../admission.ts"
import { automaticStart } from "../installation.ts"
import type { Instance } from "../instance.ts"
import { database } from "../login.ts"
import { trustWarnings } from "../operations/trusted-copies.ts"
import { assertEditable, readOwned } from "../owner.ts"
import { describeDefault, weakDefaultsIn, weakDefaultsQuery } from "../primary/durability.ts"
import { shownName } from "../primary/names.ts"
import { subscriptionWarnings } from "../primary/subscriptions.ts"
import { runningServer } from "../server.ts"
import { withLowerCaseNames } from "../settings.ts"
import { type Changes, changesOf, noChanges } from "./changes.ts"
import { hbaProblem } from "./housekeeping.ts"
import { unheard } from "./listening.ts"
import { parsedSettings, settingsInFiles } from "./server-settings.ts"

export interface Survey extends Changes {
  readonly warnings: readonly string[]
}

/** Never rejects: a question that cannot be answered is an obstacle. */
export async function survey(instance: Instance): Promise<Survey> {
  const obstacles: string[] = []
  const attempt = async <T>(what: string, work: () => Promise<T> | T): Promise<T | undefined> => {
    try {
      return await work()
    } catch (cause) {
      obstacles.push(`${what}: ${reasonOf(cause)}`)
      return undefined
    }
  }
  const { hasData, isRunning } = instance
  const { settings } = instance.options.config
  const parsed = await attempt("PostgreSQL rejects the key settings", () =>
    parsedSettings(instance, withLowerCaseNames(settings)),
  )
  obstacles.push(
    ...((await attempt("start.conf cannot be read", () =>
      automaticStart(instance.data, instance.installation),
    )) ?? []),
  )
  const inFiles = await attempt("the server's files cannot be used", () => filesInTheWay(instance))
  obstacles.push(...(inFiles ?? []))
  const inServer = isRunning
    ? await attempt("the agent cannot ask the server", () => serverInTheWay(instance))
    : undefined
  obstacles.push(...(inServer ?? []))
  const canAsk = inServer !== undefined
  const changes =
    hasData && parsed !== undefined && inFiles !== undefined && !instance.isManaged
      ? await attempt("the settings cannot be read", () => changesOf(instance, parsed, canAsk))
      : undefined
  const warnings = hasData ? await attempt("the data cannot be read", () => warningsOf(instance, canAsk)) : []
  const { obstacles: more, ...rest } = changes ?? noChanges
  return { ...rest, obstacles: [...obstacles, ...more], warnings: warnings ?? [] }
}

/** A node without data has files only in Debian's layout. Otherwise it gets those of the primary. */
async function filesInTheWay(instance: Instance): Promise<readonly string[]> {
  const { data, owner, hasData, installation } = instance
  if (!hasData && installation.configuration === undefined) return []
  const { hba_file: hba = "" } = await settingsInFiles(instance, ["hba_file"])
  const own = join(data, "postgresql.auto.conf")
  if (hasData) assertEditable(owner, existsSync(own) ? own : join(data, "PG_VERSION"))
  return [hbaProblem(instance, hba), localLoginProblem(readOwned(hba) ?? "", owner.name)].flatMap(
    (problem) => problem ?? [],
  )
}

async function serverInTheWay(instance: Instance): Promise<readonly string[]> {
  const server = runningServer(instance.data)
  if (server?.socketDirectory === "") throw new Error("it has no Unix socket; set unix_socket_directories")
  // An older connection says nothing about the current `pg_hba.conf`.
  const session = instance.connect()
  const [[isSuperuser, hasPatroni, current] = []] = await session
    .query(loginQuery)
    .finally(() => session.close())
  if (isSuperuser !== "on") throw new Error(`the role ${instance.owner.name} is not a superuser`)
  if (current !== database) throw new Error(`the database ${database} is missing, or takes no login`)
  const { port } = instance.options.config
  const otherPort = `the server uses port ${server?.port}, and the resource has ${port}; set the key port`
  const patroni = "Patroni manages the server; pause Patroni, then stop it on all nodes"
  return [...(server?.port === port ? [] : [otherPort]), ...(hasPatroni === "t" ? [patroni] : [])]
}

/** Patroni keeps a connection, also while it is paused. Newer versions add its purpose to the name. */
const loginQuery = `SELECT current_setting('is_superuser'),
  EXISTS (SELECT FROM pg_stat_activity WHERE application_name ~ '^Patroni( heartbeat| restapi)?$'),
  current_database()`

async function warningsOf(instance: Instance, canAsk: boolean): Promise<readonly string[]> {
  const defaults = canAsk ? weakDefaultsIn(await instance.query(weakDefaultsQuery)) : []
  const names = canAsk
    ? await instance.query("SELECT oid, to_json(quote_ident(datname)) FROM pg_database")
    : []
  const unlogged = withUnloggedTables(instance.data).map((oid) => {
    const [, name] = names.find(([each]) => each === oid) ?? []
    return name === undefined ? `with OID ${oid}` : shownName(name)
  })
  const { config, network } = instance.options
  const missing = unheard(
    withLowerCaseNames(config.settings).listen_addresses ?? "*",
    network.needs().addresses,
  )
  return [
    ...missing.map((address) => `listen_addresses in the key settings lacks ${address}`),
    ...defaults.map(([, , object = "", value = ""]) => describeDefault(object, value)),
    ...(canAsk ? await subscriptionWarnings(instance) : []),
    ...(canAsk ? await trustWarnings(instance) : []),
    ...unlogged.map(
      (name) =>
        `database ${name} has unlogged tables, which every restart, switchover and failover empties; keep one with ALTER TABLE ... SET LOGGED`,
    ),
  ]
}

/** The OIDs of databases. An unlogged relation has an init fork, so no database needs a connection. */
function withUnloggedTables(data: string): readonly string[] {
  const below = (folder: string): readonly string[] =>
    existsSync(folder)
      ? readdirSync(folder, { withFileTypes: true }).flatMap((each) =>
          each.isFile() ? [] : [join(folder, each.name)],
        )
      : []
  const tablespaces = [join(data, "base"), ...below(join(data, "pg_tblspc")).flatMap(below)]
  const databases = tablespaces
    .flatMap(below)
    .filter((folder) => readdirSync(folder).some((name) => name.endsWith("_init")))
  return [...new Set(databases.map((folder) => basename(folder)))]
}
