/** Stops that do not end the writer, and commands that take its disk away (SPEC S34, S35, S38). */
import { rmSync, statSync, writeFileSync } from "node:fs"
import type { Random } from "../../../node-agent/core/step/random.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { pick } from "../chance.ts"
import { stopOf } from "../operator/commands.ts"
import { atTerminal, typed } from "../operator/manner.ts"
import type { Plan } from "../plan.ts"
import type { Scene } from "../scene.ts"
import { dependent, disk, volume } from "../services/disks.ts"
import type { Action, Step } from "../step.ts"
import { linger, ownerOf } from "./target.ts"

/** The cases of `services/writer.sh`. */
const faults = ["fails-once", "fails", "lies", "hangs"]

/** Time in ms for two failed stops and the fencing, or for a false `healthy` to be found. */
const escalatesWithin = 30_000

const writersIn = ({ services }: Plan) => services.filter((each) => each === disk || each === dependent)

export const stopFaults: readonly Step[] = [
  ...faults.map(
    (fault): Step => ({
      name: `stop-${fault}`,
      weight: 2,
      fits: (plan) => writersIn(plan).length > 0,
      choose: (scene, random) => brokenStop(scene, random, fault),
    }),
  ),
  ...[
    atTerminal("stop-disk", 2, (agent, scene, random) =>
      stopOf(scene, random, { agent, service: volume, down: dependent.name }),
    ),
    atTerminal("move-disk", 2, (agent, scene, random) => {
      const others = scene.cluster.agentsOf("a").filter((each) => each !== ownerOf(scene, dependent.name))
      if (others.length === 0) return undefined
      const words = ["service", "move", volume, pick(random, others).name, "--once"]
      return typed(scene, random, { agent, words })
    }),
  ].map((step): Step => ({ ...step, fits: ({ services }) => services.includes(dependent) })),
]

function brokenStop(scene: Scene, random: Random, fault: string): Action | undefined {
  const { name } = pick(random, writersIn(scene.plan))
  const owner = ownerOf(scene, name)
  if (owner === undefined) return undefined
  const { machine } = owner
  const service = name === dependent.name ? volume : name
  const others = scene.cluster.agentsOf(owner.node.site).filter((each) => each !== owner)
  const words = others.length > 0 && ["service", "move", service, pick(random, others).name, "--once"]
  const cause: Action = words
    ? { text: `quorumbeat ${words.join(" ")}`, run: () => scene.operator.type(owner, words) }
    : stopOf(scene, random, { agent: owner, service, down: name })
  const waits = pick(random, [true, true, false])
  const file = `/run/${name}.fault`
  return {
    text: `the stop of ${name} on ${owner.name} ${fault.replace("-", " ")}, and ${cause.text}`,
    isHidden: true,
    async run() {
      writeFileSync(machine.path(file), fault)
      await cause.run()
      if (waits) await linger(escalatesWithin, () => scene.clients.owner(name) !== owner.name)
    },
    async undo() {
      if (machine.isOn) rmSync(machine.path(file), { force: true })
      await cause.undo?.()
    },
  }
}

/** Time in ms since the first stop that left the writer running. `undefined` once a stop has worked. */
export function unstoppedFor(machine: Machine, service: string): number | undefined {
  try {
    return Date.now() - statSync(machine.path(`/run/${service}.unstopped`)).mtimeMs
  } catch {
    // There was no such stop, or the machine is off.
    return undefined
  }
}
