/** Time without the service after random bursts of faults. Virtual time, so the machine does not matter. */
import { randomInt } from "node:crypto"
import { type Burst, runBurst } from "../../simulation/bursts/burst.ts"
import { newCluster, withBriefVotes } from "../../simulation/bursts/watched.ts"
import { countOption, listOption } from "../options.ts"
import { type Bench, type Section, verdictLine } from "../section.ts"
import { estimateMean, estimateShare, formatEstimate, statisticsOf } from "../statistics.ts"

/** Targets are in seconds. By default a pair has none, because it waits out the vote of a holder that died alone. */
const layouts = [
  { name: "three", layout: "1x3", file: newCluster, target: { p95: 1, max: 2 } },
  { name: "pair", layout: "1x2", file: newCluster, target: undefined },
  { name: "pair-brief", layout: "1x2", file: withBriefVotes("always"), target: { p95: 2, max: 10 } },
  { name: "2x1", layout: "2x1", file: newCluster, target: { p95: 4, max: 10 } },
  { name: "2x2", layout: "2x2", file: newCluster, target: { p95: 4, max: 10 } },
] as const

/** Seconds. About one burst in twenty of a pair waits far longer, so its p95 would depend on the seeds. */
const longOutage = 10

const names = layouts.map(({ name }) => name)

export const bursts: Section = {
  name: "bursts",
  title: "time without the service after a burst of faults (simulated)",
  repeats: 100,
  options: {
    layouts: listOption(`some of ${names.join(", ")}`, names),
    "first-seed": countOption("seed of the first burst (default: a random one)"),
    restarts: { about: "also list the bursts with a needless restart" },
  },
  async measure(bench) {
    const chosen = bench.options.layouts?.split(",") ?? names
    const first = Number(bench.options["first-seed"] ?? randomInt(1, 100_000_000))
    bench.say(`  --first-seed=${first} --repeats=${bench.repeats}; 95 % confidence intervals in parentheses`)
    for (const each of layouts) if (chosen.includes(each.name)) measureLayout(bench, each, first)
  },
}

function measureLayout(
  { repeats, options, say, summarize }: Bench,
  { name, layout, file, target }: (typeof layouts)[number],
  first: number,
): void {
  const all = Array.from({ length: repeats }, (_, index) => runBurst(layout, file, first + index))
  const outages = all.map(({ after }) => after)
  const times = statisticsOf(outages)
  const longShare = estimateShare(outages.filter((outage) => outage > longOutage).length, repeats)
  const meanOutage = estimateMean(outages)
  const mean = (of: (burst: Burst) => number) =>
    (all.reduce((sum, each) => sum + of(each), 0) / repeats).toFixed(1)
  say(`  ${name.padEnd(11)}above ${longOutage} s: ${formatEstimate(longShare, "%")}`)
  say(`    mean ${formatEstimate(meanOutage, "s")}, longest of this run ${times.max} s`)
  say(
    `    per burst: ${mean(({ total }) => total)} s off from the first fault on, ${mean(({ posts }) => posts)} requests`,
  )
  say(`    per 100 bursts: ${mean(({ needless }) => 100 * needless)} restarts on a node without a fault`)
  for (const { seed, after, needless, isCopyWait, story, violations } of all) {
    if (violations.length > 0) throw new Error(`${name}, seed ${seed}: ${violations[0]}`)
    if (after > (target?.max ?? longOutage) || (needless > 0 && options.restarts !== undefined))
      say(`    seed ${seed}: ${after} s${isCopyWait ? " (CP3)" : ""}: ${story.join("; ")}`)
  }
  summarize({ what: `bursts above ${longOutage} s, ${name}`, value: longShare.value, unit: "%" })
  summarize({ what: `burst, ${name}, mean`, value: meanOutage.value, unit: "s" })
  if (target === undefined) return
  const isShort = all.every(({ after, isCopyWait }) => isCopyWait || after <= target.max)
  say(verdictLine(`19 of 20 within ${target.p95} s`, times.p95 <= target.p95))
  say(verdictLine(`all within ${target.max} s, except for the check against copies (CP3)`, isShort))
}
