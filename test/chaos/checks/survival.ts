/**
 * When a display says that a failure is survived within some time, and the course then causes that failure, it is. A claim
 * is about one failure, so it ends untested if the course hurries on to the next step.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { now } from "../../support/cluster/waiting.ts"
import { type CheckOf, Finding } from "../check.ts"
import { readingOf } from "../displays/displays.ts"
import { clockTime, type Scene } from "../scene.ts"
import type { Action, Failure } from "../step.ts"
import { allowance, seconds } from "./allowance.ts"
import { type Claim, forecastClaim, generalClaim } from "./claims.ts"

/** A step that comes this many ms after a failure, or sooner, is meant to hit the failover. Later ones wait for it. */
const hurry = 2_000
/**
 * Times in ms after which the status has to know of a command, of a lost node, site or link, and of any other fault. The
 * witness is asked only twice a minute.
 */
const noticedWithin = { command: 2_500, loss: 8_000, fault: 60_000 }

interface Trial {
  readonly action: Action
  readonly at: number
  /** The nodes whose answers no longer count. */
  readonly lost: readonly string[]
  readonly open: Set<Claim & { readonly owner: string }>
}

export const survival: CheckOf = (scene) => {
  let next: Omit<Trial, "at"> | undefined
  let trial: Trial | undefined
  /** From when the status knows of everything that is in effect. */
  let informedAt = 0
  let lastStepAt = Number.NEGATIVE_INFINITY
  const watch = (): void => {
    if (trial !== undefined) judge(scene, trial)
  }
  const finish = async (): Promise<void> => {
    for (watch(); (trial?.open.size ?? 0) > 0; watch()) await sleep(100)
    trial = undefined
  }
  return {
    watch,
    // A new cluster promises nothing until each node has confirmed its path to the witness.
    async begin() {
      const limit = now() + noticedWithin.fault
      while (now() < limit && !(await hasForecast(scene))) await sleep(500)
    },
    async before(action) {
      if (trial !== undefined && now() - trial.at < hurry) trial = undefined
      await finish()
      const { failure } = action
      if (failure === undefined || now() < informedAt) return
      const claims = await claimsAbout(scene, failure, now() - lastStepAt > noticedWithin.fault)
      next = { action, lost: lostIn(scene, failure), open: new Set(claims) }
    },
    after({ failure, isCommand, isHidden, isNoticed }) {
      lastStepAt = now()
      trial = next && { ...next, at: lastStepAt }
      next = undefined
      const isLoss = failure !== undefined && failure.kind !== "witness"
      const kind = isCommand === true ? "command" : isLoss ? "loss" : "fault"
      if (isNoticed !== true) informedAt = Math.max(informedAt, lastStepAt + noticedWithin[kind])
      if (isHidden === true) informedAt = Number.POSITIVE_INFINITY
    },
    async beforeRepair() {
      await finish()
      informedAt = 0
    },
    end: () => scene.say(`  ${scene.promisesKept} promises of the status were tested, and kept`),
  }
}

async function hasForecast({ displays }: Scene): Promise<boolean> {
  const statuses = await displays.statuses()
  return statuses.some(({ verdict }) => verdict.next_failure.outcome !== "unknown")
}

/** The strictest claim for each service that answers. The witness knows only the last report, so it needs a quiet time. */
async function claimsAbout(scene: Scene, failure: Failure, isQuiet: boolean) {
  const { plan, clients, cluster, displays, operator } = scene
  const [first] = plan.services.flatMap(({ name }) => clients.owner(name) ?? [])
  if (first === undefined) return []
  const agent = cluster.agent(first)
  const [ofNode, ofWitness, statuses] = await Promise.all([
    displays.ofNode(agent),
    isQuiet ? displays.ofWitness() : undefined,
    displays.statuses(),
  ])
  return plan.services.flatMap(({ name }) => {
    const owner = clients.owner(name)
    if (owner === undefined || operator.wantedSince(name) > now()) return []
    const { site } = cluster.agent(owner).node
    const atSite = statuses.filter(({ status }) => status.node.site === site)
    // Only these name the times.
    if (atSite.length === 0) return []
    const readings = [
      ...atSite.map(readingOf),
      ...(agent.node.site === site ? ofNode : []),
      ...(ofWitness === undefined ? [] : [ofWitness]),
    ]
    const [strictest] = [
      ...statuses.flatMap((status) => forecastClaim(status, failure, name) ?? []),
      ...readings.flatMap((reading) => generalClaim(reading, name, displays.longestTime(name)) ?? []),
    ].sort((one, other) => one.within - other.within)
    return strictest === undefined ? [] : [{ ...strictest, owner }]
  })
}

function lostIn({ cluster }: Scene, failure: Failure): readonly string[] {
  if (failure.kind === "site") return cluster.agentsOf(failure.site).map(({ name }) => name)
  return failure.kind === "node" ? [failure.node] : []
}

/** A claim is kept when a successor answers, or when a node that was not lost still does after the whole time. */
function judge(scene: Scene, { action, at, lost, open }: Trial): void {
  for (const claim of open) {
    const { service, within, source, owner } = claim
    const limit = within + allowance
    const answers = scene.clients.since(service, at).filter(({ node }) => !lost.includes(node))
    const last = answers.at(-1)
    const silentFrom = last?.at ?? at
    if (now() - silentFrom > limit)
      throw new Finding(`a promise is broken: ${service} does not survive in time when ${action.text}`, [
        source,
        `no answer since ${clockTime(silentFrom)}, for that time and the allowance of ${seconds(allowance)}`,
      ])
    const successor = answers.find(({ node }) => node !== owner)
    if (successor === undefined && silentFrom < at + limit) continue
    open.delete(claim)
    scene.promisesKept += 1
    const how =
      successor === undefined
        ? `stays on ${owner}`
        : `is on ${successor.node} after ${seconds(successor.at - at)}`
    scene.say(`  promised within ${seconds(within)}: ${service} ${how}`)
  }
}
