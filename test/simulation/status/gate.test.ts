/** A failed gate, a saved firewall that contains the gate, and a failed stop, as the whole site sees them. */
import { expect, test } from "vitest"
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { faultsIn } from "../../../node-agent/status/verdict/faults.ts"
import { serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { Faults } from "../faults/faults.ts"
import { gateFaults } from "../faults/tables.ts"
import { answerAt, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const ids = [1, 2, 3]
const resource = [{ kind: "ip", name: "address", address: "203.0.113.1/24", device: "eth0" }]

function started(proof: object, prepare: (world: World) => void = () => undefined, seed = 5): World {
  const services = [service("ledger", { ...proof, resource }), service("archive", selfLease)]
  const world = new World(configOf("1x3", { service: services }), { seed })
  prepare(world)
  world.start()
  world.run(4_000)
  return world
}

function faultsAt(world: World, id: number): string {
  const answer = answerAt(world, id)
  return faultsIn(answer)
    .map(({ text }) => text)
    .join("\n")
}

test("[S14] an address with another proof stays without a gate, and leaves a gate that blocks", () => {
  const world = started(selfLease)
  const before = { ledger: world.active("ledger"), archive: world.active("archive") }
  expect(before.ledger).toHaveLength(1)
  for (const [gate, ledger] of [
    ["missing", before.ledger],
    ["blocking", []],
  ] as const) {
    for (const id of ids) world.setGate(id, gate)
    world.run(2_000)
    expect([world.active("ledger"), world.active("archive")]).toEqual([ledger, before.archive])
  }
  world.setGate(3, "missing")
  world.run(2_000)
  expect(world.active("ledger")).toEqual([3])
  expect(world.violations).toEqual([])
})

test.each([selfLease, { proof: "gate" }])(
  "[S14] $proof: each node and the forecast give the gate's latest reason",
  (proof) => {
    const world = started(proof, (world) => {
      for (const id of [1, 2]) world.host(id).gate = "blocking"
    })
    expect(world.active("ledger")).toEqual([3])
    for (const id of ids) expect(faultsAt(world, id)).toContain("n1: no gate, retrying: simulated")
    world.event(world.host(1).id, { kind: "gate-changed", missing: "lo is down", blocks: true })
    world.run(1_000)
    for (const id of ids) expect(faultsAt(world, id)).toContain("n1: no gate, retrying: lo is down")
    expect(JSON.stringify(statusAt(world, 3).outlook)).toContain("retrying: lo is down")
  },
)

test.each([1])("[S14] seed %i: through random faults no address runs behind a gate that blocks", (seed) => {
  const world = started(selfLease, undefined, seed)
  const faults = new Faults(world, createRandom(seed), [...gateFaults, [60, "gate"]])
  let blocked = 0
  for (let count = 0; count < 30; count++) {
    faults.next()
    world.run(301)
    for (const { node: core } of ids.map((id) => world.host(id))) {
      if (core?.gateFault?.blocks !== true) continue
      blocked += 1
      expect(["starting", "running"]).not.toContain(core.activations.get(serviceName("ledger"))?.phase)
    }
  }
  expect(blocked).toBeGreaterThan(0)
  expect(world.violations).toEqual([])
})

test.each([4, 5])(
  "[GN2] a saved firewall is a fault until it is repaired, with a member of version %i",
  (max) => {
    const world = started(selfLease, (world) => {
      world.host(3).versions = { min: 1, max }
    })
    const aware = () => ids.filter((id) => faultsAt(world, id).includes("the saved firewall of n2"))
    const saved = { file: `/etc/${"\u00e4/".repeat(500)}rules.nft`, isListing: true }
    world.event(world.host(2).id, { kind: "firewall-checked", saved })
    world.run(500)
    world.kill(1)
    world.start(1)
    world.run(4_000)
    expect(aware()).toEqual(max === 5 ? ids : [2])
    world.event(world.host(2).id, { kind: "firewall-checked", saved: undefined })
    world.run(500)
    expect(aware()).toEqual([])
    const kinds = world
      .core(2)
      .recent.map(({ kind }) => kind)
      .filter((kind) => kind.startsWith("saved-"))
    expect(kinds).toEqual(["saved-firewall-has-gate", "saved-firewall-clean"])
  },
)

test("[G7] the forecast includes the pacing of all addresses that share an interface", () => {
  const addresses = Array.from({ length: 40 }, (_, index) => `203.0.113.${100 + index}/24`)
  const takeoverBeside = (device: string) => {
    const many = [{ kind: "ip", name: "many", addresses, device, announce_rate: 2 }]
    const services = [service("web", { resource }), service("many", { resource: many })]
    const world = new World(configOf("1x3", { service: services }), { seed: 5 })
    world.start()
    world.run(4_000)
    return statusAt(world, 1).outlook?.find((each) => each.service === "web")?.takeover_ms
  }
  expect(takeoverBeside("eth0")).toBeGreaterThan(41_000)
  expect(takeoverBeside("eth1")).toBeLessThan(3_000)
})

test("[H21] a removed service that does not stop is a fault on the other members, also after their restart", () => {
  const world = started(selfLease)
  const { id, config } = world.host(2)
  const aware = () => ids.filter((each) => faultsAt(world, each).includes("may still be running on n2"))
  world.event(id, { kind: "former-service-told", service: serviceName("old"), failure: "exit status 1" })
  world.run(500)
  world.kill(1)
  world.start(1)
  world.run(4_000)
  expect(aware()).toEqual([1, 3])
  world.event(id, { kind: "old-services-stopped", checksum: config.checksum })
  world.run(500)
  expect(aware()).toEqual([])
})
