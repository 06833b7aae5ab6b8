/** Makes a standby stream from the primary, if the primary has all of the standby's WAL (SPEC PG3). */
import type { Peer } from "../../replica.ts"
import { connectionString } from "../agent-settings.ts"
import type { Instance, Source } from "../instance.ts"
import { until } from "../until.ts"
import { type AskedServer, askServer, type Relation, relationOf } from "./lineage.ts"
import { replayTimeout, waitsForMore } from "./wal.ts"

/** Returns how the local WAL relates to the primary's. Streaming starts only if it is `contained`. */
export async function follow(instance: Instance, primary: Peer, signal: AbortSignal): Promise<Relation> {
  const source = await instance.sourceAt(primary.address)
  const name = replicaName(instance.options.network.node, primary.epoch)
  if (!instance.settings().source.includes(name)) await stopStreaming(instance, signal)
  const relation = await compare(instance, source, signal, relationOf)
  if (relation.kind === "contained")
    instance.change({ source: connectionOf(instance, primary, source), waitsFor: [], complete: undefined })
  return relation
}

/** Stops streaming, because WAL that arrived from an old primary after the comparison would go unchecked. */
async function stopStreaming(instance: Instance, signal: AbortSignal): Promise<void> {
  instance.change({ source: "" })
  await until(signal, async () => {
    const [[isReceiving] = []] = await instance.query(
      "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')",
    )
    return isReceiving === "f" || undefined
  })
}

/**
 * Runs `work` with connections to both servers, once the remote one is a primary. Throws if their system
 * identifiers differ.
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
    // Query the local server while the remote one is being promoted.
    const [own] = await Promise.all([
      allReplayed(instance, signal).then(() => askServer(here)),
      until(
        signal,
        async () => (await there.query("SELECT pg_is_in_recovery()"))[0]?.[0] === "f" || undefined,
      ),
    ])
    // Query the primary last, because the local server may have received WAL that was written meanwhile.
    const other = await askServer(there)
    if (own.facts.system !== other.facts.system)
      throw new Error(
        `${instance.data} holds a different database than the primary at ${source.host}; if it is not needed, move it away`,
      )
    return await work(own, other)
  } finally {
    close()
  }
}

/** Resolves when a standby has replayed all received WAL, or after a timeout. */
async function allReplayed(instance: Instance, signal: AbortSignal): Promise<void> {
  const timeout = AbortSignal.timeout(replayTimeout)
  await until(signal, async () => {
    const [[isReplayed] = []] = await instance.query(`SELECT NOT pg_is_in_recovery() OR ${waitsForMore}`)
    return isReplayed === "t" || timeout.aborted || undefined
  })
}

/** The `primary_conninfo` of this node's server. */
export function connectionOf(instance: Instance, primary: Peer, source: Source): string {
  const name = replicaName(instance.options.network.node, primary.epoch)
  return connectionString({ ...source, application_name: name, tcp_user_timeout: String(receiverTimeout) })
}

/**
 * Time in ms for one connection attempt of the WAL receiver. It ignores `connect_timeout`, and TCP backs off
 * exponentially, so it would notice the end of a long outage up to a minute late.
 */
const receiverTimeout = 10_000

/** The epoch excludes standbys of an old activation or of another cluster (SPEC RS15). */
export function replicaName(node: string, epoch: string): string {
  return `${node} ${epoch}`
}
