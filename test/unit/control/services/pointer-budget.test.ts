/** Many names at Cloudflare on several nodes: the real schedule and budget on a fake clock, with counted requests. */
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { Allowance, PointerBudgets } from "../../../../node-agent/control/services/pointer-budget.ts"
import { PointerKeeper, pointerTimes } from "../../../../node-agent/control/services/pointer-keeper.ts"
import { pointerDriverOf } from "../../../../node-agent/resources/drivers.ts"
import { assert } from "../../../../protocol/assert.ts"
import { millis } from "../../../../protocol/units.ts"
import { contextOf } from "../../../support/driver-context.ts"
import { clusterConfig, inMilliseconds, temporaryDirectory } from "../fixtures.ts"

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const name = (index: number) => ({
  kind: "dns",
  record: `shop${index}.example.com`,
  cloudflare_zone: "0".repeat(32),
  secrets_file: "/etc/token",
})
const command = () => ({
  kind: "command",
  pointer: true,
  start: ["/opt/ip"],
  monitor: ["/opt/ip"],
  runs_per_hour: 1_200,
})

function cluster(keysOf: (index: number) => object) {
  const service = [0, 1].map((group) => ({
    name: `web${group}`,
    resource: [
      { kind: "ip", name: "address", address: `10.0.0.5${group}/24` },
      ...Array.from({ length: 10 }, (_, index) => ({ name: `p${index}`, ...keysOf(10 * group + index) })),
    ],
  }))
  const config = clusterConfig({ service })
  const pointers = config.services.flatMap(({ pointers = [] }) => pointers)
  const api = { sent: [] as number[], peak: 0, isDown: false, holders: pointers.map(() => -1) }
  const nodes = config.nodes.map((_, node) => {
    const budgets = new PointerBudgets(() => config)
    const context = {
      ...contextOf(temporaryDirectory()),
      cluster: "lab",
      resources: [],
      rightUntil: () => inMilliseconds(400),
    }
    return pointers.map((pointer, index) => {
      const quota = pointerDriverOf(pointer).quota(pointer)
      assert(quota !== undefined, "the pointer has a quota")
      const send = async (verb: keyof typeof quota.costs) => {
        api.sent.push(...Array(quota.costs[verb]).fill(Date.now()))
        while ((api.sent[0] ?? Infinity) <= Date.now() - quota.period) api.sent.shift()
        api.peak = Math.max(api.peak, api.sent.length)
        if (api.isDown) throw new Error("HTTP 500")
        if (verb === "set") api.holders[index] = node
        if (verb === "check" && api.holders[index] !== node) throw new Error("elsewhere")
      }
      const keeper = new PointerKeeper({
        config: pointer,
        pointer: {
          set: () => send("set"),
          check: () => send("check"),
          probe: () => send("probe"),
          probeInterval: millis(300_000),
        },
        context,
        times: pointerTimes,
        allowance: new Allowance(budgets, quota),
        changed: () => undefined,
      })
      onTestFinished(() => keeper.close())
      return keeper
    })
  })
  let epoch = 0
  async function runOn(owner: number, ms: number): Promise<void> {
    epoch += 1
    for (const [node, keepers] of nodes.entries())
      for (const keeper of keepers) {
        keeper.end()
        keeper.see({ owner: node === owner ? undefined : "other", isUnrivalled: true, isFailing: false })
        if (node === owner) keeper.begin(String(epoch), false)
      }
    await vi.advanceTimersByTimeAsync(ms)
  }
  return { api, nodes, runOn }
}

const restarts = Array(30).fill(0)

it.each([
  { course: "switchovers", keysOf: name, owners: [1, 0, 1, 2, 1, 0], each: 60_000, isDown: false },
  { course: "restarts", keysOf: name, owners: restarts, each: 5_000, isDown: false },
  { course: "an outage of the API", keysOf: name, owners: [0], each: 400_000, isDown: true },
  { course: "restarts, with runs_per_hour", keysOf: command, owners: restarts, each: 10_000, isDown: false },
])(
  "[PT16] 20 pointers follow a failover at once, and within the limit, after $course",
  async (course) => {
    const { api, nodes, runOn } = cluster(course.keysOf)
    api.isDown = course.isDown
    for (const owner of course.owners) await runOn(owner, course.each)
    api.isDown = false
    await runOn(1, 2_500)
    expect(nodes[1]?.map((keeper) => keeper.standing("wrong"))).toEqual(Array(20).fill("good"))
    expect(api.peak).toBeLessThan(1_200)
  },
  60_000,
)

it("[PT16] every name is still checked and repaired", async () => {
  const { api, runOn } = cluster(name)
  await runOn(0, 120_000)
  api.holders.fill(2)
  await vi.advanceTimersByTimeAsync(420_000)
  expect(api.holders).toEqual(Array(20).fill(0))
}, 60_000)
