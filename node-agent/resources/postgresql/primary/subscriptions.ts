/**
 * Finds subscriptions that confirm rows to their publisher before the standbys have them (SPEC PG12.4).
 *
 * A subscription has its own `synchronous_commit`, which is `off` by default. The publisher never sends a
 * confirmed row again, so after a failover it is missing for good, and without an error.
 */
import type { Instance } from "../instance.ts"
import { waitingValues } from "./durability.ts"
import { shownName } from "./names.ts"

/** The catalog is shared by all databases. */
const query = `SELECT to_json(quote_ident(subname)), to_json(quote_ident(datname)), subsynccommit
  FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
  WHERE subenabled AND subsynccommit !~* '^${waitingValues}$' ORDER BY datname, subname`

/**
 * pglogical commits with `off` or `local`, whatever the settings are. Its catalog is inside each database, so
 * this looks for its workers.
 */
const pglogicalQuery = `SELECT DISTINCT to_json(quote_ident(datname))::text
  FROM pg_stat_get_activity(NULL) JOIN pg_database d ON d.oid = datid
  WHERE application_name ~ '^pglogical apply [0-9]+:[0-9]+$' ORDER BY 1`

interface WeakSubscription {
  readonly text: string
  /** The statement that corrects it, to be run in its database. */
  readonly fix: string
}

/** Sets or clears the warning. Subscriptions do not run on a standby. */
export async function checkSubscriptions(instance: Instance, role: "primary" | "replica"): Promise<void> {
  const [first, ...others] = role === "primary" ? await weakSubscriptions(instance) : []
  const more = others.length === 0 ? "" : ` (and ${others.length} more)`
  instance.notes.set("subscriptions", first && { effect: "unsafe", text: first.text + more, fix: first.fix })
}

export async function subscriptionWarnings(instance: Instance): Promise<readonly string[]> {
  return (await weakSubscriptions(instance)).map(({ text, fix }) => `${text}; run ${fix}`)
}

async function weakSubscriptions(instance: Instance): Promise<readonly WeakSubscription[]> {
  const ofPglogical = (await instance.query(pglogicalQuery)).map(([database = ""]) => ({
    text: `a pglogical subscription in database ${shownName(database)} never waits for the standbys, so a failover can lose its rows for good`,
    fix: "CREATE SUBSCRIPTION ... WITH (synchronous_commit = on), in place of the pglogical subscription",
  }))
  const builtIn = (await instance.query(query)).map(([name = "", database = "", value]) => ({
    text: `subscription ${shownName(name)} in database ${shownName(database)} has synchronous_commit = ${value}, so a failover can lose its rows for good`,
    fix: `ALTER SUBSCRIPTION ${shownName(name)} SET (synchronous_commit = on)`,
  }))
  return [...builtIn, ...ofPglogical]
}
