/** What nodes leave at the witness, amid forgeries, rotations and upgrades. Each schedule throws if a rule breaks. */
import { usesClearMemos } from "../../../node-agent/core/quorum/sealing.ts"
import { unsealed } from "../../../node-agent/status/preview/stand-in-cipher.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { protocolVersions } from "../../../protocol/version.ts"
import type { Reply } from "../../../protocol/witness/summaries.ts"
import { calmRing } from "../../support/calm.ts"
import { apply, calmCluster, changeableWorld } from "../../support/configurations.ts"
import { configOf } from "../../support/layouts.ts"
import { rotate, settledOn } from "../configuration/rotations.ts"
import { documentOf } from "../faults/documents.ts"
import { everywhere, replicated } from "../replicas/chaos.ts"
import { World } from "../world/world.ts"

const ledger = serviceName("ledger")
const previousRelease = { min: 2, max: 4 }

function must(holds: boolean, what: string): void {
  if (!holds) throw new Error(`expected that ${what}`)
}

const until = (world: World, what: string, holds: () => boolean) => must(world.runUntil(holds, 90_000), what)
const runsAt = (world: World, id: number) =>
  until(world, `node ${id} runs the service`, () => world.active(ledger)[0] === id)
const saw = (world: World, event: string) => world.log.some((line) => line.event === event)
/** The order itself also comes from the record. Only the memo has the command that gave it. */
const hasCommand = (world: World, id: number) => world.core(id).ordered.commands.length > 0

const memoOf = (world: World) =>
  Object.values(world.witness.state.leases).find(({ memo }) => memo.text)?.memo.text ?? ""

function pair(versions = protocolVersions): World {
  const world = changeableWorld(calmCluster(2, 1), 1)
  for (const host of world.hosts.values()) host.versions = versions
  world.start()
  runsAt(world, 1)
  world.run(3_000)
  return world
}

/** Node 1 runs alone, and so writes a memo. */
function alone(world = pair()): World {
  world.kill(2)
  world.run(15_000)
  must(memoOf(world) !== "", "there is a memo")
  return world
}

function rejoin(world: World, id: number): void {
  world.start(id)
  until(world, "the pair is whole", () => world.core(id).view?.members.length === 2)
  world.run(3_000)
}

function stopService(world: World, at: number): void {
  world.command(at, { kind: "service-stop", service: ledger })
  world.run(3_000)
}

function rotated(world: World): void {
  rotate(world)
  until(world, "the key is replaced", () => settledOn(world, 2))
  world.run(1_000)
}

function rotatedWithoutSecond(): World {
  const world = alone()
  stopService(world, 1)
  rotate(world)
  world.run(1_000)
  world.command(1, { kind: "key-leave-out", node: nodeId(2) })
  until(world, "the old key is dropped", () => world.host(1).ringKeys.kind === "settled")
  return world
}

function alterReplies(world: World, altered: (reply: Reply) => Reply): void {
  const receive = world.witness.receive.bind(world.witness)
  world.witness.receive = (summary, answer) => receive(summary, (reply) => answer(altered(reply)))
}

function upgraded(): World {
  const world = pair(previousRelease)
  for (const id of [1, 2]) {
    world.kill(id)
    runsAt(world, 3 - id)
    must(memoOf(world).startsWith("{"), "an older agent can read the memo")
    world.host(id).versions = protocolVersions
    rejoin(world, id)
  }
  must(!usesClearMemos(world.core(1)) && !usesClearMemos(world.core(2)), "both nodes have switched")
  return world
}

export const schedules = {
  "[LC28] a clear document is refused"() {
    const world = pair()
    const forged = calmCluster(2, 2)
    const { checksum } = changeableWorld(forged, 1).host(1).config
    const configuration = { version: 2, checksum, document: documentOf(forged) }
    alterReplies(world, (reply) => ({ ...reply, configuration }))
    world.run(35_000)
    must(world.core(1).config.version === 1, "the version stays")
    must(saw(world, "witness-document-refused"), "the node reports it")
    return world
  },
  "[LC28] [KR10] a node that missed two changes gets them from the witness during a rotation"() {
    const world = alone()
    rotate(world)
    for (const version of [2, 3]) {
      must(apply(world, 1, calmCluster(2, version)).startsWith("done"), "the change is applied")
      world.run(15_000)
    }
    world.kill(1)
    world.start(2)
    runsAt(world, 2)
    must(world.core(2).config.version === 3, "it has the newest version")
    return world
  },
  "[KR10] the document is sealed again after a rotation"() {
    const world = pair()
    let label: string | undefined
    alterReplies(world, (reply) => {
      label = reply.configuration?.label
      return reply
    })
    apply(world, 1, calmCluster(2, 2))
    rotated(world)
    must(label?.startsWith("2-") === true, "the envelope has the new key")
    return world
  },
  "[VL9] [N5] a clear memo is no command after the upgrade"() {
    const world = upgraded()
    const { state, orders: _, ...rest } = JSON.parse(unsealed(memoOf(world)))
    const services = [{ ...state.services[0], wanted: "stopped" }]
    const changed = { ...state.changed, voice: 99 }
    const memo = { version: 99, text: JSON.stringify({ ...rest, state: { ...state, services, changed } }) }
    const leases = Object.entries(world.witness.state.leases).map(([name, each]) => [name, { ...each, memo }])
    world.witness.state = { ...world.witness.state, leases: Object.fromEntries(leases) }
    world.kill(1)
    runsAt(world, 2)
    must(memoOf(world).startsWith("qb1."), "the next memo is sealed")
    return world
  },
  "[N5] an older agent brings clear memos back"() {
    const world = upgraded()
    world.kill(2)
    world.host(2).versions = previousRelease
    rejoin(world, 2)
    must(memoOf(alone(world)).startsWith("{"), "the memo is clear")
    return world
  },
  "[N5] a node that has switched reads the memo of one that has not"() {
    const world = pair()
    for (const id of [1, 2]) world.kill(id)
    const host = world.host(1)
    host.disk = host.disk && { ...host.disk, sealing: undefined }
    world.start(1)
    world.run(20_000)
    stopService(world, 1)
    must(memoOf(world).startsWith("{"), "the memo is clear")
    world.kill(1)
    world.start(2)
    until(world, "the command is known", () => hasCommand(world, 2))
    return world
  },
  "[VL10] a memo under a dropped key costs no failover"() {
    const world = alone()
    rejoin(world, 2)
    rotated(world)
    for (const id of [1, 2]) world.kill(id)
    world.start(2)
    runsAt(world, 2)
    return world
  },
  "[VL10] nor does it at a node that has lost its record since"() {
    const world = alone()
    rejoin(world, 2)
    rotated(world)
    world.kill(2)
    world.loseDisk(2)
    rejoin(world, 2)
    until(world, "the record is complete", () => world.core(2).view?.recordLost.length === 0)
    world.run(1_000)
    world.kill(1)
    runsAt(world, 2)
    return world
  },
  "[KR10] a lone node seals its memo again before it drops the key"() {
    const world = rotatedWithoutSecond()
    world.kill(1)
    world.start(1)
    until(world, "the command is known", () => hasCommand(world, 1))
    return world
  },
  "[VL9] a node without the key does not act, and leaves the lease to one that has it"() {
    const world = lockedOut()
    world.start(1)
    until(world, "the command is known", () => hasCommand(world, 1))
    return world
  },
  "[VL9] an operator can discard the memo"() {
    const world = lockedOut()
    world.command(2, { kind: "witness-accept" })
    runsAt(world, 2)
    // The oracle would rightly report the lost command.
    return undefined
  },
  "[N5] two sites switch after the last agent, and their database still fails over"() {
    const world = new World(everywhere(replicated(configOf("2x2", { timings: calmRing }))), { seed: 1 })
    for (const host of world.hosts.values()) host.versions = previousRelease
    world.start()
    runsAt(world, 1)
    for (const id of [1, 2, 3, 4]) {
      world.run(15_000)
      must(usesClearMemos(world.core(1)), "an older agent at any site keeps memos clear")
      world.kill(id)
      world.host(id).versions = protocolVersions
      rejoin(world, id)
    }
    world.run(20_000)
    must(![1, 2, 3, 4].some((id) => usesClearMemos(world.core(id))), "all nodes have switched")
    const lost = (world.active(ledger)[0] ?? 0) <= 2 ? [1, 2] : [3, 4]
    world.powerOff(...lost)
    until(world, "the other site takes over", () => world.active(ledger).some((id) => !lost.includes(id)))
    return world
  },
  "[KR10] a database fails over to the other site right after a rotation"() {
    const world = new World(everywhere(replicated(configOf("2x1", { timings: calmRing }))), { seed: 1 })
    world.start()
    runsAt(world, 1)
    world.run(10_000)
    const before = memoOf(world)
    must(before.startsWith("qb1."), "the ticket's memo is sealed")
    rotate(world)
    until(world, "an old key is dropped", () => world.log.some(({ fields }) => fields.step === "settled"))
    must(memoOf(world) !== before, "the memo is sealed again")
    world.powerOff(1)
    runsAt(world, 2)
    return world
  },
} satisfies Record<string, () => World | undefined>

/** Node 2 was left out of a rotation, and node 1 is lost. */
function lockedOut(): World {
  const world = rotatedWithoutSecond()
  world.kill(1)
  // The world would copy the new key to a node that starts.
  world.ringKeys.prepare = () => undefined
  world.start(2)
  world.run(30_000)
  must(world.active(ledger).length === 0, "the stopped service stays stopped")
  must(saw(world, "witness-memo-refused"), "the node reports it")
  return world
}
