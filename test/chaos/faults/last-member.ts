/** The last member of an imported group crashes and cannot start again, on its node or on all (SPEC MR). */
import { mkdirSync, rmSync } from "node:fs"
import type { Agent } from "../../support/cluster/agent.ts"
import { lastMemberDirectory, pacemaker } from "../services/imported.ts"
import type { Step } from "../step.ts"
import { linger, ownerOf } from "./target.ts"

/** Time in ms for a check, a failed start and a switchover. */
const movesWithin = 20_000

export const lastMemberFaults: readonly Step[] = [
  brokenOn("last-member", (agent, owner) => agent === owner),
  brokenOn("last-member-everywhere", () => true),
]

function brokenOn(name: string, isHit: (agent: Agent, owner: Agent) => boolean): Step {
  return {
    name,
    weight: 2,
    fits: ({ services }) => services.includes(pacemaker),
    choose(scene) {
      const owner = ownerOf(scene, pacemaker.name)
      if (owner === undefined) return undefined
      const hit = scene.cluster.agentsOf(owner.node.site).filter((agent) => isHit(agent, owner))
      const directories = () =>
        hit.flatMap(({ machine }) => (machine.isOn ? machine.path(lastMemberDirectory) : []))
      return {
        text: `the last member of ${pacemaker.name} cannot start on ${hit.map((agent) => agent.name).join(", ")}`,
        isHidden: true,
        async run() {
          for (const directory of directories()) rmSync(directory, { recursive: true, force: true })
          await linger(movesWithin, () => (ownerOf(scene, pacemaker.name) ?? owner) !== owner)
        },
        undo() {
          for (const directory of directories()) mkdirSync(directory, { recursive: true })
        },
      }
    },
  }
}
