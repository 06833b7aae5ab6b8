/**
 * Finds a standby whose own replication clients leave no WAL senders for the other nodes (SPEC PG34). These
 * clients stay connected through a promotion.
 */
import type { Note } from "../../notes.ts"
import type { Instance } from "../instance.ts"

/**
 * Leaves out the agents and the cluster's standbys, whose names end in an epoch. It does not use
 * `pg_stat_replication`, because that view reads a catalog which users can lock.
 */
const query = `SELECT count(*), current_setting('max_wal_senders')
  FROM pg_stat_get_wal_senders() sender, pg_stat_get_activity(sender.pid)
  WHERE application_name !~ '^(quorumbeat|[^ ]+ [0-9.]+)$'`

export async function noteOnFreeSenders(
  instance: Instance,
  role: "primary" | "replica",
): Promise<Note | undefined> {
  if (role === "primary") return undefined
  const [[taken = "0", limit] = []] = await instance.query(query)
  const needed = Math.max(instance.options.network.needs().standbys, 1)
  if (taken === "0" || Number(limit) - Number(taken) >= needed) return undefined
  return {
    effect: "slow-failover",
    text: `replication clients use ${taken} of its ${limit} WAL senders, so not every node could follow it after a failover`,
    fix: "Raise max_wal_senders in the key settings, or stop a client that pg_stat_replication lists on this node.",
  }
}
