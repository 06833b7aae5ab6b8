/** Lets a replica receive from the primary, if the primary has everything that the replica has (SPEC PG3). */
import type { Peer } from "../../replica.ts"
import { connectionString } from "../agent-settings.ts"
import type { Instance, Source } from "../instance.ts"
import { until } from "../until.ts"
import { type AskedServer, askServer, type Relation, relationOf } from "./lineage.ts"
import { replayPatience, waitsForMore } from "./wal.ts"

/** Returns how the data relate to the primary's. The server follows if they are contained in those. */
export async function follow(instance: Instance, primary: Peer, signal: AbortSignal): Promise<Relation> {
  const source = await instance.sourceAt(primary.address)
  const name = replicaName(instance.options.network.node, primary.epoch)
  if (!instance.settings().source.includes(name)) await endReceiving(instance, signal)
  const relation = await compare(instance, source, signal, relationOf)
  if (relation.kind === "contained")
    instance.change({ source: connectionOf(instance, primary, source), waitsFor: [], complete: undefined })
  return relation
}

/** What comes from a former primary after the comparison would not be compared. */
async function endReceiving(instance: Instance, signal: AbortSignal): Promise<void> {
  instance.change({ source: "" })
  await until(signal, async () => {
    const [[isReceiving] = []] = await instance.query(
      "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')",
    )
    return isReceiving === "f" || undefined
  })
}

/**
 * Connects to both servers for as long as `work` lasts. It begins when the other one is a primary. Throws if
 * they have different databases.
 */
export async function compare<T>(
  instance: Instance,
  source: Source,
  signal: AbortSignal,
  work: (own: AskedServer, other: AskedServer) => Promise<T>,
): Promise<T> {
  const here = instance.connect("database")
  const there = instance.connectTo(source)
  const close = (): void => {
    here.close()
    there.close()
  }
  signal.addEventListener("abort", close, { once: true })
  try {
    // This one is asked while the other one is promoted.
    const [own] = await Promise.all([
      allPlayed(instance, signal).then(() => askServer(here)),
      until(
        signal,
        async () => (await there.query("SELECT pg_is_in_recovery()"))[0]?.[0] === "f" || undefined,
      ),
    ])
    // Asked only now, because this one may have received what the primary has written since.
    const other = await askServer(there)
    if (own.facts.system !== other.facts.system)
      throw new Error(
        `${instance.data} has another database than the primary at ${source.host}; if it is not needed, move it away`,
      )
    return await work(own, other)
  } finally {
    close()
  }
}

/** Resolves when a replica has played what it has received, or did not do so in time. */
async function allPlayed(instance: Instance, signal: AbortSignal): Promise<void> {
  const patience = AbortSignal.timeout(replayPatience)
  await until(signal, async () => {
    const [[isPlayed] = []] = await instance.query(`SELECT NOT pg_is_in_recovery() OR ${waitsForMore}`)
    return isPlayed === "t" || patience.aborted || undefined
  })
}

/** How the server of this node connects to the primary, in its settings. */
export function connectionOf(instance: Instance, primary: Peer, source: Source): string {
  const name = replicaName(instance.options.network.node, primary.epoch)
  return connectionString({ ...source, application_name: name, tcp_user_timeout: String(receiverTimeout) })
}

/**
 * Time in ms for an attempt of the WAL receiver to connect. It ignores `connect_timeout`, and TCP doubles its
 * pauses, so it would notice the end of a long cut up to a minute late.
 */
const receiverTimeout = 10_000

/** The epoch keeps out replicas of a former activation, and those of other clusters (SPEC RS15). */
export function replicaName(node: string, epoch: string): string {
  return `${node} ${epoch}`
}
