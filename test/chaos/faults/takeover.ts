/** A second fault between the preparation of a takeover and its start (SPEC S32, S33). */
import { setTimeout as sleep } from "node:timers/promises"
import type { Random } from "../../../node-agent/core/step/random.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { signalAll } from "../../support/cluster/child.ts"
import { lease as labLease } from "../../support/cluster/lab.ts"
import { between, pick } from "../chance.ts"
import type { Plan } from "../plan.ts"
import type { Scene } from "../scene.ts"
import type { Step } from "../step.ts"

/** Processes are looked up beforehand, because the moment is short. */
interface Blow {
  readonly text: string
  readonly run: () => unknown
}

export const takeoverFaults: readonly Step[] = [
  {
    name: "during-failover",
    weight: 3,
    fits,
    choose(scene, random) {
      const cast = castOf(scene, random)
      // The first choice among the others.
      const [successor] = cast?.others ?? []
      if (cast === undefined || successor === undefined) return undefined
      const { fault, back } = pick(random, faultsOf(cast.owner))
      const second = pick(random, [back, back, ...blowsAt(successor)])
      // The successor prepares when the loss is detected, and starts when the lease has run out.
      const lease = leaseOf(scene.plan)
      const delay = between(random, Math.round(lease / 2), lease)
      return inSequence(fault, delay, second)
    },
  },
  {
    name: "during-move",
    weight: 3,
    fits,
    choose(scene, random) {
      const cast = castOf(scene, random)
      if (cast === undefined) return undefined
      const { service, owner, others } = cast
      const target = pick(random, others)
      const order = { service: serviceName(service), to: nodeId(target.node.id), once: true }
      const move = {
        text: `${service} is moved from ${owner.name} to ${target.name}`,
        // The second fault may take the answer with it.
        run: () => void owner.command({ kind: "service-move", ...order }).catch(() => undefined),
      }
      const second = pick(random, blowsAt(pick(random, [target, target, owner])))
      return inSequence(move, between(random, 2, 15), second)
    },
  },
]

function leaseOf({ profile = "industrial" }: Plan): number {
  return profile === "industrial" ? labLease : profiles[profile].lease
}

function fits({ layout, services }: Plan): boolean {
  return layout !== "2x1" && services.some(({ hasAddresses }) => hasAddresses)
}

/** A service with virtual IPs, its owner, and the other running agents of that site. */
function castOf({ plan, clients, cluster }: Scene, random: Random) {
  const { name: service } = pick(
    random,
    plan.services.filter(({ hasAddresses }) => hasAddresses),
  )
  const name = clients.owner(service)
  const owner = name === undefined ? undefined : cluster.agent(name)
  if (owner?.isRunning !== true) return undefined
  const others = cluster.agentsOf(owner.node.site).filter((each) => each !== owner && each.isRunning)
  return others.length === 0 ? undefined : { service, owner, others }
}

function inSequence(first: Blow, delay: number, second: Blow) {
  return {
    text: `${first.text}, and ${delay} ms later ${second.text}`,
    async run() {
      await first.run()
      await sleep(delay)
      await second.run()
    },
  }
}

/** Faults of the owner that can end at once. */
function faultsOf({ name, machine, pid }: Agent): readonly { readonly fault: Blow; readonly back: Blow }[] {
  const signal = (text: string, signal: NodeJS.Signals) => ({ text, run: () => signalAll([pid], signal) })
  return [
    {
      fault: signal(`the real-time process of ${name} gets SIGSTOP`, "SIGSTOP"),
      back: signal("it continues", "SIGCONT"),
    },
    {
      fault: { text: `the cable of ${name} is pulled`, run: () => machine.unplug() },
      back: { text: "it is plugged in again", run: () => machine.plug() },
    },
  ]
}

function blowsAt({ name, machine, pid, controlPid }: Agent): readonly Blow[] {
  const control = controlPid === undefined ? [] : [controlPid]
  const parts = { agent: [pid, ...control], "real-time process": [pid], "control process": control }
  const signals = Object.entries(parts).flatMap(([part, pids]) =>
    (["SIGKILL", "SIGSTOP"] as const).map((signal) => ({
      text: `the ${part} of ${name} gets ${signal}`,
      run: () => signalAll(pids, signal),
    })),
  )
  return [...signals, { text: `the cable of ${name} is pulled`, run: () => machine.unplug() }]
}
