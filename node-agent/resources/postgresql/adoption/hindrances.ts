/**
 * Finds what users have done that the agent cannot work around, and must not undo (SPEC PG29). The status
 * names it before a promotion or a standby depends on it. None of it is a failure of the server.
 */
import type { Note } from "../../notes.ts"
import { localLoginProblem, role } from "../admission.ts"
import { isRefusal } from "../failed-login.ts"
import type { Instance } from "../instance.ts"
import { database } from "../login.ts"
import { readOwned } from "../owner.ts"
import { shownName } from "../primary/names.ts"
import { processCount } from "../server.ts"
import { literal, NoLogin, Refused } from "../session.ts"
import { settingsInFiles } from "./server-settings.ts"

/**
 * The SQLSTATEs of a lock that was not granted, a cancelled statement, a deadlock or a conflict with
 * recovery, a full lock table, and a name in another encoding.
 */
const causedByUsers = /^(55P03|57014|40...|53200|22021|22P05)$/

/** Why a statement or a login has failed, if users have caused that and the server may be sound. */
export async function hindranceOf(instance: Instance, cause: unknown): Promise<string | undefined> {
  if (cause instanceof Refused) return causedByUsers.test(cause.code) ? cause.message : undefined
  if (cause instanceof NoLogin && cause.failure === "locked") return cause.message
  if (!(cause instanceof NoLogin) || !isRefusal(cause.failure)) return undefined
  if (cause.failure === "crowded" || (await isFull(instance))) return "all connections are in use"
  const { hba_file: hba = "" } = await settingsInFiles(instance, ["hba_file"])
  const problem = localLoginProblem(readOwned(hba) ?? "", instance.owner.name)
  return problem ?? (cause.failure === "forbidden" ? cause.message : undefined)
}

/** For a server whose messages are translated. `pg_stat_activity` does not list logins in progress. */
async function isFull(instance: Instance): Promise<boolean> {
  return processCount(instance.data) >= Number((await instance.control()).get("max_connections setting"))
}

/** Why logins get no answer, if they wait for a lock. A process has no state until it is logged in. */
export async function blockedLogin(instance: Instance): Promise<string | undefined> {
  const [[blocker] = []] = await instance.query(`SELECT (pg_blocking_pids(pid))[1] FROM pg_locks l
    WHERE NOT granted AND NOT EXISTS (SELECT FROM pg_stat_get_activity(l.pid) WHERE state <> 'starting')`)
  return blocker === undefined ? undefined : `logins wait for a lock of the process ${blocker}`
}

const query = `SELECT (SELECT datallowconn FROM pg_database WHERE datname = '${database}'), current_database()`

/** Standbys replay the same catalogs, so each reports for itself what a failover to it would meet. */
export async function noteOnCatalogs(
  instance: Instance,
  own: "primary" | "replica",
): Promise<Note | undefined> {
  const [[isOpen, current] = []] = await instance.query(query)
  const effect = own === "primary" ? "fault" : "slow-failover"
  const harm = "so no standby can begin to follow a primary"
  if (isOpen === "")
    return {
      effect,
      text: `the database ${database} is missing, ${harm}`,
      fix: `CREATE DATABASE ${database} TEMPLATE template0`,
    }
  if (isOpen === "f")
    return {
      effect,
      text: `the database ${database} allows no connections, ${harm}`,
      fix: `ALTER DATABASE ${database} ALLOW_CONNECTIONS true`,
    }
  if (current !== database)
    return { effect, text: `the database ${database} takes no login, ${harm}`, fix: "see the server's log" }
  return undefined
}

/** `txid_status` needs 64 bits. Of the IDs that end in the 32 bits of `xmax`, this takes the nearest. */
const isRowBeingChanged = `(SELECT txid_status(now - half + ((s.xmax::text::bigint - now + half) & (2 * half - 1)))
  FROM txid_snapshot_xmax(txid_current_snapshot()) now, CAST(2 ^ 31 AS bigint) half) = 'in progress'`

/**
 * The prepared transactions that the write of an epoch would wait for: they have locked the catalog of role
 * settings against writes, or have changed or locked the role's row in it. After a savepoint, that row has a
 * later transaction ID than the prepared transaction.
 */
const preparedQuery = `SELECT to_json(gid), to_json(quote_ident(database)) FROM pg_prepared_xacts p WHERE EXISTS (
  SELECT FROM pg_locks own JOIN pg_locks held USING (virtualtransaction)
  WHERE own.transactionid = p.transaction AND own.granted AND own.mode = 'ExclusiveLock'
    AND held.relation = 'pg_db_role_setting'::regclass
    AND (held.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock')
      OR held.mode IN ('RowShareLock', 'RowExclusiveLock') AND EXISTS (SELECT FROM pg_db_role_setting s
        WHERE setrole = to_regrole('${role}') AND setdatabase = 0
          AND CASE WHEN age(s.xmax) BETWEEN 0 AND age(p.transaction) THEN ${isRowBeingChanged} END)))
  ORDER BY age(transaction) LIMIT 1`

/** A prepared transaction keeps its locks through a failover. A standby does not list it. */
export async function noteOnPrepared(
  instance: Instance,
  own: "primary" | "replica",
): Promise<Note | undefined> {
  const [[name, inDatabase = ""] = []] = own === "primary" ? await instance.query(preparedQuery) : []
  if (name === undefined) return undefined
  return {
    effect: "no-failover",
    text: `a prepared transaction in database ${shownName(inDatabase)} locks the settings of the role ${role}, and every promotion would wait for it`,
    fix: `ROLLBACK PREPARED ${literal(JSON.parse(name))}`,
  }
}

/**
 * The prepared transactions that keep the agent from reading a catalog. This uses no view, because those read
 * catalogs themselves. System catalogs have OIDs below 16384, and shared ones belong to no database.
 */
const exclusiveQuery = `SELECT to_json(gid) FROM pg_prepared_xact() p, pg_lock_status() own, pg_lock_status() held
  WHERE own.transactionid = p.transaction AND own.granted AND own.mode = 'ExclusiveLock'
    AND held.virtualtransaction = own.virtualtransaction AND held.mode = 'AccessExclusiveLock'
    AND held.relation < 16384 AND (held.database = 0 OR held.database IN
      (SELECT datid FROM pg_stat_get_activity(pg_backend_pid())))
  ORDER BY age(p.transaction) LIMIT 1`

/** For a primary whose check is hindered, so that `noteOnPrepared` is not reached. */
export async function noteOnLockedCatalog(instance: Instance): Promise<Note | undefined> {
  // The hindrance is reported in any case.
  const [[name] = []] = await instance.query(exclusiveQuery).catch(() => [])
  if (name === undefined) return undefined
  return {
    effect: "no-failover",
    text: "a prepared transaction locks a system catalog, and every promotion would wait for it",
    fix: `ROLLBACK PREPARED ${literal(JSON.parse(name))}`,
  }
}
