/**
 * How standbys authenticate to the primary: the replication role, its password, and the `pg_hba.conf` entries
 * for the cluster's nodes. Pure.
 */
import { createHash, createHmac, pbkdf2Sync } from "node:crypto"
import { isIPv6 } from "node:net"
import { literal, transaction } from "./session.ts"

/** The replication role. One of its settings stores the epoch of the last activation. */
export const role = "quorumbeat"

const begin =
  "# BEGIN quorumbeat: the cluster's nodes copy the data from each other. The agent writes these lines."
const end = "# END quorumbeat"

/**
 * Returns the file with entries for exactly these addresses. They come first, because the first match wins.
 */
export function withNodes(text: string, addresses: readonly string[]): string {
  const from = text.indexOf(begin)
  const to = text.indexOf(end)
  const others = from >= 0 && to > from ? text.slice(0, from) + text.slice(to + end.length + 1) : text
  return [begin, ...[...new Set(addresses)].map(entryFor), end, others].join("\n")
}

export function entryFor(address: string): string {
  return `host postgres,replication ${role} ${address}/${isIPv6(address) ? 128 : 32} scram-sha-256`
}

/** Whether the file has the entries for these addresses, and no other for the role. */
export function admitsExactly(text: string, addresses: readonly string[]): boolean {
  const found = entriesIn(text).flatMap((fields) => (fields[2] === role ? [fields.join(" ")] : []))
  const wanted = addresses.map(entryFor)
  return wanted.every((each) => found.includes(each)) && found.every((each) => wanted.includes(each))
}

/**
 * Why this `pg_hba.conf` keeps the agent out, which connects as `user` through the socket and has no
 * password. Returns `undefined` also if that depends on groups, patterns or included files.
 */
export function localLoginProblem(text: string, user: string): string | undefined {
  const advice = `begin pg_hba.conf with "local all ${user} peer"`
  for (const [type = "", databases = "", users = "", method = ""] of entriesIn(text)) {
    if (type.startsWith("include")) return undefined
    if (type !== "local") continue
    if (/[@+/"\\]|same/.test(databases + users)) return undefined
    const has = (list: string, name: string): boolean =>
      list.split(",").some((each) => [name, "all"].includes(each))
    if (!has(databases, "postgres") || !has(users, user)) continue
    if (["peer", "ident", "trust"].includes(method)) return undefined
    return `the local login of ${user} has the method ${method}; ${advice}`
  }
  return `no entry allows the local login of ${user}; ${advice}`
}

function entriesIn(text: string): readonly (readonly string[])[] {
  return text.split("\n").map((line) => line.replace(/#.*/, "").trim().replace(/,\s+/g, ",").split(/\s+/))
}

/** PostgreSQL's default SCRAM iteration count. */
const rounds = 4096

/**
 * The SCRAM verifier of a password (RFC 5803). Sending the password itself would put it in the server log if
 * statement logging is on.
 */
export function verifierOf(password: string, salt: Buffer): string {
  const salted = pbkdf2Sync(password, salt, rounds, 32, "sha256")
  const clientKey = createHmac("sha256", salted).update("Client Key").digest()
  const storedKey = createHash("sha256").update(clientKey).digest("base64")
  const serverKey = createHmac("sha256", salted).update("Server Key").digest("base64")
  return `SCRAM-SHA-256$${rounds}:${salt.toString("base64")}$${storedKey}:${serverKey}`
}

/** The settings of the role that say which activation wrote the data last, and on which timeline. */
export function epochSettings(epoch: string, timeline: number): Readonly<Record<string, string>> {
  return { "quorumbeat.epoch": epoch, "quorumbeat.timeline": `${epoch}/${timeline}` }
}

/**
 * Writes the epoch into the database, where it shows how recent each standby's data is. A change of a role
 * fires no trigger, so this runs no code of a user.
 */
export function epochStatement(epoch: string, timeline: number): string {
  const settings = Object.entries(epochSettings(epoch, timeline))
  return transaction(settings.map(([name, value]) => `ALTER ROLE ${role} SET ${name} = ${literal(value)}`))
}

/** Reads the epoch from the database. Returns no row if no cluster has ever written one. */
export const epochQuery = settingQuery("epoch")

/** The timeline that the cluster opened last, as `EPOCH/TIMELINE`. Primaries before 0.4.0 leave it stale. */
export const openedQuery = settingQuery("timeline")

function settingQuery(name: string): string {
  return `SELECT split_part(each, '=', 2) FROM pg_db_role_setting, unnest(setconfig) each
  WHERE setrole = to_regrole('${role}') AND setdatabase = 0 AND each LIKE 'quorumbeat.${name}=%'`
}
