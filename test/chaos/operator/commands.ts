/** What operators do every day, at whichever node they are logged in to, and the mistakes that they make. */

import type { Random } from "../../../node-agent/core/step/random.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { between, pick } from "../chance.ts"
import { atNode } from "../faults/target.ts"
import { hasSites } from "../plan.ts"
import type { Scene } from "../scene.ts"
import { sharedTicket } from "../services/service.ts"
import type { Action, Step } from "../step.ts"
import { atTerminal, typed } from "./manner.ts"

/** Time in ms that systemd gives an agent to stop. */
const stopTimeout = 60_000

export const commands: readonly Step[] = [
  atTerminal("move", 2, (agent, scene, random) => {
    const service = pick(random, scene.plan.services).name
    const target = pick(random, scene.cluster.agents).name
    const words = ["service", "move", service, target, "--yes", ...pick(random, [[], ["--once"]])]
    return typed(scene, random, { agent, words })
  }),
  atTerminal("standby", 2, (agent, scene, random) => {
    const { name, node } = pick(random, scene.cluster.agents)
    const site = scene.cluster.agentsOf(node.site)
    return {
      ...typed(scene, random, { agent, words: ["node", "standby", name] }),
      async undo() {
        await scene.operator.followAdvice(site)
        // The status gives no advice while enough other nodes are left.
        await scene.operator.insist(agent, ["node", "online", name])
      },
    }
  }),
  atTerminal("maintenance", 1, (agent, scene, random) => {
    const scope = pick(random, [[], [pick(random, scene.plan.services).name]])
    return {
      ...typed(scene, random, { agent, words: ["maintenance", "on", ...scope] }),
      undo: () => scene.operator.followAdvice(scene.cluster.agents),
    }
  }),
  atTerminal("stop", 1, (agent, scene, random) => {
    const { name } = pick(random, scene.plan.services)
    return stopOf(scene, random, { agent, service: name, down: name })
  }),
  {
    ...atTerminal("ticket-move", 3, (agent, scene, random) => {
      const { ticket = sharedTicket } = pick(random, scene.plan.services)
      const words = ["ticket", "move", ticket.name, pick(random, scene.plan.sites).name]
      return typed(scene, random, { agent, words })
    }),
    fits: hasSites,
  },
  atTerminal("rehearse", 1, (agent, scene, random) => {
    const words = ["rehearse", pick(random, scene.plan.services).name, "--yes", "--hold", "1"]
    return typed(scene, random, { agent, words, lines: 6 })
  }),
  atNode("restart", 2, (agent) => ({
    text: `the agent of ${agent.name} is restarted`,
    isCommand: true,
    async run() {
      await agent.stop(stopTimeout)
      agent.start()
    },
  })),
  {
    name: "restart-all",
    weight: 1,
    choose: ({ cluster }) => ({
      text: "all agents are restarted",
      isCommand: true,
      async run() {
        const agents = cluster.agents.filter(({ isRunning }) => isRunning)
        await Promise.all(agents.map((agent) => agent.stop(stopTimeout)))
        for (const agent of agents) if (agent.machine.isOn) agent.start()
      },
    }),
  },
  atTerminal("mistake", 2, (agent, scene, random) => {
    const service = pick(random, scene.plan.services).name
    const alive = scene.clients.owner(service) ?? agent.name
    const words = pick(random, [
      ["service", "move", service, `a${between(random, 4, 9)}`],
      ["service", "move", `${service}s`, agent.name],
      ["service", "start", service],
      ["service", "cleanup", service],
      ["node", "online", alive],
      ["ticket", "move", "main", "c"],
      ["config", "resume"],
      ["config", "apply", scene.cluster.layout.alertsFile, "--yes"],
    ])
    return typed(scene, random, { agent, words })
  }),
  atTerminal("wrong-address", 1, (agent, scene, random) => {
    const { address } = pick(random, scene.cluster.agentsOf(agent.node.site)).machine
    return typed(scene, random, { agent, words: ["service", "add", "ip", `${address}/24`, "typo"], lines: 3 })
  }),
]

/** `down` is the service whose clients get no answer until the repair. */
export function stopOf(
  scene: Scene,
  random: Random,
  { agent, service, down }: { readonly agent: Agent; readonly service: string; readonly down: string },
): Action {
  const command = typed(scene, random, { agent, words: ["service", "stop", service] })
  return {
    ...command,
    run() {
      scene.operator.holdDown(down)
      return command.run()
    },
    async undo() {
      await scene.operator.persevere(`${service} cannot be started`, async () => {
        const { status, output } = await scene.operator.type(agent, ["service", "start", service])
        // A change that has removed the service has also ended the stop.
        return status === 0 || output.includes("unknown-service") ? [] : [output]
      })
      scene.operator.release(down)
    },
  }
}
