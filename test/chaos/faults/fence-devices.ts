/** A PDU that is slow or wrong when the owner of a shared disk has to be fenced. */
import { setTimeout as sleep } from "node:timers/promises"
import type { Random } from "../../../node-agent/core/step/random.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { now } from "../../support/cluster/waiting.ts"
import { between, pick } from "../chance.ts"
import { allowance } from "../checks/allowance.ts"
import { until } from "../checks/recovery.ts"
import { readingOf } from "../displays/displays.ts"
import { hasPdu, monitorInterval } from "../fencing/pdu.ts"
import type { Scene } from "../scene.ts"
import type { Action, Step } from "../step.ts"
import { linger, ownerOf } from "./target.ts"

/** Time in ms. Other faults may leave no node that could fence. */
const askedWithin = 20_000

export const fenceFaults: readonly Step[] = [
  atOutlet("fence-slow", ({ name, machine }, scene, random) => {
    const delay = between(random, 8_000, 20_000)
    return {
      text: `the outlet of ${name} takes ${delay} ms, and its cable is pulled until the PDU is called`,
      async run() {
        scene.pdu.faults.set(name, { kind: "slow", delay })
        await scene.cluster.cutOff(name)
        await called(scene, name)
        scene.cluster.connect(name)
        await linger(delay + allowance, () => !machine.isOn)
      },
    }
  }),
  atOutlet("fence-deaf", (agent, scene) => ({
    text: `the outlet of ${agent.name} ignores commands, and its agent is killed`,
    async run() {
      scene.pdu.faults.set(agent.name, { kind: "deaf" })
      await agent.kill()
      await called(scene, agent.name)
    },
  })),
  atOutlet("fence-wrong-plug", ({ name, node }, { pdu, displays }) => ({
    text: `the outlet of ${name} gets another name`,
    async run() {
      pdu.faults.set(name, { kind: "unknown" })
      // At first the status may still be degraded by an earlier round.
      await sleep(monitorInterval)
      const problem = `a display says healthy while ${name} cannot be fenced`
      await until(problem, monitorInterval + allowance, async () =>
        (await displays.statuses())
          .filter(({ status }) => status.node.site === node.site)
          .map(readingOf)
          .flatMap(({ isHealthy, display, words }) => (isHealthy ? `${display} said: ${words}` : [])),
      )
    },
  })),
]

function atOutlet(name: string, act: (owner: Agent, scene: Scene, random: Random) => Action): Step {
  return {
    name,
    weight: 2,
    fits: (plan) => hasPdu(plan) && plan.layout !== "2x1",
    choose(scene, random) {
      const fenced = scene.plan.services.filter(({ sharedDisk }) => sharedDisk)
      const owner = ownerOf(scene, pick(random, fenced).name)
      if (owner === undefined) return undefined
      return { ...act(owner, scene, random), isHidden: true, undo: () => scene.pdu.faults.delete(owner.name) }
    },
  }
}

function called({ pdu }: Scene, outlet: string): Promise<void> {
  const from = now()
  return linger(askedWithin, () => (pdu.askedAt.get(outlet) ?? 0) > from)
}
