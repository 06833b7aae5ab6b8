// Three real cores exchange messages in virtual time. The record of one of them is kept, read and replayed.

import { beforeAll, describe, expect, it } from "vitest"
import { recordedTrace } from "../../../../node-agent/cli/blackbox/trace.ts"
import { nextDeadline, step } from "../../../../node-agent/core/node.ts"
import { createNode } from "../../../../node-agent/core/start.ts"
import type { NodeState } from "../../../../node-agent/core/state.ts"
import type { NodeEffect } from "../../../../node-agent/core/step/effects.ts"
import type { NodeEvent } from "../../../../node-agent/core/step/events.ts"
import { createCryptography } from "../../../../node-agent/host/files/cryptography.ts"
import { type FlightRecord, parseFlightRecord } from "../../../../node-agent/host/flight/record.ts"
import { FlightRecorder } from "../../../../node-agent/host/flight/recorder.ts"
import { replay } from "../../../../node-agent/host/flight/replay.ts"
import { lastTakeover } from "../../../../node-agent/host/flight/takeover.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { decodeFrame } from "../../../../protocol/frames/frames.ts"
import { instant, type NodeId, nodeId, serviceName, wallTime } from "../../../../protocol/units.ts"
import { mergeTraces } from "../../../check-trace/trace-file.ts"
import { clusterConfig } from "../../control/fixtures.ts"

const heading = { cluster: "lab", node: "a1", reason: "test", wall: 1_800_000_000_000, monotonic: 5 }
const resource = {
  kind: "command",
  name: "d",
  start: ["/bin/true"],
  stop: ["/bin/true"],
  monitor: ["/bin/true"],
}
const ledger = { name: "ledger", proof: "self-lease", self_lease_margin_ms: 50, resource: [resource] }
const lab = clusterConfig({ service: [ledger] })
/** Of two nodes, the first one has a majority alone. */
const pair = clusterConfig({
  service: [ledger],
  node: lab.nodes.slice(0, 2).map(({ id, name, publicKey }) => {
    return { id, name, site: "a", links: [`127.0.0.${id}:5405`], public_key: publicKey, votes: 3 - id }
  }),
})

interface Member {
  readonly id: NodeId
  node: NodeState
  readonly recorder: FlightRecorder | undefined
  alive: boolean
}

/** Delivers datagrams after a millisecond. Disks and services answer immediately. */
class Mesh {
  now = 1_000
  readonly members: readonly Member[]
  readonly #due: { at: number; run: () => void }[] = []
  readonly #config: ClusterConfig

  constructor(recorder: FlightRecorder, config = lab) {
    this.#config = config
    this.members = config.nodes.map(({ id }) => this.#start(id, id === nodeId(1) ? recorder : undefined))
  }

  #start(id: NodeId, recorder: FlightRecorder | undefined): Member {
    const plain = createCryptography([{ id: 1, bytes: new Uint8Array(32).fill(3) }])
    const { node, effects } = createNode(
      {
        kinds,
        config: this.#config,
        self: id,
        durable: undefined,
        cryptography: recorder?.listening(plain) ?? plain,
        ringKeys: [1],
        sessionNonce: new Uint8Array(16).fill(id),
        seed: id,
        wall: wallTime(heading.wall),
        gate: "none",
      },
      instant(this.now),
    )
    const member: Member = { id, node, recorder, alive: true }
    recorder?.begin(node)
    this.#later(0, () => this.#carryOut(member, effects))
    const found = this.#config.services.map(({ name }) => ({
      service: name,
      state: "stopped" as const,
      epoch: undefined,
      reason: undefined,
    }))
    this.#later(5, () => this.tell(id, { kind: "control-connected", found }))
    return member
  }

  tell(id: NodeId, event: NodeEvent): void {
    const member = this.members.find((each) => each.id === id)
    if (member === undefined || !member.alive) return
    const at = instant(this.now)
    const effects = step(member.node, event, at)
    this.#carryOut(member, effects)
    member.recorder?.record(member.node, event, effects, at)
  }

  #carryOut(member: Member, effects: readonly NodeEffect[]): void {
    const tell = (event: NodeEvent) => this.#later(1, () => this.tell(member.id, event))
    for (const effect of effects) {
      if (effect.kind === "send") {
        const { to, link, bytes } = effect
        this.#later(1, () => this.tell(to, { kind: "datagram-received", link, bytes }))
      } else if (effect.kind === "persist") tell({ kind: "persisted", write: effect.write })
      else if (effect.kind === "start-service") tell({ ...effect, kind: "service-started" })
      else if (effect.kind === "stop-service") tell({ ...effect, kind: "service-stopped" })
    }
  }

  #later(delay: number, run: () => void): void {
    this.#due.push({ at: this.now + delay, run })
  }

  /** The next half of a millisecond in which something happens. */
  #next(): number {
    const deadlines = this.members.flatMap(({ node, alive }) => (alive ? (nextDeadline(node) ?? []) : []))
    const next = Math.min(...this.#due.map(({ at }) => at), ...deadlines)
    return Math.max(this.now + 0.5, Math.ceil(next * 2) / 2)
  }

  kill(id: NodeId): void {
    for (const member of this.members) if (member.id === id) member.alive = false
  }

  run(duration: number): void {
    const end = this.now + duration
    while (this.now < end) {
      this.now = Math.min(end, this.#next())
      for (const each of this.#due.filter(({ at }) => at <= this.now)) {
        this.#due.splice(this.#due.indexOf(each), 1)
        each.run()
      }
      for (const { id, node, alive } of this.members) {
        if (alive && (nextDeadline(node) ?? this.now + 1) <= this.now)
          this.tell(id, { kind: "deadline-reached" })
      }
    }
  }
}

const dumped = (recorder: FlightRecorder): Buffer => Buffer.concat([...recorder.dump(heading)])

function recorded(recorder: FlightRecorder): { readonly record: FlightRecord; readonly mesh: Mesh } {
  const mesh = new Mesh(recorder)
  mesh.run(3_000)
  mesh.tell(nodeId(1), { kind: "datagram-received", link: 0, bytes: new Uint8Array(700).fill(0x51) })
  const service = serviceName("ledger")
  mesh.tell(nodeId(1), { kind: "operator-commanded", request: 1, command: { kind: "service-stop", service } })
  mesh.run(1_000)
  mesh.kill(nodeId(3))
  mesh.run(2_000)
  const parsed = parseFlightRecord(dumped(recorder))
  if (parsed.kind === "error") throw new Error(parsed.error)
  return { record: parsed.value, mesh }
}

it("[H17] a record with a disk link is replayed, also without the slots that 0.2.0 left out", () => {
  const node = lab.nodes.map(({ id, name, publicKey }) => {
    return { id, name, site: "a", links: [`127.0.0.${id}:5405`, "disk:/dev/sdx"], public_key: publicKey }
  })
  const recorder = new FlightRecorder()
  new Mesh(recorder, clusterConfig({ service: [ledger], node })).run(2_000)
  const differences = (slot: string) => {
    const parsed = parseFlightRecord(Buffer.from(String(dumped(recorder)).replaceAll(/,"slot":\d+/g, slot)))
    if (parsed.kind === "error") throw new Error(parsed.error)
    return replay(parsed.value).differences.map(({ what }) => what)
  }
  expect(differences("$&")).toEqual([])
  expect(differences("")).toEqual([])
  expect(differences(',"slot":99')).toEqual(["send.slot"])
})

it("[H17] tells how a service came to another node", () => {
  const recorder = new FlightRecorder()
  const mesh = new Mesh(recorder)
  mesh.run(3_000)
  const movedAt = mesh.now
  const move = { kind: "service-move", service: serviceName("ledger"), to: nodeId(2) } as const
  mesh.tell(nodeId(1), { kind: "operator-commanded", request: 1, command: move })
  mesh.run(2_000)
  const parsed = parseFlightRecord(dumped(recorder))
  if (parsed.kind === "error") throw new Error(parsed.error)
  const takeover = lastTakeover(parsed.value, "ledger", instant(mesh.now))
  expect(takeover).toMatchObject({ from: "a1", to: "a2", left: undefined })
  expect(takeover?.assignedAt).toBeGreaterThan(movedAt)
  expect(takeover?.ranAt).toBeGreaterThan(takeover?.assignedAt ?? 0)
  expect(lastTakeover(parsed.value, "ledger", instant(movedAt))).toMatchObject({ from: undefined, to: "a1" })
  expect(lastTakeover(parsed.value, "another", instant(mesh.now))).toBeUndefined()
})

it("[H17] tells how a service came to the only node that is left", () => {
  const recorder = new FlightRecorder()
  const mesh = new Mesh(recorder, pair)
  // Until then, a node that starts without a record has no vote.
  mesh.run(12_000)
  const move = { kind: "service-move", service: serviceName("ledger"), to: nodeId(2) } as const
  mesh.tell(nodeId(1), { kind: "operator-commanded", request: 1, command: move })
  mesh.run(2_000)
  mesh.kill(nodeId(2))
  const lostAt = mesh.now
  mesh.run(2_000)
  const parsed = parseFlightRecord(dumped(recorder))
  if (parsed.kind === "error") throw new Error(parsed.error)
  const takeover = lastTakeover(parsed.value, "ledger", instant(mesh.now))
  expect(takeover).toMatchObject({ from: "a2", to: "a1", left: { reason: "successor-silent" } })
  expect(takeover?.lastHeard).toBeLessThanOrEqual(lostAt + 1)
  expect(takeover?.left?.at).toBeGreaterThan(lostAt)
})

describe("a flight record", () => {
  let record: FlightRecord

  beforeAll(() => {
    record = recorded(new FlightRecorder()).record
  })

  it("[H17] replayed gives the same effects, from the start and through a lost member", () => {
    expect(record.heading).toEqual(heading)
    expect(record.segments).toHaveLength(1)
    const steps = record.segments[0]?.steps ?? []
    expect(steps.length).toBeGreaterThan(200)
    const logged = steps.flatMap(({ effects }) =>
      effects.flatMap((each) => (each.kind === "log" ? each.event : [])),
    )
    expect(logged).toContain("view-installed")
    expect(logged).toContain("service-running")
    expect(logged).toContain("service-stopped")
    expect(logged).toContain("node-down")
    expect(replay(record)).toEqual({ steps: steps.length, differences: [] })
  })

  it("is a trace too, which can be checked with those of other nodes", () => {
    const { nodes, rights, exercises, agreements } = mergeTraces([[...recordedTrace(record)].join("\n")])
    expect(nodes).toEqual([1])
    expect(rights.map(({ service }) => service)).toContain("ledger")
    expect(exercises.some(({ voice }) => voice !== undefined)).toBe(true)
    expect(agreements.length).toBeGreaterThan(0)
  })

  it("[H17] holds the frames in the clear and no key", () => {
    const frames = (record.segments[0]?.steps ?? []).flatMap(({ sealed }) =>
      sealed.flatMap((body) => {
        const frame = decodeFrame(body)
        return frame.kind === "ok" ? frame.value.kind : []
      }),
    )
    expect(frames).toContain("token")
    const state = record.segments[0]?.state()
    expect("cryptography" in (state?.sessions ?? {})).toBe(false)
    for (const peer of state?.sessions.peers.values() ?? []) expect(peer.helloKeys.size).toBe(0)
  })

  it("shows where a program differs from the recorded one", () => {
    const [segment] = record.segments
    if (segment === undefined) throw new Error("nothing recorded")
    const token = segment.steps.findIndex(({ event, sealed }) => {
      const frames = sealed.map(decodeFrame).filter(({ kind }) => kind === "ok")
      return event.kind === "datagram-received" && frames.length > 1
    })
    expect(token).toBeGreaterThan(0)
    const without = segment.steps.filter((_, index) => index !== token)
    const { differences } = replay({ ...record, segments: [{ ...segment, steps: without }] })
    expect(differences).not.toEqual([])
  })

  it("keeps the newest steps in bounded memory, and each part can be replayed", () => {
    const bytes = 24 << 10
    const recorder = new FlightRecorder(bytes)
    const small = recorded(recorder)
    expect(dumped(recorder).length).toBeLessThan(6 * bytes)
    expect(small.record.segments).toHaveLength(2)
    const last = small.record.segments[1]?.steps.at(-1)?.at ?? 0
    expect(small.mesh.now - last).toBeLessThan(300)
    expect(replay(small.record).differences).toEqual([])
  })

  it("that is damaged is an error, never an exception", () => {
    const recorder = new FlightRecorder(64 << 10)
    recorded(recorder)
    const whole = dumped(recorder)
    expect(parseFlightRecord(Buffer.from("something else"))).toEqual({
      kind: "error",
      error: "not a flight record",
    })
    for (let length = 0; length < whole.length - 1; length += 997) {
      const cut = parseFlightRecord(whole.subarray(0, length))
      if (cut.kind === "ok") expect(cut.value.segments.length).toBeLessThan(2)
    }
  })
})
