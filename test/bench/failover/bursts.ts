/** Time without the service after random bursts of faults. Virtual time, so the machine does not matter. */
import { type Burst, runBurst } from "../../simulation/bursts/burst.ts"
import { newCluster, withBriefVotes } from "../../simulation/bursts/watched.ts"
import { countOption, listOption } from "../options.ts"
import { type Bench, type Section, verdictLine } from "../section.ts"
import { formatStatistics, statisticsOf } from "../statistics.ts"

/** Targets are in seconds. By default a pair has none, because it waits out the vote of a holder that died alone. */
const layouts = [
  { name: "three", layout: "1x3", file: newCluster, target: { p95: 1, max: 2 } },
  { name: "pair", layout: "1x2", file: newCluster, target: undefined },
  { name: "pair-brief", layout: "1x2", file: withBriefVotes("always"), target: { p95: 2, max: 10 } },
  { name: "2x1", layout: "2x1", file: newCluster, target: { p95: 4, max: 10 } },
  { name: "2x2", layout: "2x2", file: newCluster, target: { p95: 4, max: 10 } },
] as const

const names = layouts.map(({ name }) => name)

export const bursts: Section = {
  name: "bursts",
  title: "time without the service after a burst of faults (simulated)",
  repeats: 100,
  options: {
    layouts: listOption(`some of ${names.join(", ")}`, names),
    "first-seed": countOption("seed of the first burst (default 1)"),
    restarts: { about: "also list the bursts with a needless restart" },
  },
  async measure(bench) {
    const chosen = bench.options.layouts?.split(",") ?? names
    for (const each of layouts) if (chosen.includes(each.name)) measureLayout(bench, each)
  },
}

function measureLayout(
  { repeats, options, say, summarize }: Bench,
  { name, layout, file, target }: (typeof layouts)[number],
): void {
  const first = Number(options["first-seed"] ?? 1)
  const all = Array.from({ length: repeats }, (_, index) => runBurst(layout, file, first + index))
  const times = statisticsOf(all.map(({ after }) => after))
  const mean = (of: (burst: Burst) => number) =>
    (all.reduce((sum, each) => sum + of(each), 0) / repeats).toFixed(1)
  say(`  ${name.padEnd(11)}${formatStatistics(times, "s")}`)
  say(
    `    per burst: ${mean(({ total }) => total)} s off from the first fault on, ${mean(({ posts }) => posts)} requests`,
  )
  say(`    per 100 bursts: ${mean(({ needless }) => 100 * needless)} restarts on a node without a fault`)
  for (const { seed, after, needless, isCopyWait, story, violations } of all) {
    if (violations.length > 0) throw new Error(`${name}, seed ${seed}: ${violations[0]}`)
    if (after > (target?.max ?? 10) || (needless > 0 && options.restarts !== undefined))
      say(`    seed ${seed}: ${after} s${isCopyWait ? " (CP3)" : ""}: ${story.join("; ")}`)
  }
  summarize({ what: `burst, ${name}, p95`, value: times.p95, unit: "s" })
  if (target === undefined) return
  const isShort = all.every(({ after, isCopyWait }) => isCopyWait || after <= target.max)
  say(verdictLine(`p95 within ${target.p95} s`, times.p95 <= target.p95))
  say(verdictLine(`all within ${target.max} s, except for the check against copies (CP3)`, isShort))
}
