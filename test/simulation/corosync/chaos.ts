/** Random faults for a Corosync cluster, from one seed. Then they stop, and a live partition must get the vote. */
import { type ClusterOptions, CorosyncWorld, type Machine } from "./world.ts"

export interface Outcome {
  readonly violations: readonly string[]
  /** Why no partition has the vote after the faults. */
  readonly stuck: string | undefined
  readonly log: readonly string[]
}

/**
 * The old holder's lease, the longest time between two polls of it, and the answer. A service may have to connect
 * first.
 */
const recoveredWithin = 45_000 * 1.002 + 15_000 + 10_000

export function runCorosyncChaos(options: ClusterOptions, duration = 600_000): Outcome {
  const world = new CorosyncWorld(options)
  world.run(10_000)
  const end = world.now + duration
  while (world.now < end && world.violations.length === 0) {
    strike(world, options.reusesIds ? [...faults, reuseId, restartReplaced] : faults)
    world.run(100 + 25_000 * world.chance() ** 3)
  }
  if (world.violations.length > 0) return { violations: world.violations, stuck: undefined, log: world.log }
  repair(world)
  // Which nodes reach each other stays as it is.
  world.run(acceptedWithin + recoveredWithin)
  const stuck = findStuck(world)
  const before = world.holders().map(({ id }) => id)
  world.run(60_000)
  const after = world.holders().map(({ id }) => id)
  const moved = before.join() === after.join() ? undefined : `the vote moved from ${before} to ${after}`
  return { violations: world.violations, stuck: stuck ?? moved, log: world.log }
}

/**
 * The witness does not hear the holders any more. One's service then stands still just before its lease would end. The
 * other half wants the vote.
 */
export function runFrozenHolder(options: ClusterOptions): Outcome {
  const world = new CorosyncWorld(options)
  world.run(10_000)
  world.divide(options.nodes === 4 ? [0, 0, 1, 1] : [0, 1])
  world.run(30_000 + 10_000 * world.chance())
  const [holder] = world.holders()
  if (holder === undefined) return { violations: [], stuck: "no partition has the vote", log: world.log }
  for (const each of world.holders()) each.reachesWitness = false
  const lasts = 45_000 * world.chance()
  world.run(lasts)
  world.freezeService(holder)
  world.run(120_000 - lasts)
  return { violations: world.violations, stuck: undefined, log: world.log }
}

/** The witness is restored from a backup without the lease, whose holder it then does not hear any more. */
export function runRestoredWitness(options: ClusterOptions): Outcome {
  const world = new CorosyncWorld(options)
  world.run(10_000)
  const { state } = world.witness
  world.divide([0, 1])
  world.run(10_000 + 10_000 * world.chance())
  for (const each of world.holders()) each.reachesWitness = false
  world.witness.rollBack(state)
  // The other node has seen the lease, so it can detect the loss without an operator.
  world.witness.accept()
  world.run(90_000)
  return { violations: world.violations, stuck: findStuck(world), log: world.log }
}

/**
 * Three nodes are apart. Node 2 sees a lease of node 1, and loses the witness. The witness is restored from an older backup,
 * and gives node 3 a lease with the same tag. Node 2 then claims that it has waited for that tag.
 */
export function runRepeatedTag(options: ClusterOptions): Outcome {
  const world = new CorosyncWorld(options)
  const [first, second, third] = [world.machine(1), world.machine(2), world.machine(3)]
  world.run(10_000)
  const { state } = world.witness
  second.reachesWitness = false
  third.reachesWitness = false
  world.divide([0, 1, 2])
  world.run(5_000)
  world.powerOff(first)
  second.reachesWitness = true
  world.run(15_000)
  second.reachesWitness = false
  world.run(45_000)
  world.witness.rollBack(state)
  world.witness.accept()
  third.reachesWitness = true
  world.run(20_000 * world.chance())
  second.reachesWitness = true
  world.run(60_000)
  return { violations: world.violations, stuck: undefined, log: world.log }
}

/** From the time at which a backup of the witness is chosen until the operator knows. */
const acceptedWithin = 70_000

type Fault = (world: CorosyncWorld, machine: Machine) => void

const faults: readonly Fault[] = [
  (world) => world.divide(world.machines.map(() => Math.floor(2 * world.chance()))),
  (world) => world.divide(world.machines.map(() => Math.floor(2 * world.chance()))),
  (world) => world.divide([]),
  (world, machine) => (machine.isOn ? world.powerOff(machine) : world.powerOn(machine)),
  (world, machine) => world.powerOn(machine),
  (world, machine) => (machine.pausedAt !== undefined ? world.resume(machine) : world.pause(machine)),
  (world, machine) => {
    if (machine.service === undefined) world.startService(machine)
    else world.killService(machine)
  },
  (world, machine) => (machine.isFrozen ? world.thawService(machine) : world.freezeService(machine)),
  (_, machine) => {
    machine.reachesWitness = !machine.reachesWitness
  },
  (_, machine) => {
    machine.reachesWitness = true
  },
  (world, machine) => {
    machine.heuristics = world.chance() < 0.5 ? "pass" : "fail"
  },
  (world) => {
    world.witness.up = !world.witness.up || world.chance() < 0.5
  },
  (world) => world.witness.restart(),
  (world) => {
    // A backup is restored. Until an operator knows, the simulated witness drops what no node could detect.
    if (world.isSetBack) return
    const { state } = world.witness
    world.isSetBack = true
    world.after(20_000 * world.chance(), () => {
      world.witness.rollBack(state)
      world.after(50_000, () => {
        world.witness.accept()
        world.isSetBack = false
      })
    })
  },
  (world) => {
    const { witness } = world
    witness.twin = witness.twin === undefined ? { state: witness.state, share: 0.5 } : undefined
  },
  (world) => {
    const share = (): number => (world.chance() < 0.5 ? 0 : 0.3 * world.chance())
    world.faults = { lost: share(), replyLost: share(), doubled: share(), late: share() }
  },
]

/** As the manual demands, the old machine stays off until its successor has joined and posted. */
function reuseId(world: CorosyncWorld, machine: Machine): void {
  world.replace(machine)
  repair(world)
  world.divide([])
  world.run(30_000)
  restartReplaced(world)
}

function restartReplaced(world: CorosyncWorld): void {
  for (const machine of world.replaced) {
    world.powerOff(machine)
    machine.reachesWitness = true
    world.powerOn(machine)
  }
}

function strike(world: CorosyncWorld, faults: readonly Fault[]): void {
  const fault = faults[Math.floor(faults.length * world.chance())]
  const machine = world.machines[Math.floor(world.machines.length * world.chance())]
  if (machine !== undefined) fault?.(world, machine)
}

function repair(world: CorosyncWorld): void {
  world.faults = { lost: 0, replyLost: 0, doubled: 0, late: 0 }
  world.witness.up = true
  world.witness.twin = undefined
  for (const machine of world.machines) {
    machine.reachesWitness = true
    if (!machine.isOn) world.powerOn(machine)
    if (machine.pausedAt !== undefined) world.resume(machine)
    world.thawService(machine)
    world.startService(machine)
  }
}

/** Every node has an answer, and a partition that can have the vote has it at all of its nodes. */
function findStuck(world: CorosyncWorld): string | undefined {
  const waiting = world.machines.filter(({ vote }) => vote === "waiting").map(({ id }) => id)
  if (waiting.length > 0) return `nodes ${waiting} have no answer`
  const quorate = world.machines.filter((machine) => world.isQuorate(machine))
  const [first] = quorate
  if (first === undefined) return world.mayBeQuorate() ? "no partition is quorate" : undefined
  const missing = first.members.filter((id) => !quorate.some((each) => each.id === id))
  return missing.length === 0 ? undefined : `nodes ${missing} are not quorate with their partition`
}
