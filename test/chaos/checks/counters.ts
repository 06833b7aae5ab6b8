/** No stored counter of an aged cluster falls, as it would if it wrapped. Prints how far each one has got. */
import type { NodeLayout } from "../../support/cluster/layout.ts"
import { now } from "../../support/cluster/waiting.ts"
import { powers, recordOf } from "../age.ts"
import { type CheckOf, Finding } from "../check.ts"

type Counter = keyof typeof powers

const names = Object.keys(powers) as readonly Counter[]

export const counters: CheckOf = (scene) => {
  if (scene.plan.isAged !== true) return {}
  const { nodes } = scene.cluster.layout
  const last = new Map<string, number>()
  const look = (): void => {
    for (const node of nodes)
      for (const name of names) {
        const what = `${name} of ${node.name}`
        const value = countersOf(node)[name]
        const least = last.get(what) ?? 2 ** (powers[name] - 1)
        if (value < least) throw new Finding(`${what} has fallen below ${least}, to ${value}`)
        last.set(what, value)
      }
  }
  return {
    begin: look,
    repaired: look,
    end() {
      const reached = names.map((name) => {
        const beyond = Math.max(...nodes.map((node) => countersOf(node)[name])) - 2 ** powers[name]
        return `${name} 2^${powers[name]} ${beyond < 0 ? "-" : "+"} ${Math.abs(beyond)}`
      })
      scene.say(`  highest counters: ${reached.join(", ")}`)
    },
  }
}

function countersOf(node: NodeLayout): Readonly<Record<Counter, number>> {
  const { incarnation, ringSequence, voiceEpoch, tickets } = recordOf(node)
  const ticketEpoch = Math.max(...tickets.map(({ epoch }) => epoch))
  return { uptime: Math.round(now()), incarnation, ringSequence, quorumEpoch: voiceEpoch, ticketEpoch }
}
