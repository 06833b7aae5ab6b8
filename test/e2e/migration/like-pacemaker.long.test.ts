// Debian's Pacemaker and the cluster imported from its CIB go through the same course, and call the agents alike.
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, beforeAll, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { awkwardText, loggedCib } from "../../support/migration/compared-cibs.ts"
import type { Call, LoggedGroup } from "../../support/migration/logged-group.ts"
import { limit, type Product, sideBySide } from "../../support/migration/side-by-side.ts"

/** In ms. Corosync's token times out after 3650, and its consensus after 4380 more. */
const pause = 5_500

/** The starts and stops of each step, and who has the address after it. */
async function course(group: LoggedGroup, product: Product) {
  const { machines } = group.stage
  const steps: Record<string, { calls: readonly string[]; holders: readonly string[] }> = {}
  let from = 0
  const lines = () =>
    group
      .calls()
      .slice(from)
      .map(({ line }) => line)
  const called = (what: string) =>
    waitFor({ what, limit, instead: () => [...new Set(lines())].join() }, () =>
      lines().find((line) => line.includes(what)),
    )
  const step = async (name: string, last: string): Promise<void> => {
    await called(last)
    const checks = () => lines().filter((line) => line.endsWith("monitor app with address")).length
    const enough = checks() + 4
    await waitFor({ what: `checks after ${name}`, limit }, () => checks() >= enough || undefined)
    steps[name] = { calls: lines().filter((line) => !line.includes("monitor")), holders: group.holders() }
    from = group.calls().length
  }
  const boot = async (node: string): Promise<void> => {
    await group.turnOn(node)
    product.start(node)
    await product.whole()
    await step(`${node} boots as a standby`, `${node} monitor app`)
  }
  await step("first start", "start app")
  machines.of("a").signal("SIGSTOP")
  await sleep(pause)
  machines.of("a").signal("SIGCONT")
  await step("pause", "monitor app")
  group.answer("a", "disk", 190)
  await step("degraded check", "monitor disk")
  group.answer("a", "app", 1)
  await step("failed check", "start app")
  group.answer("a", "app", 7)
  await step("dead program, at the threshold", "start app")
  machines.of("b").unplug()
  await called("b stop disk")
  await group.fence("b")
  await step("pulled cable", "start app")
  await boot("b")
  machines.of("c").signal("SIGSTOP")
  machines.of("c").signal("SIGKILL")
  await group.fence("c")
  await step("killed daemons", "start app")
  await boot("c")
  await machines.of("b").turnOff()
  await group.fence("b")
  await step("power cut", "start app")
  return { steps, switches: group.switches(), environments: environmentsOf(group.calls()) }
}

/** The variables of each kind of call on node a. Agents read a missing interval or check level as 0. */
function environmentsOf(calls: readonly Call[]) {
  const own = calls.filter(({ line }) => line.startsWith("a "))
  return Object.fromEntries(
    own.map(({ line, variables }) => {
      const all = { OCF_RESKEY_CRM_meta_interval: "0", OCF_CHECK_LEVEL: "0", ...variables }
      const compared = Object.entries(all).filter(([name]) => !uncompared.test(name))
      return [
        `${line.split(" ", 3).join(" ")} ${all.OCF_RESKEY_CRM_meta_interval}`,
        Object.fromEntries(compared),
      ]
    }),
  )
}

/** The first two are Pacemaker's own. It sets the third only for an action that has an `op`. */
const uncompared = /^OCF_RESKEY_(crm_feature_set|CRM_meta_on_node_uuid|CRM_meta_name)$/

const workplace = await createWorkplace("like-pacemaker")
let theirs: Awaited<ReturnType<typeof course>>
let ours: typeof theirs

beforeAll(async () => {
  const results = await sideBySide(workplace, loggedCib, course)
  theirs = results.theirs
  ours = results.ours
}, 900_000)

afterAll(() => removeWorkplace(workplace))

it("the same resources start and stop in the same order, and the same node has the address", () => {
  expect(
    Object.values(theirs.steps)
      .flatMap(({ holders }) => holders)
      .join(""),
  ).toBe("aaaabccbbc")
  expect(ours.steps).toEqual(theirs.steps)
})

it("a fence device that hangs is given up after its timeout, and the next level is used", () => {
  expect(theirs.switches).toEqual(["off plug-b", "hangs plug-c", "off plug-c"])
  expect(ours.switches).toEqual(theirs.switches)
})

it("[H7] starts, stops, probes and checks get the same OCF variables", () => {
  expect(theirs.environments["a monitor disk 2000"]).toMatchObject({
    OCF_RESKEY_text: awkwardText,
    OCF_CHECK_LEVEL: "20",
  })
  expect(ours.environments).toEqual(theirs.environments)
})
