/** The schedule of a pointer with its real times, on a fake clock and against an API in memory. */
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { PointerKeeper, pointerTimes } from "../../../../node-agent/control/services/pointer-keeper.ts"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { createContext } from "../../../../node-agent/resources/context.ts"
import { type Pointer, PointsElsewhere, RetryLater } from "../../../../node-agent/resources/pointer.ts"
import { adjustedInstant, after, elapsed, millis } from "../../../../protocol/units.ts"
import { ledger, shellResource, temporaryDirectory } from "../fixtures.ts"

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms)
const fail = (reason: string) => () => Promise.reject(new Error(reason))
const never = () => new Promise<void>(() => undefined)

interface Node {
  readonly runtimeDirectory: string
  /** The epoch whose lease is valid. */
  leased: string | undefined
}

const newNode = (): Node => ({ runtimeDirectory: temporaryDirectory(), leased: "1" })

/** `calls` has each verb with its time in seconds. */
function keeperOf(verbs: Partial<Pointer>, node = newNode()) {
  const began = monotonicNow()
  const calls: string[] = []
  const note = (verb: string) => calls.push(`${verb} ${Math.round(elapsed(began, monotonicNow()) / 1_000)}`)
  const shared = { service: ledger, serviceNodes: () => [], environment: {}, nodes: () => [] }
  const { runtimeDirectory } = node
  const keeper = new PointerKeeper({
    config: shellResource(
      "route",
      { start: "" },
      { monitorInterval: millis(10_000), startTimeout: millis(20_000), monitorTimeout: millis(5_000) },
    ),
    pointer: {
      set: async (attempt) => void (note("set") && (await verbs.set?.(attempt))),
      check: async (attempt) => void (note("check") && (await verbs.check?.(attempt))),
      ...(verbs.probe && { probe: async (signal) => void (note("probe") && (await verbs.probe?.(signal))) }),
    },
    context: {
      ...createContext(
        { ...shared, runtimeDirectory, replicationPasswords: () => [] },
        "route",
        () => undefined,
      ),
      ...{ cluster: "lab", resources: [] },
      rightUntil: ({ epoch }) =>
        epoch === node.leased ? after(monotonicNow(), millis(400)) : adjustedInstant(0),
    },
    times: pointerTimes,
    changed: () => undefined,
  })
  onTestFinished(() => keeper.close())
  return { keeper, calls, node, verbs }
}

it("[PT2] [PT4] a pointer is set for each activation, and checked often during the first minute", async () => {
  const { keeper, calls, node } = keeperOf({})
  keeper.begin("1", false)
  await pass(85_000)
  const early = Array.from({ length: 30 }, (_, index) => `check ${2 * index + 2}`)
  expect(calls).toEqual(["set 0", ...early, "check 70", "check 80"])
  keeper.end()
  await pass(100_000)
  node.leased = "2"
  keeper.begin("2", false)
  await pass(10)
  expect(calls.slice(33)).toEqual(["set 185"])
})

it("[PT3] [PT7] a failure is repeated after 1 s, doubling to 30 s, and is reported after 30 s", async () => {
  const { keeper, calls, verbs } = keeperOf({ set: fail("API down") })
  keeper.begin("1", false)
  await pass(29_000)
  expect(keeper.standing("wrong")).toBe("pending")
  await pass(63_000)
  expect(calls).toEqual([0, 1, 3, 7, 15, 31, 61, 91].map((at) => `set ${at}`))
  expect(keeper.standing("wrong")).toEqual({ reason: "API down" })
  verbs.set = () => Promise.resolve()
  await pass(32_000)
  expect(keeper.standing("wrong")).toBe("good")
})

it("[PT7] a pointer whose `set` succeeds without effect becomes wrong, and the API is not flooded", async () => {
  const { keeper, calls } = keeperOf({ check: fail("names another node") })
  keeper.begin("1", false)
  await pass(120_000)
  expect(keeper.standing("wrong")).toEqual({ reason: "names another node" })
  expect(calls.slice(0, 5)).toEqual(["set 0", "check 2", "set 2", "check 4", "set 5"])
  expect(calls.length).toBeLessThan(20)
})

it("[PT3] a verb that hangs is abandoned, even if it ignores its signal", async () => {
  const { keeper, calls } = keeperOf({ set: never, check: fail("not here") })
  keeper.begin("1", false)
  await pass(31_000)
  expect(calls).toEqual(["set 0", "check 21", "set 22"])
  expect(keeper.standing("wrong")).toEqual({ reason: "no answer within 20000 ms" })
})

it("[PT3] no verb is called for as long as the API asks, not even for a new activation", async () => {
  const { keeper, calls } = keeperOf({ probe: () => Promise.reject(new RetryLater("429", millis(300_000))) })
  await pass(1_000)
  expect(keeper.standing("unable")).toEqual({ reason: "429" })
  keeper.begin("1", false)
  await pass(40_000)
  expect(keeper.standing("wrong")).toEqual({ reason: "429" })
  await pass(260_000)
  expect(calls).toEqual(["probe 0", "set 300"])
})

it("[PT5] an attempt waits for the lease, can test it before it writes, and is aborted by a stop", async () => {
  const set = vi.fn<Pointer["set"]>(never)
  const { keeper, node } = keeperOf({ set })
  node.leased = undefined
  keeper.begin("1", false)
  await pass(5_000)
  expect(set).not.toHaveBeenCalled()
  node.leased = "1"
  await pass(200)
  const attempt = set.mock.lastCall?.[0]
  expect(attempt?.requireLease).not.toThrow()
  node.leased = undefined
  expect(attempt?.requireLease).toThrow("lease")
  keeper.end()
  expect(attempt?.signal.aborted).toBe(true)
})

it.each([
  ["checks a pointer that was set", () => Promise.resolve(), "check 0"],
  ["sets a pointer that was not set", fail("API down"), "set 0"],
])("[PT6] the next control process %s", async (_, set, first) => {
  const before = keeperOf({ set })
  before.keeper.begin("1", false)
  await pass(10)
  const { keeper, calls } = keeperOf({}, before.node)
  keeper.begin("1", true)
  await pass(10)
  expect(calls).toEqual([first])
})

it("[PT8] access is probed at once, hourly, and more often while that fails", async () => {
  const { keeper, calls, verbs } = keeperOf({ probe: () => Promise.resolve() })
  await pass(10)
  expect(keeper.standing("unable")).toBe("good")
  verbs.probe = fail("REFUSED")
  await pass(3_604_000)
  expect(calls).toEqual(["probe 0", "probe 3600", "probe 3601", "probe 3603"])
  expect(keeper.standing("unable")).toEqual({ reason: "REFUSED" })
  verbs.probe = () => Promise.resolve()
  await pass(4_000)
  expect(keeper.standing("unable")).toBe("good")
})

it("[PT8] a probe that hangs does not hold up a takeover, and is repeated afterwards", async () => {
  const probe = (signal: AbortSignal) =>
    new Promise<void>((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)))
  const { keeper, calls } = keeperOf({ probe })
  await pass(1_000)
  keeper.begin("1", false)
  await pass(2_100)
  expect(calls).toEqual(["probe 0", "set 1", "check 3", "probe 3"])
})

it.each([1, 2, 3])("[PT4] seed %i: after late requests, the pointer names the owner", async (seed) => {
  let state = seed
  const below = (limit: number): number => {
    state = (state * 48_271) % 2_147_483_647
    return state % limit
  }
  const api = { holder: -1, isFaulty: true, overwrites: 0 }
  let owner = -1
  const apply = (id: number): void => {
    if (id !== owner && api.holder === owner) api.overwrites += 1
    api.holder = id
  }
  const nodes = [0, 1, 2].map((id) =>
    keeperOf({
      async set({ requireLease }) {
        requireLease()
        const fate = api.isFaulty ? below(4) : 0
        if (fate <= 1) return apply(id)
        if (fate === 2) setTimeout(() => apply(id), below(100_000))
        throw new Error("no answer")
      },
      async check() {
        if (api.holder !== id || (api.isFaulty && below(5) === 0)) throw new Error("not here")
      },
    }),
  )
  for (let epoch = 1; epoch <= 40; epoch += 1) {
    // A frozen node is not stopped. It only loses its lease.
    if (below(3) > 0) nodes[owner]?.keeper.end()
    owner = below(nodes.length)
    for (const [id, { node }] of nodes.entries()) node.leased = id === owner ? String(epoch) : undefined
    nodes[owner]?.keeper.begin(String(epoch), false)
    await pass(below(15_000))
  }
  api.isFaulty = false
  await pass(100_000 + pointerTimes.retryMax + 15_000)
  expect(api.overwrites).toBeGreaterThan(0)
  expect(api.holder).toBe(owner)
  expect(nodes[owner]?.keeper.standing("wrong")).toBe("good")
})

it("[PT3] a `set` whose answer is lost is confirmed by a check, and not repeated", async () => {
  const { keeper, calls } = keeperOf({ set: never })
  keeper.begin("1", false)
  await pass(90_000)
  expect([keeper.standing("wrong"), calls.filter((call) => call.startsWith("set"))]).toEqual([
    "good",
    ["set 0"],
  ])
})

it("[PT7] a pointer that cannot be read is told from one that leads elsewhere", async () => {
  const { keeper, verbs } = keeperOf({})
  keeper.begin("1", false)
  await pass(5_000)
  Object.assign(verbs, { set: fail("API down"), check: fail("API down") })
  await pass(40_000)
  expect(keeper.standing("wrong")).toEqual({ reason: "API down" })
  verbs.check = () => Promise.reject(new PointsElsewhere("not here"))
  await pass(40_000)
  expect(keeper.standing("wrong")).toEqual({ reason: "API down", isElsewhere: true })
})

it("[PT8] a standby probes when another node fails", async () => {
  const { keeper, verbs } = keeperOf({ probe: () => Promise.resolve() })
  await pass(10_000)
  verbs.probe = fail("API down")
  keeper.see({ owner: "a2", isUnrivalled: false, isFailing: true })
  await pass(10_000)
  expect(keeper.standing("unable")).toEqual({ reason: "API down" })
})
