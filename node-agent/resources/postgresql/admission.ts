/**
 * How replicas get into the primary: the role that they use, its password, and the lines of `pg_hba.conf`
 * that let the cluster's nodes in. Pure.
 */
import { createHash, createHmac, pbkdf2Sync } from "node:crypto"
import { isIPv6 } from "node:net"
import { literal } from "./session.ts"

/** The role of the replicas. It also has the epoch of the last activation as a setting. */
export const role = "quorumbeat"

const begin =
  "# BEGIN quorumbeat: the cluster's nodes copy the data from each other. The agent writes these lines."
const end = "# END quorumbeat"

/**
 * The file with lines for exactly these addresses. They stand first, because the first line that fits counts.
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

/** PostgreSQL's default number of rounds. */
const rounds = 4096

/**
 * What the server stores of a password (RFC 5803). The password itself would be in its log if statements are
 * logged.
 */
export function verifierOf(password: string, salt: Buffer): string {
  const salted = pbkdf2Sync(password, salt, rounds, 32, "sha256")
  const clientKey = createHmac("sha256", salted).update("Client Key").digest()
  const storedKey = createHash("sha256").update(clientKey).digest("base64")
  const serverKey = createHmac("sha256", salted).update("Server Key").digest("base64")
  return `SCRAM-SHA-256$${rounds}:${salt.toString("base64")}$${storedKey}:${serverKey}`
}

/** What `pg_rewind` calls at its source. */
const functions = [
  "pg_ls_dir(text, boolean, boolean)",
  "pg_stat_file(text, boolean)",
  "pg_read_binary_file(text)",
  "pg_read_binary_file(text, bigint, bigint, boolean)",
]

/**
 * One transaction that creates the role if it is missing, and writes the epoch into the data: each replica
 * shows by it what it has.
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

/** Gives the role another password. It waits for no replica, because that may need the new password. */
export function passwordStatement(verifier: string): string {
  return `DO $quorumbeat$ BEGIN
    PERFORM set_config('synchronous_commit', 'local', true);
    ALTER ROLE ${role} PASSWORD ${literal(verifier)};
  END $quorumbeat$`
}

/** The epoch in the data. No row if no cluster has ever written one. */
export const epochQuery = `SELECT substr(each, length('quorumbeat.epoch=') + 1) FROM pg_roles, unnest(rolconfig) each
  WHERE rolname = '${role}' AND each LIKE 'quorumbeat.epoch=%'`
