/** [H21] Live changes that follow each other faster than the control process carries them out. */
import { existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import { Clones } from "../../../../node-agent/host/control/clones.ts"
import type { ControlEvent } from "../../../../node-agent/host/control/messages.ts"
import { type RunnersOptions, ServiceRunners } from "../../../../node-agent/host/control/runners.ts"
import { nodeId, serviceName, siteId } from "../../../../protocol/units.ts"
import { clusterConfig, eventually, temporaryDirectory } from "../fixtures.ts"

/** Each of these is `service~resource`. */
function configWith(resources: readonly string[], more: object = {}) {
  const programs = { start: ["/bin/true"], stop: ["/bin/true"], monitor: ["/bin/sh", "-c", "exit 7"] }
  const service = resources.map((each) => {
    const [name, resource] = each.split("~")
    return { name, resource: [{ kind: "command", name: resource, ...programs }], ...more }
  })
  return clusterConfig({ service })
}

function optionsOf() {
  const events: ControlEvent[] = []
  const runtimeDirectory = temporaryDirectory()
  const options: RunnersOptions = {
    ...{ config: clusterConfig(), node: { id: nodeId(1), name: "a1", site: siteId("a") }, runtimeDirectory },
    ...{ replicationPasswords: () => [], log: () => undefined, emit: (event) => events.push(event) },
  }
  const output = join(runtimeDirectory, "output")
  return { options, events, outputs: () => (existsSync(output) ? readdirSync(output) : []) }
}

test("[H21] leave only the services of the last one", async () => {
  const { options, events, outputs } = optionsOf()
  const runners = new ServiceRunners(options, () => Promise.reject(new Error("no command is expected")))
  onTestFinished(() => runners.shutDown())
  runners.configure(configWith(["gone~one", "changed~one"]))
  runners.configure(configWith(["changed~two"]))
  await eventually(() => events.length === 2)
  expect(runners.get(serviceName("gone"))).toBeUndefined()
  expect(outputs()).toEqual(["changed~two.out"])
})

test("[H21] leave only the clones of the last one", async () => {
  const { options, events, outputs } = optionsOf()
  const clones = new Clones(options)
  onTestFinished(() => clones.shutDown())
  clones.start([])
  clones.configure(configWith(["gone~one", "changed~one"], { clone: true }))
  clones.configure(configWith(["changed~two"], { clone: true }))
  await eventually(() => events.length > 0)
  expect(outputs()).toEqual(["changed~two.out"])
})
