/**
 * An answer counts only while its question holds. The dashboard's server is real, the
 * cluster is simulated, and the operations are mocks.
 */
import { once } from "node:events"
import type { AddressInfo } from "node:net"
import { expect, onTestFinished, test, vi } from "vitest"
import { Operations } from "../../../node-agent/cli/dashboard/operations.ts"
import { createDashboard } from "../../../node-agent/cli/dashboard/server.ts"
import { Sessions } from "../../../node-agent/cli/dashboard/sessions.ts"
import type { Views } from "../../../node-agent/cli/dashboard/views.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { basisHeader, basisOf, situationChanged } from "../../../worker/portable/dashboard/basis.ts"
import type { Attributes, Child } from "../../../worker/portable/dashboard/element.ts"
import type { Overview } from "../../../worker/portable/dashboard/overview.ts"
import { draw } from "../../../worker/portable/dashboard/pages/index.ts"
import type { World } from "../world/world.ts"
import { played, type SceneName } from "./scenes.ts"

const attributesIn = (root: Child): readonly Attributes[] =>
  typeof root === "object" ? [root.attributes, ...root.children.flatMap(attributesIn)] : []

/** The dashboard of n2. */
async function dashboard(scene: SceneName) {
  const worlds: World[] = []
  const { answer, config } = played(scene, (each) => worlds.push(each))
  const world = worlds[0] as World
  const changes: { overview?: Partial<Overview> } = {}
  const view = (kind: "overview" | "heartbeats") => {
    const status = statusOf(world.core(2), localTime(world.host(2), world.now))
    const picture = { ...overviewOf({ ...answer, status }, config, world.now), ...changes.overview }
    return { page: { kind, picture, canOperate: true }, now: world.now }
  }
  const sessions = new Sessions(() => 0, false)
  const operations = new Operations("")
  vi.spyOn(operations, "carryOut").mockResolvedValue({ message: "done", isDone: true })
  const views = { live: view } as unknown as Views
  const server = createDashboard({ sessions, views, operations, assets: "", tls: undefined })
  // The simulation blocks the event loop, so an idle connection would be closed just as it is used again.
  server.keepAliveTimeout = 0
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close().closeAllConnections())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const [cookie = ""] = sessions.open(sessions.invite("ann"))?.split(";") ?? []
  /** Opens the question of a button. `yes` answers it. */
  const press = (label: string, kind: "overview" | "heartbeats" = "overview") => {
    const found = attributesIn(draw(view(kind).page, world.now)).find((each) => each["aria-label"] === label)
    if (found === undefined) throw new Error(`there is no button "${label}"`)
    const { method, path, body } = JSON.parse(String(found["data-request"]))
    const basis = basisOf(found["data-confirm"], found["data-basis"])
    const headers = { cookie, origin, ...(basis === undefined ? {} : { [basisHeader]: basis }) }
    const yes = async (): Promise<string> => {
      const response = await fetch(`${origin}/${path}`, { method, headers, body: JSON.stringify(body) })
      return ((await response.json()) as { message: string }).message
    }
    return { question: found["data-confirm"], yes }
  }
  return { world, press, changes }
}

test("that a node is off is confirmed only for the loss that was asked about", async () => {
  const { world, press } = await dashboard("blocked")
  const first = press("Confirm that it is off: n1")
  world.run(10_000)
  expect(await first.yes()).toBe("done")
  world.start(1)
  world.run(20_000)
  expect(await first.yes()).toBe(situationChanged)
  world.command(2, { kind: "service-move", service: serviceName("api"), to: nodeId(1) })
  world.run(10_000)
  world.powerOff(1)
  world.run(8_000)
  const second = press("Confirm that it is off: n1")
  expect(second.question).toBe(first.question)
  expect([await first.yes(), await second.yes()]).toEqual([situationChanged, "done"])
})

test("a standby is refused if its effect is no longer the one in the question", async () => {
  const { world, press } = await dashboard("pair")
  const standby = press("Standby: n1")
  world.run(10_000)
  expect(await standby.yes()).toBe("done")
  expect(await press("Maintenance: web").yes()).toBe("done")
  world.command(2, { kind: "node-standby", node: nodeId(2) })
  world.run(2_000)
  expect(await standby.yes()).toBe(situationChanged)
})

test("the question about a link names its addresses, and holds for one configuration", async () => {
  const { press, changes } = await dashboard("pair")
  const addresses = [1, 2].map((id) => ({ node: `n${id}`, links: [`10.0.0.${id}`, `10.1.0.${id}`] }))
  changes.overview = { addresses }
  const removal = press("Remove: link 2", "heartbeats")
  expect(removal.question).toContain("Remove link 2 (n1 10.1.0.1, n2 10.1.0.2)?")
  expect(await removal.yes()).toBe("done")
  changes.overview = { addresses, checksum: "another" }
  expect(await removal.yes()).toBe(situationChanged)
})
