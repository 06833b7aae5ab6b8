/**
 * How standbys authenticate to the primary: the replication role, its password, and the `pg_hba.conf` entries
 * for the cluster's nodes. Pure.
 */
import { createHash, createHmac, pbkdf2Sync } from "node:crypto"
import { isIPv6 } from "node:net"
import { literal } from "./session.ts"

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
  const lines = [...new Set(addresses)].map(
    (address) => `host postgres,replication ${role} ${address}/${isIPv6(address) ? 128 : 32} scram-sha-256`,
  )
  return [begin, ...lines, end, others].join("\n")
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

/** The functions that `pg_rewind` calls on the source server. */
const functions = [
  "pg_ls_dir(text, boolean, boolean)",
  "pg_stat_file(text, boolean)",
  "pg_read_binary_file(text)",
  "pg_read_binary_file(text, bigint, bigint, boolean)",
]

/**
 * One transaction that creates the role if it is missing and writes the epoch into the database. The epoch
 * then shows how recent each standby's data is.
 */
export function epochStatement(epoch: string, verifier: string): string {
  return `DO $quorumbeat$ BEGIN
    IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '${role}') THEN CREATE ROLE ${role}; END IF;
    ALTER ROLE ${role} LOGIN REPLICATION PASSWORD ${literal(verifier)};
    ${functions.map((each) => `GRANT EXECUTE ON FUNCTION pg_catalog.${each} TO ${role};`).join("\n    ")}
    IF EXISTS (SELECT FROM pg_roles WHERE rolname = 'pg_checkpoint') THEN GRANT pg_checkpoint TO ${role}; END IF;
    ALTER ROLE ${role} SET quorumbeat.epoch = ${literal(epoch)};
  END $quorumbeat$`
}

/** Changes the role's password. Commits locally, because a standby may need the new password to connect. */
export function passwordStatement(verifier: string): string {
  return `DO $quorumbeat$ BEGIN
    PERFORM set_config('synchronous_commit', 'local', true);
    ALTER ROLE ${role} PASSWORD ${literal(verifier)};
  END $quorumbeat$`
}

/** Reads the epoch from the database. Returns no row if no cluster has ever written one. */
export const epochQuery = `SELECT substr(each, length('quorumbeat.epoch=') + 1) FROM pg_roles, unnest(rolconfig) each
  WHERE rolname = '${role}' AND each LIKE 'quorumbeat.epoch=%'`
