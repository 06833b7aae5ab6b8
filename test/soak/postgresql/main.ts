/**
 * `npm run soak:postgresql`: a database at one site or at two with real agents, which suffers one random fault after
 * another while clients write. After each fault all machines must be in sync again, with every write that was
 * acknowledged, and no two of them may have accepted writes at once. At the end, a restore from the WAL archive must
 * have every such write too.
 */
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { describeMachine } from "../../bench/machine.ts"
import { formatStatistics, statisticsOf } from "../../bench/statistics.ts"
import { now } from "../../support/cluster/waiting.ts"
import { createWorkplace, endEverythingAtExit, removeWorkplace } from "../../support/cluster/workplace.ts"
import { missing } from "../../support/postgresql/writes.ts"
import { removedRules } from "../../support/removed-rules.ts"
import { Archive } from "./archive.ts"
import { Background } from "./background.ts"
import { commands } from "./commands.ts"
import { version } from "./data.ts"
import { diskFaults } from "./disk-faults.ts"
import { drawn, fullRun } from "./drawing.ts"
import { type Fault, faults, pairFaults, primaryOf } from "./faults.ts"
import { siteFaults } from "./site-faults.ts"
import { type Layout, layouts, type Recovery, Soak } from "./soak.ts"
import { interceptSteps } from "./steps.ts"
import { pooler, targetFaults } from "./target-faults.ts"
import { crashFaults } from "./users/crashes.ts"
import { habitFaults } from "./users/habits.ts"
import { admitStorms, createStormRole, stormFaults } from "./users/storms.ts"
import { subscriptionFaults } from "./users/subscription.ts"
import { Variation } from "./variation.ts"

/** What every production database meets. A full run has each of them. */
const everyday = { ...targetFaults, ...habitFaults, ...stormFaults, ...crashFaults, ...subscriptionFaults }

const usage = `Usage: npm run soak:postgresql -- [options]

Needs root, nftables, socat and PostgreSQL 15 (apt-get install nftables socat postgresql-15). Uses only its own networks.
POSTGRESQL_BIN=DIR selects the programs of another version.

  --minutes=N     how long to inject faults (10); from ${fullRun} on, each fault in the second line of --faults is drawn
  --seed=S        seed for the settings and faults (a new one each time)
  --plain         default settings, no archive, and nothing but the clients during a fault
  --layout=NAME   1x3: three machines at one site (the default)
                  1x2: two machines and a witness; --pair means the same
                  2x1, 2x2: two sites with one or two machines each, a witness, and other_sites = "in-sync"
  --round-trip=N  milliseconds from one site to the other and back (10)
  --faults=LIST   any of ${Object.keys({ ...faults, ...commands, ...diskFaults }).join(", ")},
                  ${Object.keys(everyday).join(", ")};
                  with a witness also ${Object.keys(pairFaults).join(", ")};
                  with two sites also ${Object.keys(siteFaults).join(", ")} (all)
  --once          each fault once, in the order of --faults, instead of random ones for --minutes
  --without=RULE  build the agents without I9 or I10 of the specification; the soak must then fail
  --profile=NAME  timings of the cluster: industrial, energy or relaxed (industrial)`

const profiles = ["industrial", "energy", "relaxed"] as const

const removable = new Map([
  ["I9", removedRules.unprovenData],
  ["I10", removedRules.deletesBeforeCopy],
])

const atOneSite = { ...faults, ...commands, ...diskFaults, ...everyday }
const atTwoSites = { ...atOneSite, ...pairFaults, ...siteFaults }
const faultsOf: Readonly<Record<Layout, Readonly<Record<string, Fault>>>> = {
  "1x3": atOneSite,
  "1x2": { ...atOneSite, ...pairFaults },
  "2x1": atTwoSites,
  "2x2": atTwoSites,
}
const isLayout = (name: string): name is Layout => Object.hasOwn(faultsOf, name)

/** Most faults at two sites are those of sites, and overlapping ones are the most frequent. */
const weightOf = (fault: string): number => (fault === "overlapping" ? 8 : fault in siteFaults ? 2 : 1)

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      minutes: { type: "string", default: "10" },
      seed: { type: "string", default: String(process.hrtime.bigint() % 1_000_000n) },
      pair: { type: "boolean", default: false },
      plain: { type: "boolean", default: false },
      once: { type: "boolean", default: false },
      without: { type: "string" },
      layout: { type: "string" },
      "round-trip": { type: "string", default: "10" },
      faults: { type: "string" },
      profile: { type: "string", default: "industrial" },
      help: { type: "boolean", short: "h", default: false },
    },
  })
  const [minutes, seed, roundTrip] = [
    Number(values.minutes),
    Number(values.seed),
    Number(values["round-trip"]),
  ]
  const layout = values.layout ?? (values.pair ? "1x2" : "1x3")
  const possible = isLayout(layout) ? faultsOf[layout] : {}
  const chosen =
    values.faults?.split(",") ??
    Object.keys(possible).flatMap((name) => Array<string>(weightOf(name)).fill(name))
  const profile = profiles.find((name) => name === values.profile)
  const patches = values.without === undefined ? [] : removable.get(values.without)
  const areKnown = patches !== undefined && chosen.every((name) => Object.hasOwn(possible, name))
  const areNumbers = minutes > 0 && Number.isInteger(seed) && Number.isFinite(roundTrip) && roundTrip >= 0
  if (values.help || profile === undefined || !isLayout(layout) || !areKnown || !areNumbers) {
    say(usage)
    return values.help ? 0 : 2
  }
  endEverythingAtExit()
  for (const line of describeMachine()) say(line)
  say(`layout     ${layout}${possible === atTwoSites ? `, round trip ${roundTrip} ms` : ""}`)
  say(`PostgreSQL ${version}`)
  say(`seed       ${seed}\n`)
  const workplace = await createWorkplace("soak", patches)
  interceptSteps(workplace.directory)
  const archive = values.plain ? undefined : new Archive(join(workplace.directory, "archive"))
  // The settings and the background have their own random numbers, so a seed has the same faults with --plain.
  const random = createRandom(~seed)
  const variation = archive && new Variation(random, layouts[layout].names, archive.settings)
  if (variation !== undefined) say(`${variation.describe().join("\n")}\n`)
  const recoveries = new Map(chosen.map((name): [string, Recovery[]] => [name, []]))
  let soak: Soak | undefined
  try {
    soak = await Soak.open({
      workplace,
      profile,
      layout,
      roundTrip,
      random: createRandom(seed),
      variation,
      // The stand-in for a pooler has no effect that would need more fencing than the database has.
      resources: [pooler],
      serviceKeys: { proof: "gate" },
      install: admitStorms,
    })
    await createStormRole(soak.scene)
    await inTime(archive?.backUp(await primaryOf(soak.scene)))
    const background =
      archive &&
      variation &&
      new Background({ ...soak.scene, random }, variation, archive, workplace.directory)
    const names = values.once
      ? (values.faults?.split(",") ?? Object.keys(possible))
      : drawn(soak.scene, {
          chosen,
          certain: Object.keys(everyday).filter((name) => chosen.includes(name)),
          minutes,
        })
    await run(soak, { possible, names, background }, recoveries)
    report(recoveries, soak.acknowledged.length)
    const isWhole = [...recoveries.values()].flat().every(isHarmless)
    if (isWhole && (archive === undefined || (await inTime(isRestored(soak, archive))))) {
      await soak.close()
      removeWorkplace(workplace)
      return 0
    }
  } catch (cause) {
    if (soak !== undefined) report(recoveries, soak.acknowledged.length)
    say(`FAILED: ${cause instanceof Error ? cause.message : String(cause)}`)
  }
  if (soak !== undefined) say(await soak.lastWords())
  say(`logs: ${workplace.directory}`)
  return 1
}

interface Course {
  readonly possible: Readonly<Record<string, Fault>>
  readonly names: Iterable<string>
  readonly background: Background | undefined
}

/** Ends early when a write was lost or doubled, because the logs of that moment are wanted. */
async function run(
  soak: Soak,
  { possible, names, background }: Course,
  recoveries: Map<string, Recovery[]>,
): Promise<void> {
  for (const name of names) {
    const during = (await inTime(background?.begin())) ?? []
    const from = now()
    // In UTC, as in the logs.
    say(
      `${new Date().toISOString().slice(11, 19)} ${name}${during.length > 0 ? `, with ${during.join(", ")}` : ""}`,
    )
    say(`  ${await inTime(possible[name]?.(soak.scene))}`)
    if (background !== undefined && during.length > 0) {
      await inTime(soak.available())
      soak.committed.push(...(await background.end()))
    }
    const recovery = await inTime(soak.recovered(from))
    recoveries.set(name, [...(recoveries.get(name) ?? []), recovery])
    const { pause, duration, lost, doubled } = recovery
    say(`  ${pause.toFixed(0)} ms without writes, all in sync after ${(duration / 1_000).toFixed(1)} s`)
    if (lost.length > 0) say(`  LOST: ${lost.slice(0, 10).join(", ")}`)
    for (const line of doubled) say(`  SPLIT BRAIN: ${line}`)
    if (!isHarmless(recovery)) return
    await inTime(background?.settled())
  }
}

/** Restores a second time without one segment, to show that the check can fail. */
async function isRestored(soak: Soak, archive: Archive): Promise<boolean> {
  const writes = soak.acknowledged
  await archive.complete(soak.scene)
  const lost = missing(writes, await archive.restore())
  say(`restore from the archive: ${lost.length} of ${writes.length} writes are missing`)
  if (lost.length > 0) {
    say(`  LOST: ${lost.slice(0, 10).join(", ")}`)
    return false
  }
  const removed = archive.removeSegment()
  const { length } = missing(writes, await archive.restore())
  say(`control without ${removed.join(", ")}: ${length} are missing${length > 0 ? ", as expected" : ""}`)
  return length > 0
}

/** Time in ms that no fault and no recovery needs. A run that hangs has to fail, and name its logs. */
const stepLimit = 600_000

async function inTime<T>(step: T | Promise<T>): Promise<T> {
  const late = sleep(stepLimit, undefined, { ref: false }).then(() => {
    throw new Error(`this step did not finish within ${stepLimit / 1_000} s`)
  })
  return await Promise.race([step, late])
}

const isHarmless = ({ lost, doubled }: Recovery): boolean => lost.length + doubled.length === 0

function report(recoveries: ReadonlyMap<string, readonly Recovery[]>, acknowledged: number): void {
  say("\ntime without writes: min / median / p95 / max (how often the fault was drawn and completed)")
  const all = [...recoveries.values()].flat()
  for (const [name, own] of [...recoveries, ["all faults", all] as const]) {
    const pauses = own.map(({ pause }) => pause)
    say(`  ${name.padEnd(24)}${pauses.length === 0 ? "(0 times)" : formatStatistics(statisticsOf(pauses))}`)
  }
  const lost = all.reduce((count, each) => count + each.lost.length, 0)
  const twice = all.filter(({ doubled }) => doubled.length > 0).length
  say(`\n${acknowledged} writes acknowledged, ${lost} of them lost`)
  say(`writes accepted by two machines at once: ${twice === 0 ? "never" : `after ${twice} faults`}`)
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

process.exit(await main())
