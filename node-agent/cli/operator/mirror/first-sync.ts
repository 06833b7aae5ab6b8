/** Waits until both nodes of a new mirror have all data. The agents do the work. */
import { setTimeout as sleep } from "node:timers/promises"
import { failure, print } from "../../../host/output.ts"
import type { ServiceEntry } from "../../../status/report/status.ts"
import { onInterruption } from "../../interruption.ts"

/** In ms. */
export interface SyncTimes {
  readonly poll: number
  /** Between two lines of progress. */
  readonly line: number
  /** For which a node may be offline. */
  readonly away: number
  /** Without any news, while no copy is under way. A large copy may report no progress for longer. */
  readonly stall: number
}

const usualTimes: SyncTimes = { poll: 2_000, line: 5_000, away: 30_000, stall: 300_000 }

/** Throws if the copy does not begin, or a node stays offline. `port` is that of the mirror. */
export async function awaitSync(
  { name, port }: { readonly name: string; readonly port: number },
  look: () => Promise<Pick<ServiceEntry, "replicas" | "maintenance">>,
  times = usualTimes,
): Promise<void> {
  const risk = `${name} has only one copy of its data, and cannot fail over`
  const cancel = onInterruption(() =>
    print({ warning: `the copy continues. Until quorumbeat status shows it in sync, ${risk}` }),
  )
  try {
    let last = { text: "", at: performance.now() }
    let shown = { text: "", at: Number.NEGATIVE_INFINITY }
    for (; ; await sleep(times.poll)) {
      const { replicas = [], maintenance } = await look()
      if (maintenance) return print(`the data of ${name} is copied when maintenance mode ends`)
      const behind = replicas.filter(({ in_sync }) => !in_sync)
      if (behind.length === 0 && replicas.length > 0)
        return print(`the data of ${name} is in sync on ${replicas.map(({ node }) => node).join(" and ")}`)
      const text = progressOf(replicas)
      const at = performance.now()
      if (text !== last.text) last = { text, at }
      const isCopying = replicas.some(({ notes = [] }) => notes.some(({ topic }) => topic === "resync"))
      const patience = isCopying ? Number.POSITIVE_INFINITY : times.stall
      if (at - last.at > (behind.some(({ role }) => role === "away") ? times.away : patience))
        throw failure(
          `${risk} (${text}). Check that both nodes run, and reach each other at TCP port ${port}; then repeat the command`,
        )
      if (text === shown.text || at - shown.at < times.line) continue
      print(`waiting for the second copy (${text})`)
      shown = { text, at }
    }
  } finally {
    cancel()
  }
}

/** The room in the image changes with each write, which is no progress. */
function progressOf(replicas: NonNullable<ServiceEntry["replicas"]>): string {
  const texts = replicas.flatMap(({ node, role, in_sync, notes = [] }) => {
    const told = notes.filter(({ topic }) => topic !== "room").map(({ text }) => `${node}: ${text}`)
    if (told.length > 0 || in_sync) return told
    return `${node} is ${role === "away" ? "offline" : "not in sync yet"}`
  })
  return texts.join("; ") || "the agents are starting it"
}
