/** The stops that the control process decides alone, and what it reports of strays, with real programs. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, onTestFinished, test } from "vitest"
import type { ControlEvent } from "../../../../node-agent/control/messages.ts"
import { Clones } from "../../../../node-agent/control/services/clones.ts"
import { ServiceRunners } from "../../../../node-agent/control/services/runners.ts"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { after, millis, nodeId, serviceName, siteId } from "../../../../protocol/units.ts"
import { clusterConfig, eventually, temporaryDirectory } from "../fixtures.ts"

const [disk, shop] = [serviceName("disk"), serviceName("shop")]

/** Each service runs while the file of its name exists. The shop stops slowly, and not while `stuck` exists. */
async function running({ clone = false } = {}) {
  const directory = temporaryDirectory()
  const path = (name: string) => join(directory, name)
  const shell = (line: string) => ["/bin/sh", "-c", `cd ${directory} && ${line}`]
  const resource = (name: string, first: string) => ({
    ...{ kind: "command", name, start: shell(`touch ${name}`), monitor_interval_ms: 100 },
    stop: shell(`${first} && rm -f ${name} && echo ${name} >> stops`),
    monitor: shell(`test -e ${name} || exit 7`),
  })
  const configWith = (first: string) =>
    clusterConfig({
      service: [
        { name: disk, resource: [resource(disk, first)], ...(clone && { clone }) },
        {
          name: shop,
          after: [disk],
          only_with: [disk],
          resource: [resource(shop, "sleep 0.3 && test ! -e stuck")],
        },
      ],
    })
  const events: ControlEvent[] = []
  const options = {
    ...{ config: configWith("true"), node: { id: nodeId(1), name: "a1", site: siteId("a") } },
    ...{ runtimeDirectory: temporaryDirectory(), replicationPasswords: () => [], log: () => undefined },
    emit: (event: ControlEvent) => void events.push(event),
  }
  const runners = new ServiceRunners(options, () => Promise.reject(new Error("no command is expected")))
  const clones = new Clones(options)
  const exit = () => runners.shutDown().then(() => clones.shutDown())
  onTestFinished(() => {
    rmSync(path("stuck"), { force: true })
    return exit()
  })
  await runners.discover([])
  clones.start([])
  clones.keep(disk, "run")
  for (const name of [disk, shop])
    runners.get(name)?.start(1, "0.0.1.1", after(monotonicNow(), millis(60_000)))
  await eventually(
    () =>
      events.filter((each) => each.kind === "service-started" || ("runs" in each && each.runs)).length === 2,
  )
  const stops = () =>
    existsSync(path("stops")) ? readFileSync(path("stops"), "utf8").trim().split("\n") : []
  return { runners, clones, events, path, stops, exit, changed: configWith(":") }
}

test.each(["exits", "removes both"])(
  "[S38] a control process that %s stops the dependent first",
  async (how) => {
    const { runners, stops, exit } = await running()
    if (how === "removes both") runners.configure(clusterConfig())
    await exit()
    expect(stops()).toEqual([shop, disk])
  },
)

test.each([false, true])("[S38] it leaves what a failed dependent needs (clone: %s)", async (clone) => {
  const { path, stops, exit } = await running({ clone })
  writeFileSync(path("stuck"), "")
  await exit()
  expect(stops()).toEqual([])
})

test.each(["fails", "changes"])("[S38] a clone that %s is stopped after its dependent", async (how) => {
  const { runners, clones, events, path, stops, changed } = await running({ clone: true })
  events.length = 0
  if (how === "fails") rmSync(path(disk))
  else clones.configure(changed)
  await eventually(() => events.some((each) => each.kind === "clone-told" && !each.runs))
  // Longer than the clone's backoff.
  await sleep(1_200)
  runners.get(shop)?.stop(2)
  await eventually(() => stops().length === 2)
  expect(stops()).toEqual([shop, disk])
})

test("[S39] the monitors report when a failed resource runs again", async () => {
  const { events, path } = await running()
  rmSync(path(shop))
  await eventually(() => events.some(({ kind }) => kind === "service-died"))
  writeFileSync(path(shop), "")
  await eventually(() => events.some(({ kind }) => kind === "service-as-expected"))
})
