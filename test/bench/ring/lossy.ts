/** What a lossy node costs the healthy owner, in the simulator. The figures do not depend on the machine. */
import { pauseByIdleNode, runLossyNode } from "../../simulation/ring/lossy-node.ts"
import { countOption } from "../options.ts"
import type { Section } from "../section.ts"

const layouts = { "three nodes": "1x3", "pair with witness": "1x2" } as const

export const lossy: Section = {
  name: "lossy",
  title: "simulated: a node that runs nothing loses datagrams; sums over all runs",
  repeats: 3,
  options: { minutes: countOption("length of each run (10)") },
  async measure({ repeats, options, say }) {
    const time = 60_000 * Number(options.minutes ?? 10)
    const pauses = Array.from({ length: 10 }, (_, index) => pauseByIdleNode(index + 1))
    say(`  three nodes, the node dies: the service pauses for (ms) ${pauses.join(", ")}`)
    for (const [title, layout] of Object.entries(layouts))
      for (const percent of [5, 20, 50]) {
        const runs = Array.from({ length: repeats }, (_, index) => {
          const { world, ...run } = runLossyNode(layout, percent / 100, index + 1, time)
          if (world.violations.length > 0)
            throw new Error(`seed ${index + 1}: ${world.violations.join("; ")}`)
          return run
        })
        const sum = (key: keyof (typeof runs)[number]) => runs.reduce((all, run) => all + run[key], 0)
        const named = runs.map(({ namedAfter }) => (namedAfter > time ? "never" : namedAfter / 1000))
        say(`  ${title}, ${percent} %: ${sum("restarts")} restarts, ${sum("off")} ms without the service`)
        say(`    the owner's status names the node after (s): ${named.join(", ")}`)
        say(
          `    unnamed again for ${sum("unnamedAgain") / 1000} s; ${sum("wrongAlerts")} alerts blame another node`,
        )
      }
  },
}
