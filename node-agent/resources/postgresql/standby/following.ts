/** Makes a standby stream from the primary, if the primary has all of the standby's WAL (SPEC PG3). */
import type { Peer } from "../../replica.ts"
import { connectionString } from "../agent-settings.ts"
import type { Instance, Source } from "../instance.ts"
import { signalProcess } from "../server.ts"
import type { Session } from "../session.ts"
import { until } from "../until.ts"
import {
  type AskedPrimary,
  type AskedServer,
  askLocal,
  askPrimary,
  type Relation,
  relationOf,
} from "./lineage.ts"
import { storePassword } from "./password-file.ts"
import { noteEpoch } from "./timelines.ts"

/** Returns how the local WAL relates to the primary's. Streaming starts only if it is `contained`. */
export async function follow(instance: Instance, primary: Peer, signal: AbortSignal): Promise<Relation> {
  const source = await instance.sourceAt(primary.address)
  const name = replicaName(instance.options.network.node, primary.epoch)
  if (!instance.settings().source.includes(name)) await stopStreaming(instance, signal)
  const relation = await compare(instance, source, signal, async (own, other) => {
    const found = await relationOf(own, other)
    signal.throwIfAborted()
    if (found.kind === "contained") noteEpoch(instance, own.facts.lineage, other.facts.lineage, primary.epoch)
    return found
  })
  if (relation.kind !== "contained") return relation
  instance.change({ source: prepareConnection(instance, primary, source), waitsFor: [], complete: undefined })
  return relation
}

export function followNobody(instance: Instance): void {
  instance.change({ source: "" })
  // The server does not end its WAL receiver while replay is held up.
  signalProcess(instance.data, "walreceiver", "SIGTERM")
}

/** Stops streaming, because WAL that arrived from an old primary after the comparison would go unchecked. */
export async function stopStreaming(instance: Instance, signal: AbortSignal): Promise<void> {
  instance.change({ source: "" })
  await instance.within("the exit of the WAL receiver", signal, (own) =>
    until(own, () => !signalProcess(instance.data, "walreceiver", "SIGTERM") || undefined),
  )
}

/**
 * Runs `work` with the state of both servers, once the remote one is a primary. Throws if their system
 * identifiers differ.
 */
export async function compare<T>(
  instance: Instance,
  source: Source,
  signal: AbortSignal,
  work: (own: AskedServer, other: AskedPrimary) => Promise<T>,
): Promise<T> {
  return await withPrimary(instance, source, signal, async (there) => {
    // Read the local WAL while the remote one is being promoted.
    const [own] = await Promise.all([
      askLocal(instance, signal),
      until(
        signal,
        async () => (await there.query("SELECT pg_is_in_recovery()"))[0]?.[0] === "f" || undefined,
      ),
    ])
    // Query the primary last, because the local server may have received WAL that was written meanwhile.
    const other = await askPrimary(there)
    if (own.facts.system !== other.facts.system)
      throw new Error(
        `${instance.data} holds a different database than the primary at ${source.host}; find out which is the real one: service stop and accept-loss return to this one, and service reinit sets it aside`,
      )
    return await work(own, other)
  })
}

/** Runs `work` with a connection that ends when the verb is cancelled. */
export async function withPrimary<T>(
  instance: Instance,
  source: Source,
  signal: AbortSignal,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted()
  const session = instance.connectTo(source)
  const close = (): void => session.close()
  signal.addEventListener("abort", close, { once: true })
  try {
    return await work(session)
  } finally {
    signal.removeEventListener("abort", close)
    close()
  }
}

/**
 * Stores the password and returns the `primary_conninfo` of this node's server. The password is not part of
 * it, because the server logs each change of that setting (SPEC PG5).
 */
export function prepareConnection(
  instance: Instance,
  primary: Peer,
  { password, ...target }: Source,
): string {
  return connectionString({
    ...target,
    passfile: storePassword(instance, password),
    // Only the synchronization of slots uses it.
    dbname: "postgres",
    application_name: replicaName(instance.options.network.node, primary.epoch),
    tcp_user_timeout: String(receiverTimeout),
  })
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
