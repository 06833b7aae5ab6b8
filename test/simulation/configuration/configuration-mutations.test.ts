/** The rules of live changes are needed: removing one from the source breaks an invariant (SPEC LC4, W14, W15). */
import { expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { changesOf, changingLayouts } from "../../support/changing.ts"
import {
  accepted,
  node,
  oneSite,
  type Plain,
  parse,
  service,
  twoSites,
  witness,
} from "../../support/config-builder.ts"
import { install } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import type * as chaos from "../faults/chaos.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import type * as worlds from "../world/world.ts"

const jointRule: Patch = {
  file: "node-agent/core/quorum/rights.ts",
  find: "return joint === undefined ? inUse : [...inUse, joint.layout]",
  replace: "return inUse",
}

/** A node without quorum also learns from the witness that the change is registered, which hides the joint rule. */
const notLearnt: Patch = {
  file: "node-agent/core/configuration/received.ts",
  find: "registered.document ?? proposalWithoutQuorum(step, registered)",
  replace: "registered.document",
}

/** Two nodes become three; one of the two is cut off at some instant of the change. */
function violated({ World }: Pick<typeof worlds, "World">): boolean {
  const cluster = (count: number, version: number): Plain => {
    return { ...oneSite(count), version, witness, service: [service("ledger", selfLease)] }
  }
  for (let delay = 16; delay < 40; delay += 4) {
    for (const alone of [1, 2]) {
      const world = new World(accepted(parse(cluster(2, 1))), {
        seed: 4,
        readConfiguration: readDocument,
      })
      world.start(1, 2)
      world.run(2_000)
      install(world, cluster(3, 2), 3)
      world.command(1, { kind: "configure", document: documentOf(cluster(3, 2)) })
      world.run(delay)
      for (const other of [1, 2, 3]) if (other !== alone) world.cut(alone, other)
      world.start(3)
      world.run(6_000)
      if (world.violations.length > 0) return true
    }
  }
  return false
}

test("[LC4] a node that has stored a proposal accepts only memberships with quorum under both configurations", async () => {
  const file = "test/simulation/world/world.ts"
  expect(violated((await importPatched(file, [notLearnt])) as typeof worlds)).toBe(false)
  expect(violated((await importPatched(file, [notLearnt, jointRule])) as typeof worlds)).toBe(true)
})

const olderRefused: Patch = {
  file: "worker/portable/arbiter/admission.ts",
  find: 'if (submission.configuration < state.rules.version) return "configuration-older"',
  replace: "",
}

/** Node 2 and the witness give node 2 the majority; node 1, which was cut off from both, hears of the witness again. */
function caught({ World }: Pick<typeof worlds, "World">): boolean {
  const cluster = (version: number, votes: number): Plain => {
    const node = (oneSite(2).node as readonly Plain[]).map((each) =>
      each.id === 2 ? { ...each, votes } : each,
    )
    return {
      ...oneSite(2),
      version,
      witness: twoSites().witness,
      service: [service("ledger", selfLease)],
      node,
    }
  }
  const world = new World(accepted(parse(cluster(1, 1))), { seed: 4, readConfiguration: readDocument })
  world.start(1, 2)
  world.run(2_000)
  world.cut(1, 2)
  world.cut(1, "@witness")
  world.run(15_000)
  world.command(2, { kind: "configure", document: documentOf(cluster(2, 2)) })
  world.run(2_000)
  expect(world.core(2).config.version).toBe(2)
  world.cuts.delete("1>@witness")
  world.cuts.delete("@witness>1")
  world.run(20_000)
  return world.violations.length > 0
}

test("[W14] the witness refuses claims of older configurations", async () => {
  const file = "test/simulation/world/world.ts"
  expect(caught((await importPatched(file, [])) as typeof worlds)).toBe(false)
  expect(caught((await importPatched(file, [olderRefused])) as typeof worlds)).toBe(true)
})

const notStopped: readonly Patch[] = [
  {
    file: "node-agent/core/configuration/preconditions.ts",
    find: 'return record?.wanted === "stopped" && isOver(node, name)',
    replace: "return record !== undefined",
  },
  {
    file: "node-agent/core/configuration/preconditions.ts",
    find: "replacedServices(node.config, config, node.kinds).every((name) => !mayRunHere(name) || isOver(node, name))",
    replace: "true",
  },
  // Without this, the owner is treated as uncertain when the service comes back, which protects it too (LC8.4).
  {
    file: "node-agent/core/replicated/apply.ts",
    find: "doubt: doubted.includes(each.name)",
    replace: "doubt: false",
  },
]

/** The agent of the owner is killed, and its service runs on. The service is removed, then added again. */
function addedAgain({ World }: Pick<typeof worlds, "World">): boolean {
  const cluster = (version: number, ...names: readonly string[]): Plain => ({
    ...oneSite(3),
    version,
    service: names.map((name) => service(name)),
  })
  const world = new World(accepted(parse(cluster(1, "ledger", "other"))), {
    seed: 4,
    readConfiguration: readDocument,
  })
  world.start()
  world.run(3_000)
  const [owner = 0] = world.active("ledger")
  const at = [1, 2, 3].find((id) => id !== owner) ?? 0
  world.kill(owner)
  world.run(3_000)
  for (const names of [["other"], ["other", "ledger"]]) {
    const { version } = world.core(at).config
    world.command(at, { kind: "configure", document: documentOf(cluster(version + 1, ...names)) })
    world.run(5_000)
  }
  return world.violations.length > 0
}

test("[LC8] a service is removed only after every node is known to have stopped it", async () => {
  const file = "test/simulation/world/world.ts"
  expect(addedAgain((await importPatched(file, [])) as typeof worlds)).toBe(false)
  expect(addedAgain((await importPatched(file, notStopped)) as typeof worlds)).toBe(true)
})

const pathsLost: readonly Patch[] = [
  {
    file: "protocol/configuration/change/change.ts",
    find: "...pathRefusals(from, to, site)",
    replace: "",
  },
  {
    file: "node-agent/core/configuration/links.ts",
    find: "if (!losesLinks) return undefined",
    replace: "if (losesLinks !== undefined) return undefined",
  },
]

/** The only link of two nodes gets other addresses at once, and the node that ordered it dies in between. */
function partedByLinks({ World }: Pick<typeof worlds, "World">): boolean {
  const cluster = (version: number, network: number): Plain => ({
    ...oneSite(3),
    version,
    service: [service("ledger", selfLease)],
    node: [1, 2, 3].map((id) => node(id, "north", { links: [`10.0.${network}.${id}`] })),
  })
  return Array.from({ length: 6 }, (_, index) => 4 * index).some((delay) => {
    const world = new World(accepted(parse(cluster(1, 0))), { seed: 4, readConfiguration: readDocument })
    world.start()
    world.run(3_000)
    world.command(1, { kind: "configure", document: documentOf(cluster(2, 1)) })
    world.run(delay)
    world.kill(1)
    world.run(5_000)
    world.start(1)
    return !world.runUntil(() => world.core(1).view?.members.length === 3, 60_000)
  })
}

test("[LC9] a change of links leaves every two nodes a path that they had", async () => {
  const file = "test/simulation/world/world.ts"
  expect(partedByLinks((await importPatched(file, [])) as typeof worlds)).toBe(false)
  expect(partedByLinks((await importPatched(file, pathsLost)) as typeof worlds)).toBe(true)
})

/** The nodes also register a file that a majority of them has, which hides a change that was not registered. */
const notRegisteredLater: Patch = {
  file: "node-agent/core/configuration/registering.ts",
  find: "return isOwnSite && hasMajority && haveOtherSites(node)",
  replace: "return isOwnSite && hasMajority && haveOtherSites(node) && config.version < 0",
}

const mutations: readonly (Patch & {
  readonly rule: string
  readonly layout: string
  readonly from: number
})[] = [
  {
    rule: "[W15] a change is registered before it is active",
    layout: "2 nodes and a witness",
    from: 20,
    file: "node-agent/core/configuration/change.ts",
    find: "if (node.config.witness === undefined) return true",
    replace: "return true",
  },
]

test.each(mutations)("without `$rule` an invariant breaks", async ({ layout, from, ...patch }) => {
  const patches = [patch, notRegisteredLater]
  const { runChaos } = (await importPatched("test/simulation/faults/chaos.ts", patches)) as typeof chaos
  const plain = changingLayouts[layout] ?? {}
  const broken = Array.from({ length: 12 }, (_, index) => from + index).find((seed) => {
    const changes = changesOf(seed, plain)
    const { violations } = runChaos({
      config: accepted(parse(plain)),
      seed,
      faults: 60,
      until: "violation",
      world: { readConfiguration: readDocument },
      alongside: (world) => changes.perhaps(world),
    })
    return violations.length > 0
  })
  expect(broken, `no violation in 12 seeds from ${from}`).toBeDefined()
})
