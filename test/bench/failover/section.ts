/**
 * How long a client is without a virtual IP when its owner fails, and whether two nodes ever answer: Quorumbeat, keepalived,
 * and Pacemaker with Corosync, one after the other in the same kind of network namespaces, three nodes each.
 * Only the system `pair` has two nodes and a witness.
 */
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { isOnPath, mayCreateNamespaces } from "../../support/needs.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"
import { listOption } from "../options.ts"
import { whySkipped } from "../peers.ts"
import { phaseTitles } from "../phases.ts"
import type { Bench, Section } from "../section.ts"
import { formatStatistics, statisticsOf } from "../statistics.ts"
import { Faults } from "./faults.ts"
import { keepalived } from "./keepalived.ts"
import { pacemaker } from "./pacemaker.ts"
import { pair, quorumbeat } from "./quorumbeat.ts"
import { type System, start } from "./system.ts"
import { type Case, cases, startLimit, type Trial, Trials, watchedAfter } from "./trials.ts"

const threeNodes = ["a1", "a2", "a3"]

const titles: Readonly<Record<Case, string>> = {
  "link-down": "cable pulled",
  first: "cable pulled, first takeover",
  kill: "kill -9 of all its processes",
  stop: "SIGSTOP of all its processes",
}

type Repeats = Readonly<Partial<Record<Case, number>>>

/** The systems and faults of a run without options. */
const usual: Readonly<Record<string, Repeats>> = {
  fast: { "link-down": 20, first: 8, kill: 2, stop: 2 },
  "keepalived-0.01s": { "link-down": 20, kill: 2, stop: 2 },
  energy: { "link-down": 8 },
  industrial: { "link-down": 8, kill: 1, stop: 1 },
  pair: { "link-down": 8 },
  "keepalived-0.1s": { "link-down": 8 },
  pacemaker: { "link-down": 2, kill: 1 },
}
const repeatsOfOthers = 5

/** The peers that the summary puts beside each profile. */
const comparisons: Readonly<Record<string, readonly string[]>> = {
  fast: ["keepalived-0.01s"],
  energy: ["keepalived-0.1s"],
  industrial: ["keepalived-0.1s", "pacemaker"],
  pair: [],
}

const systemNames = allSystems("", false).map(({ name }) => name)

export const failover: Section = {
  name: "failover",
  title: "the time without an answer at a virtual IP when its owner fails, probed every millisecond",
  options: {
    systems: listOption(`any of ${systemNames.join(", ")}`, systemNames),
    faults: listOption("any of link-down, first (the same, with fresh processes), kill, stop", cases),
    phases: { about: "trace the agents, which slows them, and show where the time goes" },
  },
  measure,
}

function allSystems(program: string, trace: boolean): readonly System[] {
  /** The fastest timings that were stable for minutes under full load on two CPUs: no membership lost or re-formed. */
  const tuned = {
    totem:
      "  token: 60\n  token_coefficient: 0\n  token_retransmit: 30\n  token_retransmits_before_loss_const: 1\n  hold: 30\n",
    link: "    knet_ping_interval: 200\n    knet_ping_timeout: 1000\n",
    monitorSeconds: 1,
  }
  const defaults = { totem: "", link: "", monitorSeconds: 10 }
  return [
    ...(Object.keys(profiles) as readonly ProfileName[]).map((profile) =>
      quorumbeat(profile, `Quorumbeat, profile ${profile}`, { profile, program, trace }),
    ),
    pair(program, trace),
    keepalived("keepalived-0.01s", "keepalived, advert_int 0.01, vrrp_rt_priority 50", 0.01, true),
    keepalived("keepalived-0.1s", "keepalived, advert_int 0.1", 0.1, false),
    keepalived("keepalived-1s", "keepalived, advert_int 1 (its default)", 1, false),
    pacemaker("pacemaker", "Pacemaker and Corosync with IPaddr2, defaults, no STONITH", defaults),
    pacemaker("pacemaker-tuned", "Pacemaker with Corosync's token at 60 ms, no STONITH", tuned),
  ]
}

type Results = ReadonlyMap<Case, readonly Trial[]>

async function measure(bench: Bench): Promise<void> {
  if (!mayCreateNamespaces() || !isOnPath("nft")) return bench.say("  skipped: needs root and nftables")
  const { workplace, options, say } = bench
  const systems = allSystems(workplace.program, options.phases !== undefined)
  const results = new Map<string, Results>()
  const failed: string[] = []
  for (const name of options.systems?.split(",") ?? Object.keys(usual)) {
    const system = systems.find((each) => each.name === name)
    if (system === undefined) continue
    say(`  ${name}: ${system.title}`)
    const skipped = system.peer && whySkipped(system.peer)
    try {
      if (skipped === undefined) results.set(name, await measureOne(bench, system))
      else say(`    ${skipped}`)
    } catch (cause) {
      failed.push(name)
      say(`    FAILED: ${reasonOf(cause)}`)
    }
  }
  summarize(bench, results)
  if (failed.length > 0) throw new Error(`could not measure ${failed.join(", ")}`)
}

function repeatsOf({ options }: Bench, { name }: System): readonly (readonly [Case, number])[] {
  const own = usual[name] ?? { "link-down": repeatsOfOthers }
  const chosen = options.faults?.split(",") ?? Object.keys(own)
  return cases
    .filter((kind) => chosen.includes(kind))
    .map((kind) => [kind, Number(options.repeats ?? own[kind] ?? repeatsOfOthers)])
}

async function measureOne(bench: Bench, system: System): Promise<Results> {
  if (system.isSingleUse)
    return await runSeries(bench, system, (kind, repeat) =>
      withTrials(bench, system, (trials) => trials.run(kind, repeat)),
    )
  return await withTrials(bench, system, (trials) =>
    runSeries(bench, system, (kind, repeat) => trials.run(kind, repeat)),
  )
}

async function runSeries(bench: Bench, system: System, run: Trials["run"]): Promise<Results> {
  const results = new Map<Case, readonly Trial[]>()
  for (const [kind, repeats] of repeatsOf(bench, system)) {
    const series: Trial[] = []
    while (series.length < repeats) series.push(await run(kind, series.length))
    results.set(kind, series)
    report(bench, kind, series)
  }
  return results
}

/** Starts the system on new machines, and removes them afterwards. */
async function withTrials<T>(bench: Bench, system: System, use: (trials: Trials) => Promise<T>): Promise<T> {
  const { nodes = threeNodes } = system
  const directory = mkdtempSync(join(bench.workplace.directory, `${system.name}-`))
  const plan = { number: 180, nodes, directory, isMeasured: true, families: ["ipv4"] } as const
  const stage = new Stage({ ...system.equipment, ...plan })
  let faults: Faults | undefined
  try {
    await stage.open()
    faults = await Faults.open(stage)
    await start(system, stage, startLimit)
    return await use(new Trials(system, stage, faults))
  } finally {
    await faults?.close()
    await system.end?.()
    await stage.machines.remove()
  }
}

function report({ say }: Bench, kind: Case, trials: readonly Trial[]): void {
  const line = (title: string, values: readonly number[]): void =>
    say(`    ${title.padEnd(30)}${formatStatistics(statisticsOf(values))}`)
  line(
    titles[kind],
    trials.map(({ outage }) => outage),
  )
  for (const [phase, title] of Object.entries(phaseTitles)) {
    const values = trials.flatMap(({ phases }) => phases?.[phase as keyof typeof phaseTitles] ?? [])
    if (values.length > 0) line(`  until ${title}`, values)
  }
  const both = trials.map(({ together }) => together).filter((time) => time > 0)
  if (both.length === 0) return
  const longest = `for up to ${Math.max(...both).toFixed(0)} ms (watched for ${watchedAfter} ms after the takeover)`
  say(`      TWO NODES ANSWERED in ${both.length} of ${trials.length}, ${longest}`)
}

function summarize({ summarize }: Bench, results: ReadonlyMap<string, Results>): void {
  const median = (name: string, kind: Case): number | undefined => {
    const trials = results.get(name)?.get(kind)
    return trials && statisticsOf(trials.map(({ outage }) => outage)).median
  }
  /** Per cent of the kills and stops. */
  const doubled = (name: string): number | undefined => {
    const trials = (["kill", "stop"] as const).flatMap((kind) => results.get(name)?.get(kind) ?? [])
    const both = trials.filter(({ together }) => together > 0)
    return trials.length === 0 ? undefined : (100 * both.length) / trials.length
  }
  type FigureOf = (name: string) => number | undefined
  const compare = (what: string, unit: string, ours: FigureOf, theirs: FigureOf): void => {
    for (const [profile, names] of Object.entries(comparisons)) {
      const value = ours(profile)
      if (value === undefined) continue
      const peers = names.flatMap((name) => {
        const value = theirs(name)
        return value === undefined ? [] : [{ name, value }]
      })
      for (const peer of peers.length === 0 ? [undefined] : peers)
        summarize({ what: `${what}, ${profile}`, value, unit, peer })
    }
  }
  const unplugged: FigureOf = (name) => median(name, "link-down")
  compare("failover", "ms", unplugged, unplugged)
  compare("first failover", "ms", (name) => median(name, "first"), unplugged)
  compare("two owners after a kill or stop", "%", doubled, doubled)
}
