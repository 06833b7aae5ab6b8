/**
 * SPEC A23, judged at the webhook: a verdict that is not healthy for a minute is paged, and so is a cluster that falls
 * silent. Each page is resolved in the end. The witness and all nodes reach the webhook, but it sometimes fails.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { now } from "../../support/cluster/waiting.ts"
import { inOneLine, isPage, type Message, openPages } from "../../support/receivers/pages.ts"
import { type CheckOf, Finding } from "../check.ts"
import { clockTime, type Scene } from "../scene.ts"
import { allowance, seconds, silenceNoticedWithin } from "./allowance.ts"
import { closedWithin, incidentsAtWitness, isOneOff } from "./incidents.ts"
import { until } from "./recovery.ts"

/** Times in ms. */
const pagedWithin = 60_000
/** A node without quorum waits this long for an unreachable witness before it pages (SPEC A14). */
const waitForWitness = 60_000
const retriedWithin = 6_000
const lookPause = 1_000

interface Trouble {
  /** A node, or the cluster. */
  readonly of: string
  readonly reasons: readonly string[]
  /** Time in ms until its page is due. */
  readonly limit: number
}

export const paging: CheckOf = (scene) => {
  const { receiver } = scene.cluster
  const { messages } = receiver
  const since = new Map<string, number>()
  let roundBegan = now()
  let shown = 0
  /** Returns whether some trouble still waits for its page. */
  const look = async (): Promise<boolean> => {
    const troubles = await troublesIn(scene)
    for (const message of messages.slice(shown)) scene.say(`  webhook: ${inOneLine(message).slice(0, 200)}`)
    shown = messages.length
    const unpaged = hasPage(messages, roundBegan) ? [] : troubles
    for (const name of since.keys()) if (!unpaged.some(({ of }) => of === name)) since.delete(name)
    for (const { of, reasons, limit } of unpaged) {
      const from = since.get(of) ?? now()
      since.set(of, from)
      if (now() - from > limit + retriedWithin + allowance)
        throw new Finding(`nobody is paged while ${of} is not healthy`, [
          `no open page since ${clockTime(from)}, which was ${seconds(now() - from)} ago`,
          ...reasons,
        ])
    }
    return unpaged.length > 0
  }
  return {
    begin() {
      receiver.fails = failingSometimes()
    },
    before() {
      if (scene.inEffect.length === 0) roundBegan = now()
    },
    async watch() {
      await look()
      await sleep(lookPause)
    },
    async beforeRepair({ awaitsPage = false }) {
      while (awaitsPage && (await look())) await sleep(lookPause)
    },
    async end() {
      await until("not every page is resolved", closedWithin, () => unresolved(scene))
      const held = openPages(messages).length
      scene.say(`  pages: ${messages.filter(isPage).length}, of which a timer keeps ${held} open`)
    },
  }
}

/** Refuses the first attempt at every third notification. A second refusal would delay a webhook by five minutes. */
export function failingSometimes(): (id: string) => boolean {
  const seen = new Set<string>()
  return (id) => !seen.has(id) && seen.add(id).size % 3 === 1
}

/** A page about a one-off event stays open for a quarter of an hour, and says nothing about later rounds. */
export function hasPage(messages: readonly Message[], roundBegan: number): boolean {
  return openPages(messages).some(
    ({ at, incidents }) => at >= roundBegan || incidents.some(({ kind }) => !isOneOff(kind)),
  )
}

/** Nothing is due while an operator's command is in effect, because planned work may hold a page back. */
async function troublesIn({ cluster, inEffect }: Scene): Promise<readonly Trouble[]> {
  if (inEffect.some(({ isCommand }) => isCommand)) return []
  const all = await Promise.all(cluster.agents.map((agent) => agent.status()))
  const answers = all.filter((answer) => answer !== undefined)
  if (answers.length === 0 && cluster.witness.isRunning)
    return [{ of: "the cluster", reasons: ["no node answers"], limit: silenceNoticedWithin }]
  return answers.flatMap((answer) => {
    const verdict = judge(answer)
    if (verdict.state === "healthy") return []
    const { node, witness, rights } = answer.status
    const waits = witness.state !== "ok" && !rights.voice.held
    return { of: node.name, reasons: reasonsOf(verdict), limit: pagedWithin + (waits ? waitForWitness : 0) }
  })
}

async function unresolved(scene: Scene): Promise<readonly string[]> {
  const held = (await incidentsAtWitness(scene)).filter(({ isHeld }) => isHeld)
  const isHeld = ({ kind, subject }: Message["incidents"][number]): boolean =>
    isOneOff(kind) || held.some((other) => other.kind === kind && other.subject === subject)
  return openPages(scene.cluster.receiver.messages)
    .filter(({ incidents }) => !incidents.some(isHeld))
    .map((page) => `${clockTime(page.at)} ${inOneLine(page)}`)
}
