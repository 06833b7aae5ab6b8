/**
 * [LC23] [LC24] A change is handed to one node, and no command does anything after that. Whatever happens to
 * that node, the cluster finishes or undoes the change, and the service runs again.
 */
import { describe, expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { ordersOf } from "../../../node-agent/cli/config/apply-steps.ts"
import { stepsTo } from "../../../node-agent/cli/config/steps.ts"
import { documentOf, readDocument } from "../../../node-agent/host/files/configuration-document.ts"
import { readConfigText, sha256Hex } from "../../../node-agent/host/files/toml-file.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { faultsIn } from "../../../node-agent/status/verdict/faults.ts"
import { serviceName, siteId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import {
  accepted,
  type Plain,
  resource,
  service,
  siteNode,
  sitesOf,
  witness,
} from "../../support/config-builder.ts"
import { calmCluster, tomlOf } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import * as worlds from "../world/world.ts"

type Worlds = Pick<typeof worlds, "World">
type World = InstanceType<Worlds["World"]>

const ledger = serviceName("ledger")
const read = (plain: Plain) => accepted(readConfigText(tomlOf(plain), sha256Hex))
const changed = (plain: Plain, more: Plain = { resource: [resource("other")] }): Plain => ({
  ...plain,
  version: 2,
  service: (plain.service as readonly Plain[]).map((each) => ({ ...each, ...more })),
})
const trio = calmCluster(3, 1)
const pairs: Plain = {
  ...sitesOf({ north: 2, south: 2 }),
  version: 1,
  witness,
  timings: calmRing,
  service: [service("ledger", selfLease)],
}
/** With several sites, the first step removes the service, and the second one brings it back (SPEC LC8.3). */
const otherMargin = changed(pairs, { self_lease_margin_ms: 40 })

interface Setting {
  readonly engine?: Worlds | undefined
  readonly serviceDelay?: number
  readonly prepare?: (world: World) => void
}

function started(plain: Plain, { engine = worlds, serviceDelay = 300, prepare }: Setting = {}): World {
  const readConfiguration = (document: string) => readDocument(document)?.config
  const world = new engine.World(read(plain), { seed: 7, serviceDelay, readConfiguration })
  prepare?.(world)
  world.start()
  world.run(5_000)
  world.command(1, { kind: "service-start", service: ledger })
  expect(world.runUntil(() => shown(world, 1).state === "running", 60_000 + serviceDelay)).toBe(true)
  world.run(3_000)
  expect(world.active(ledger)).toEqual([1])
  return world
}

/** Hands the first step to a node, as `config apply` does. Returns the answer if it comes at once. */
function hand(world: World, at: number, previous: Plain, next: Plain): string {
  const own = siteId(world.core(at).self.site)
  const steps = stepsTo(read(previous), read(next), tomlOf(next), tomlOf(previous), { own })
  const [first] = ordersOf(steps, own, { runtimeDirectory: "", destroyed: [], checksum: "" })
  const document = documentOf(first?.step.text ?? "", first?.nextStep)
  const request = world.command(at, { kind: "configure", document, stopsServices: true })
  world.run(1)
  return world.answers.find((each) => each.request === request)?.result.message ?? ""
}

const status = (world: World, id: number) => statusOf(world.core(id), world.core(id).steppedAt)
const shown = (world: World, id: number) => ({ state: "absent", ...status(world, id).services[0] })
const up = (world: World) =>
  [...world.hosts.values()].flatMap(({ id, node }) => (node === undefined ? [] : [id]))

/** The versions that the nodes end with, if the service runs again and no change is left. */
function outcome(world: World, limit = 60_000): string {
  const isSettled = () =>
    up(world).some((id) => shown(world, id).state === "running") &&
    up(world).every((id) => {
      const { changing, unfinished, version } = status(world, id).configuration
      return (
        changing === undefined &&
        unfinished === undefined &&
        version === world.core(up(world)[0] ?? 0).config.version
      )
    })
  for (let waited = 0, calm = 0; calm < 3; waited += 500) {
    if (waited > limit) return "no end"
    world.run(500)
    calm = isSettled() ? calm + 1 : 0
  }
  expect(world.violations).toEqual([])
  return `version ${world.core(up(world)[0] ?? 0).config.version}`
}

async function without(file: string, find: string, replace: string): Promise<Worlds> {
  const patch: Patch = { file: `node-agent/core/${file}`, find, replace }
  return (await importPatched("test/simulation/world/world.ts", [patch])) as Worlds
}

describe("[LC24] a service that has to stop for a change", () => {
  test("stops, is named by the status meanwhile, and runs again", () => {
    const world = started(trio)
    expect(hand(world, 2, trio, changed(trio))).toContain("stopping ledger for version 2")
    world.runUntil(() => shown(world, 3).state === "stopping", 2_000)
    expect(status(world, 3).configuration.changing).toEqual({ version: 2, services: ["ledger"] })
    expect(shown(world, 3).expected).toBe(true)
    expect(hand(world, 3, trio, changed(trio))).toContain("another change is in progress")
    expect(outcome(world)).toBe("version 2")
  })

  test.each([
    { what: "three nodes", plain: trio, victim: 2 },
    { what: "three nodes, at the owner", plain: trio, victim: 1 },
    { what: "three nodes without a witness", plain: calmCluster(3, 1, {}), victim: 2 },
    { what: "a pair", plain: calmCluster(2, 1), victim: 2 },
    { what: "a pair, at the owner", plain: calmCluster(2, 1), victim: 1 },
    { what: "manual mode", plain: { ...changed(trio, { mode: "manual" }), version: 1 }, victim: 2 },
  ])("runs again whenever the node that was asked dies: $what", ({ plain, victim }) => {
    const outcomes = moments(plain, changed(plain), victim).map((moment) => {
      const world = started(plain)
      hand(world, victim, plain, changed(plain))
      world.run(moment)
      world.powerOff(victim)
      return outcome(world)
    })
    expect(new Set(outcomes)).toEqual(new Set(["version 1", "version 2"]))
  })

  test("is stopped again if a membership without the hold has started it", async () => {
    const restarted = (engine?: Worlds): string => {
      const five = calmCluster(5, 1)
      const world = started(five, { engine })
      hand(world, 2, five, changed(five))
      // Only the node that was asked and the next one get the proposal, and the others continue without it.
      world.runUntil(() => world.core(2).configuration.prepared !== undefined, 5_000)
      for (const id of [2, 3]) for (const other of [1, 4, 5, "@witness"]) world.cut(id, other)
      expect(world.runUntil(() => shown(world, 1).state === "running", 20_000)).toBe(true)
      world.heal()
      return outcome(world)
    }
    expect(restarted()).toBe("version 2")
    const find = "return !isSameService(node.config, prepared.config, name, node.kinds)"
    expect(restarted(await without("configuration/holds.ts", find, "return false"))).toBe("no end")
  })

  test("may take longer than two minutes", () => {
    const slow = (name: string) => ({
      resource: [{ ...resource(name), start_timeout_ms: 200_000, stop_timeout_ms: 200_000 }],
    })
    const plain = { ...changed(trio, slow("slow")), version: 1 }
    const world = started(plain, { serviceDelay: 130_000 })
    hand(world, 2, plain, changed(plain, slow("other")))
    expect(outcome(world, 420_000)).toBe("version 2")
  })

  test.each(["before", "during"])("stays stopped if an operator stops it %s the change", (when) => {
    const world = started(trio)
    if (when === "during") hand(world, 2, trio, changed(trio))
    world.run(100)
    world.command(1, { kind: "service-stop", service: ledger })
    world.run(100)
    if (when === "before") hand(world, 2, trio, changed(trio))
    world.run(10_000)
    expect(world.core(3).config.version).toBe(2)
    expect(shown(world, 3)).toMatchObject({ state: "stopped", reason: "stopped by an operator" })
  })

  test("is released when the change is given up, because its stop fails", async () => {
    const afterFailedStop = (engine?: Worlds): string => {
      const world = started(trio, { engine })
      world.services.stopFailing.add("1:ledger")
      hand(world, 2, trio, changed(trio))
      world.run(3_000)
      expect(status(world, 2).events).toContainEqual(
        expect.objectContaining({
          kind: "configuration-abandoned",
          detail: expect.stringContaining("n1 cannot stop"),
        }),
      )
      world.services.stopFailing.clear()
      return outcome(world)
    }
    expect(afterFailedStop()).toBe("version 1")
    const broken = await without("configuration/holds.ts", 'order(step, { kind: "unhold" })', "return")
    expect(afterFailedStop(broken)).toBe("no end")
  })

  test.each<
    Setting & { readonly what: string; readonly meanwhile?: (world: World) => void; readonly answer: string }
  >([
    {
      what: "a member is of 0.2.0",
      prepare: (world) => {
        world.host(3).versions = { min: 2, max: 3 }
      },
      answer: "has to be stopped before",
    },
    {
      what: "it is in maintenance",
      meanwhile: (world) => world.command(1, { kind: "maintenance-on", service: ledger }),
      answer: "is in maintenance",
    },
    {
      what: "the witness is away",
      meanwhile: (world) => {
        for (const id of [1, 2, 3]) world.cut(id, "@witness")
      },
      answer: "the witness does not answer",
    },
  ])("is not stopped needlessly: $what", ({ answer, meanwhile, ...setting }) => {
    const world = started(trio, setting)
    const epoch = world.epochOf(1, ledger)
    meanwhile?.(world)
    world.run(60_000)
    expect(hand(world, 2, trio, changed(trio))).toContain(answer)
    world.run(3_000)
    expect(world.epochOf(1, ledger)).toBe(epoch)
  })

  test.each([2, 3])("runs again with several sites, if node %i is asked", (at) => {
    const world = started(pairs)
    hand(world, at, pairs, changed(pairs))
    world.run(5_000)
    expect(outcome(world)).toBe("version 2")
  })
})

/** Times after the command at which a node may die: most of them just before a version becomes active. */
function moments(previous: Plain, next: Plain, at: number): readonly number[] {
  const world = started(previous)
  hand(world, at, previous, next)
  let active = 0
  for (; world.core(at).config.version === 1 && active < 20_000; active += 5) world.run(5)
  return [0, 150, ...[80, 60, 45, 30, 20, 10, 0, -20, -500].map((before) => active - before)]
}

describe("[LC23] a change in several steps", () => {
  test.each([1, 2])(
    "ends with a running service whenever node %i, which was asked, dies for a while",
    (victim) => {
      const outcomes = moments(pairs, otherMargin, victim).map((moment) => {
        const world = started(pairs)
        hand(world, victim, pairs, otherMargin)
        world.run(moment)
        world.powerOff(victim)
        world.run(20_000)
        world.start(victim)
        return outcome(world)
      })
      expect(new Set(outcomes)).toEqual(new Set(["version 1", "version 3"]))
    },
  )

  test("is named by the status, and continues after a power failure of all nodes", async () => {
    const afterPowerFailure = (engine?: Worlds): string => {
      const world = started(pairs, { engine })
      hand(world, 2, pairs, otherMargin)
      world.runUntil(() => world.core(2).config.version === 2, 10_000)
      expect(status(world, 2).configuration.unfinished).toEqual({
        last_version: 3,
        site: "north",
        adds: [ledger],
      })
      const answer = { status: status(world, 2), host: { gate: {} } } as StatusAnswer
      expect(
        faultsIn(answer)
          .map(({ text }) => text)
          .join(),
      ).toContain("version 3; down meanwhile: ledger")
      world.powerOff(1, 2, 3, 4)
      world.run(1_000)
      world.start()
      return outcome(world)
    }
    expect(afterPowerFailure()).toBe("version 3")
    const broken = await without("due.ts", "configurationDue.nextStep,", "")
    expect(afterPowerFailure(broken)).toBe("no end")
  })

  test("moves to another address on the only link, and no service notices", () => {
    const pair = calmCluster(2, 1)
    const world = started(pair)
    const epoch = world.epochOf(1, ledger)
    const node = [siteNode(1, "north"), { ...siteNode(2, "north"), links: ["10.0.9.9"] }]
    hand(world, 2, pair, { ...pair, node, version: 2 })
    expect(outcome(world)).toBe("version 4")
    expect(world.epochOf(1, ledger)).toBe(epoch)
  })

  test("continues at another site, which has to order a step", () => {
    const world = started(pairs)
    const node = [1, 2, 3, 4].map((id) => ({
      ...siteNode(id, id < 3 ? "north" : "south"),
      votes: 1 + (id % 2),
    }))
    const epoch = world.epochOf(1, ledger)
    hand(world, 2, pairs, { ...pairs, node, version: 2 })
    expect(outcome(world)).toBe("version 3")
    expect(world.epochOf(1, ledger)).toBe(epoch)
  })
})

test("[LC27] another site learns that a running service is in maintenance, so that a change can respect it", () => {
  const world = started(pairs)
  const seenAfter = (kind: "maintenance-on" | "maintenance-off") => {
    world.command(1, { kind, service: ledger })
    world.run(5_000)
    return shown(world, 4).at_holder
  }
  expect(seenAfter("maintenance-on")).toEqual({ site: "north", state: "running", unmanaged: true })
  expect(seenAfter("maintenance-off")).toEqual({ site: "north", state: "running" })
})
