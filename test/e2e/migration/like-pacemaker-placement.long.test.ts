// Debian's Pacemaker and the imported cluster run the same resources on the same nodes when starts fail.
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, beforeAll, expect, it } from "vitest"
import { now } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import type { LoggedGroup } from "../../support/migration/logged-group.ts"
import { type PlacementCase, placementCases, placementCib } from "../../support/migration/placement-cases.ts"
import { type Product, sideBySide } from "../../support/migration/side-by-side.ts"

const cases = Object.entries(placementCases)
type Cases = typeof cases
const expiry = cases.filter(([name]) => name === "expiry")
const others = cases.filter(([name]) => name !== "expiry")
const stepLimit = 90_000
/** In ms. By then, the failure of a crash in the case `expiry` has expired, and Pacemaker has cleared it. */
const clearedAfter = 45_000
/** Samples, one every half second, for which a placement must last. */
const lasting = 16

/** After the first start, the crash, the failed start on one node, and on all. */
function expected({ outcomes, changed }: PlacementCase, product: Product["name"]): readonly string[] {
  const own = (product === "imported" && changed?.outcomes) || outcomes
  return [own[0], ...own]
}

/** Has `CASE_RESOURCE.NODE` for each mock that runs, each address, and the primary of Redis. */
function running(group: LoggedGroup): readonly string[] {
  const script = "ip -o address; timeout 2 redis-cli info replication 2>&1; true"
  const real = group.stage.nodes.flatMap((node) => {
    const printed = group.stage.machines.of(node).run("sh", "-c", script)
    const held = cases.flatMap(([name, { address }]) =>
      printed.includes(` ${address}/24`) ? `${name}_v` : [],
    )
    return [...held, ...(printed.includes("role:master") ? ["promotable_r"] : [])].map(
      (id) => `${id}.${node}`,
    )
  })
  return [...group.placed.running(), ...real]
}

async function course(group: LoggedGroup, product: Product) {
  const { placed } = group
  const homes = new Map<string, string>()
  const nodeOf = (id: string, all = placed.running()) =>
    ["a", "b"].find((node) => all.includes(`${id}.${node}`))
  const placementOf = (name: string, all: readonly string[]): string => {
    const home = homes.get(name) ?? nodeOf(`${name}_x`, all) ?? "a"
    const own = all.flatMap((entry) => (entry.startsWith(`${name}_`) ? entry.slice(name.length + 1) : []))
    return own
      .map((entry) => entry.replace(`.${home}`, "1").replace(/\.[ab]/, "2"))
      .sort()
      .join(" ")
  }
  const steps: Record<string, string>[] = []
  /** A retry shows a service that is down for a moment, so that need not last until the step ends. */
  const settle = async (some: Cases): Promise<Record<string, string>> => {
    const samples: (readonly string[])[] = []
    const seen: Record<string, string> = {}
    const end = now() + stepLimit
    while (
      now() < end &&
      some.some(([name, layout]) => seen[name] !== expected(layout, product.name)[steps.length])
    ) {
      await sleep(500)
      if (samples.push(running(group)) < lasting) continue
      for (const [name] of some) {
        const recent = new Set(samples.slice(-lasting).map((all) => placementOf(name, all)))
        if (recent.size === 1 || seen[name] !== "") seen[name] = [...recent].join(" or ")
      }
    }
    return seen
  }
  const fail = (some: Cases, broken: (node: string) => readonly string[]): void => {
    for (const [name, { fault = "exit 1" }] of some) {
      const beside = nodeOf(`${name}_x`)
      const node = (placed.running().includes(`${name}_f.${beside}`) ? beside : nodeOf(`${name}_f`)) ?? "a"
      for (const each of broken(node)) placed.breakStart(`${name}_f`, each, fault)
      placed.crash(`${name}_f`, node)
    }
  }
  let clearedAt = now()
  /** Pacemaker overlooks a failure that expires while it is busy with others, so `expiry` fails last. */
  const crash = async (broken: (node: string) => readonly string[]): Promise<void> => {
    fail(others, broken)
    await settle(others)
    await sleep(Math.max(0, clearedAt - now()))
    fail(expiry, broken)
    clearedAt = now() + clearedAfter
    steps.push(await settle(cases))
  }
  steps.push(await settle(cases))
  for (const [name] of cases) homes.set(name, nodeOf(`${name}_x`) ?? "a")
  placed.takeStarts()
  await crash(() => [])
  const restarted = placed.takeStarts().map((entry) => entry.split(".")[0])
  await crash((node) => [node])
  const expiring = placed.takeStarts().filter((entry) => entry.startsWith("expiry_"))
  await crash(() => ["a", "b"])
  return { steps, restarted: restarted.sort(), expiring }
}

const workplace = await createWorkplace("like-pacemaker-placement")
let results: Record<"theirs" | "ours", Awaited<ReturnType<typeof course>>>

beforeAll(async () => {
  results = await sideBySide(workplace, placementCib(cases), course)
}, 900_000)

afterAll(() => removeWorkplace(workplace))

it.each(cases)("%s", (name, layout) => {
  const [theirs, ours] = [results.theirs, results.ours].map(({ steps }) => steps.map((step) => step[name]))
  expect({ theirs, ours }).toEqual({
    theirs: expected(layout, "pacemaker"),
    ours: expected(layout, "imported"),
  })
})

it("a crash restarts the same resources", () => {
  expect(results.theirs.restarted).toContain("middle_z")
  expect(results.ours.restarted).toEqual(results.theirs.restarted)
})

it("a resource leaves after a failed start, and returns after its failure-timeout", () => {
  expect(results.theirs.expiring).toEqual(["expiry_f.b", "expiry_f.a"])
  expect(results.ours.expiring).toEqual(results.theirs.expiring)
})
