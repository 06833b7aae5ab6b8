/** Whom a fault hits. */
import { setTimeout as sleep } from "node:timers/promises"
import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { now } from "../../support/cluster/waiting.ts"
import { pick } from "../chance.ts"
import type { Scene } from "../scene.ts"
import type { Action, Step } from "../step.ts"

/** A node whose machine is on. Two times out of three it is one that serves clients. */
function pickNode({ plan, clients, cluster }: Scene, random: Random): Agent | undefined {
  const owner = clients.owner(pick(random, plan.services).name)
  const wantsOwner = draw(random) < 2 / 3
  const on = cluster.agents.filter(({ name, machine }) => machine.isOn && name !== plan.spared)
  if (on.length === 0) return undefined
  const any = pick(random, on)
  return on.find(({ name }) => wantsOwner && name === owner) ?? any
}

/** A step that acts on one node. */
export function atNode(
  name: string,
  weight: number,
  act: (agent: Agent, scene: Scene, random: Random) => Action | undefined,
): Step {
  return {
    name,
    weight,
    choose(scene, random) {
      const agent = pickNode(scene, random)
      return agent && act(agent, scene, random)
    },
  }
}

/** The node that serves the clients of a service, if its agent runs. */
export function ownerOf({ clients, cluster }: Scene, service: string): Agent | undefined {
  const owner = clients.owner(service)
  return cluster.agents.find(({ name, isRunning }) => name === owner && isRunning)
}

/** Waits at most `limit` ms for the effect of a fault, which other faults may prevent. */
export async function linger(limit: number, hasHappened: () => boolean): Promise<void> {
  const end = now() + limit
  while (now() < end && !hasHappened()) await sleep(100)
}
