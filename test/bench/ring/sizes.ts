/** How Quorumbeat's and Corosync's rings scale. One line per size. */

import { availableParallelism } from "node:os"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import type { Workplace } from "../../support/cluster/workplace.ts"
import { initialised, invited } from "../../support/invited.ts"
import type { Statistics } from "../statistics.ts"
import { CorosyncRing, defaults, tuned } from "./corosync.ts"
import { type Measured, measureRing, type Pace } from "./measure.ts"
import { onNetwork } from "./on-network.ts"
import { QuorumbeatRing } from "./quorumbeat.ts"
import { RingNetwork } from "./ring-network.ts"
import type { RingSystem } from "./ring-system.ts"

export interface Bench {
  readonly workplace: Workplace
  readonly sizes: readonly number[]
  readonly profiles: readonly ProfileName[]
  /** False if they are the default ones. */
  readonly areProfilesChosen: boolean
  readonly repeats: number
  readonly minutes: number
  readonly seconds: number
  /** Hostile datagrams a second. */
  readonly rate: number
  readonly say: (line: string) => void
  /** Says so, and what fails makes the run fail in the end. */
  readonly fail: (what: string, cause: unknown) => void
}

let networks = 0

/** Measures one system at one size. */
function measured(
  bench: Bench,
  what: string,
  count: number,
  pace: Pace,
  prepare: (network: RingNetwork) => Promise<RingSystem> | RingSystem,
): Promise<Measured | undefined> {
  networks += 1
  const network = new RingNetwork(`br${networks}`, 10 + networks, count)
  return onNetwork(bench, `${what}, ${count} nodes`, network, prepare, (system) =>
    measureRing(system, network, pace),
  )
}

/** The ring's timings that `invite` writes for a site of this many nodes (SPEC T21). */
export function timingsFor(profile: ProfileName, count: number): Readonly<Record<string, number>> {
  const { timings } = invited(initialised(profile), count).active
  return { pass_ms: timings.pass, lease_ms: timings.lease }
}

/** Each core can carry this many idle agents of a profile, with room for a change of membership. */
const nodesPerCore: Readonly<Record<ProfileName, number>> = {
  fast: 2,
  energy: 8,
  industrial: 15,
  relaxed: 30,
}

export async function quorumbeatSizes(bench: Bench): Promise<void> {
  for (const profile of bench.profiles) {
    heading(bench, `Quorumbeat ${profile}, real processes`)
    let smallest: Measured | undefined
    for (const count of bench.sizes) {
      const cores = Math.ceil(count / nodesPerCore[profile])
      if (!bench.areProfilesChosen && cores > availableParallelism()) {
        bench.say(
          `  ${String(count).padStart(5)}   not run: needs ${cores} cores; --profiles=${profile} runs it anyway`,
        )
        continue
      }
      const { heartbeat } = profiles[profile]
      const pace = { repeats: bench.repeats, settle: 10_000, steady: 8_000, rest: 1_200, cycle: heartbeat }
      const plan = { profile, timings: timingsFor(profile, count) }
      const found = await measured(bench, profile, count, pace, (network) =>
        QuorumbeatRing.prepare(bench.workplace, network, plan),
      )
      if (found === undefined) continue
      smallest ??= found
      line(bench, count, found, smallest)
    }
  }
}

/** Kills where timings are not tuned: its time-outs grow with the ring, with 30 nodes a kill takes most of a minute. */
const slowRepeats = (count: number): number => (count > 8 ? 1 : 3)

/** On two cores, 16 tuned nodes are stable. 30 form no ring, even with a token of 550 ms. */
const tunedNodesPerCore = 8

export async function corosyncSizes(bench: Bench): Promise<void> {
  for (const planOf of [() => defaults, tuned]) {
    heading(bench, planOf(bench.sizes[0] ?? 3).title.replace(/token \d+$/, "tuned"))
    let smallest: Measured | undefined
    for (const count of bench.sizes) {
      const cores = Math.ceil(count / tunedNodesPerCore)
      if (planOf === tuned && cores > availableParallelism()) {
        bench.say(`  ${String(count).padStart(5)}   not run: needs ${cores} cores`)
        continue
      }
      const plan = planOf(count)
      const repeats = planOf === tuned ? bench.repeats : Math.min(bench.repeats, slowRepeats(count))
      const pace = { repeats, settle: 5_000, steady: 10_000, rest: 1_500, cycle: 1_000 }
      const found = await measured(
        bench,
        plan.title,
        count,
        pace,
        (network) => new CorosyncRing(bench.workplace, network, plan),
      )
      if (found === undefined) continue
      smallest ??= found
      line(bench, count, found, smallest)
    }
  }
}

export function heading({ say }: Bench, title: string): void {
  say(`\n${title}`)
  say(
    "  nodes   formed   kill to last view (min / median / max)   ratio   taken back   start ordered   running   CPU a node (most)   a node sends           ring sends",
  )
}

export function line(
  { say }: Bench,
  count: number,
  { formation, cost, detection }: Measured,
  smallest: Measured,
): void {
  const ms = (value: number | undefined): string => (value === undefined ? "-" : `${Math.round(value)} ms`)
  const { last, back, ordered, running, collateral } = detection
  const ratio = (last.median / smallest.detection.last.median).toFixed(2)
  say(
    [
      `  ${String(count).padStart(5)}`,
      `${(formation / 1000).toFixed(1)} s`.padStart(9),
      `${spread(last)}`.padStart(41),
      ratio.padStart(8),
      ms(back.median).padStart(13),
      ms(ordered?.median).padStart(16),
      ms(running?.median).padStart(10),
      `${cost.processor.toFixed(2)} % (${cost.processorMost.toFixed(2)})`.padStart(20),
      `${cost.packets.toFixed(1)}/s ${Math.round(cost.bytes)} B/s`.padStart(20),
      `${(cost.packets * count).toFixed(0)}/s`.padStart(9),
      collateral === 0 ? "" : `  ${collateral} memberships lost a live node`,
    ].join(""),
  )
}

export function spread({ count, min, median, max }: Statistics): string {
  return `${Math.round(min)} / ${Math.round(median)} / ${Math.round(max)} ms (${count} kills)`
}
