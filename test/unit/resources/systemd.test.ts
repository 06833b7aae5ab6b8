// systemctl and the control group are stand-ins. The virtual machine of test/vm has the real ones.

import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { failureOf } from "../../../node-agent/resources/resource.ts"
import { SystemdResource } from "../../../node-agent/resources/systemd/driver.ts"
import { millis } from "../../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../../support/driver-context.ts"
import { temporaryDirectory } from "../host/fixtures.ts"

/**
 * Its systemctl prints `shown`, or what `shows` sets later, and `stop` exits with `stopStatus`. The control group reports `populated`.
 */
function unit(
  shown: Readonly<Record<string, string>>,
  populated?: boolean,
  { stopStatus = 0, mounted = "cgroup" }: { readonly stopStatus?: number; readonly mounted?: string } = {},
) {
  const directory = temporaryDirectory()
  const group = join(directory, mounted, "system.slice/db.service")
  mkdirSync(group, { recursive: true })
  if (populated !== undefined)
    writeFileSync(join(group, "cgroup.events"), `populated ${populated ? 1 : 0}\nfrozen 0\n`)
  const shows = (properties: Readonly<Record<string, string>>): void => {
    const lines = Object.entries(properties).map(([name, value]) => `${name}=${value}\n`)
    writeFileSync(join(directory, "shown"), lines.join(""))
  }
  shows(shown)
  const systemctl = join(directory, "systemctl")
  const script = `#!/bin/sh\ncase $1 in\nshow) cat ${directory}/shown ;;\nstop) exit ${stopStatus} ;;\nesac\n`
  writeFileSync(systemctl, script, { mode: 0o755 })
  const limits = {
    startTimeout: millis(5_000),
    stopTimeout: millis(5_000),
    monitorTimeout: millis(5_000),
    monitorInterval: millis(60_000),
  }
  const resource = new SystemdResource(
    { kind: "systemd", name: "db", unit: "db.service", ...limits },
    contextOf(directory),
    { systemctl, controlGroups: join(directory, "cgroup") },
  )
  return Object.assign(resource, { shows })
}

const inactive = { ActiveState: "inactive", ControlGroup: "/system.slice/db.service", Slice: "system.slice" }
const forgotten = { ...inactive, ControlGroup: "" }
const stillRuns = "the unit is inactive, but some of its processes still run; check its KillMode"

describe("[H7] a unit", () => {
  it("that is inactive but has processes left, with control groups of version 1", async () => {
    const resource = unit(inactive, true, { mounted: "cgroup/unified" })
    expect(await resource.monitor()).toEqual({ kind: "failed", reason: stillRuns })
  })

  it.each<[string, Readonly<Record<string, string>>, boolean | undefined, object]>([
    ["active", { ActiveState: "active" }, true, { kind: "running" }],
    ["reloading", { ActiveState: "reloading" }, true, { kind: "running" }],
    [
      "on its way",
      { ActiveState: "deactivating" },
      true,
      { kind: "changing", reason: "monitor: the unit is deactivating" },
    ],
    ["inactive, its group gone", inactive, undefined, { kind: "stopped" }],
    ["inactive, its group empty", inactive, false, { kind: "stopped" }],
    ["failed", { ...inactive, ActiveState: "failed" }, false, { kind: "stopped" }],
    [
      "inactive, with processes left (KillMode=process)",
      inactive,
      true,
      { kind: "failed", reason: stillRuns },
    ],
    ["inactive, and systemd has forgotten the group", forgotten, true, { kind: "failed", reason: stillRuns }],
  ])("that is %s", async (_, shown, populated, expected) => {
    const resource = unit(shown, populated)
    expect(await resource.monitor()).toEqual(expected)
  })

  it.each<[string, () => SystemdResource, string | undefined]>([
    ["has ended", () => unit(inactive, false), undefined],
    ["left processes behind", () => unit(inactive, true), stillRuns],
    ["was restarted meanwhile", () => unit({ ActiveState: "active" }, true), "the unit is active again"],
    ["systemd does not know", () => unit(forgotten, undefined, { stopStatus: 5 }), undefined],
    ["systemd has forgotten while it runs", () => unit(forgotten, true, { stopStatus: 5 }), stillRuns],
    ["could not be stopped", () => unit(inactive, true, { stopStatus: 1 }), "systemctl: exit status 1"],
  ])("[H6] a stop of a unit that %s", async (_, made, expected) => {
    const resource = made()
    expect(await failureOf(resource.stop("1.1.1"))).toBe(expected)
  })

  it("is started with the epoch in its file of variables", async () => {
    const resource = unit(inactive)
    expect(await failureOf(resource.start(rightOf("1.2.3"), signal))).toBeUndefined()
  })

  it("that dies again and again has failed, although systemd restarts it each time", async () => {
    const resource = unit(inactive)
    const look = (ActiveState: string, NRestarts: number) => {
      resource.shows({ ActiveState, NRestarts: String(NRestarts) })
      return resource.monitor("1.2.3")
    }
    const reason = "monitor: systemd had to restart the unit 3 times in a row"
    await failureOf(resource.start(rightOf("1.2.3"), signal))
    expect(await look("active", 5)).toEqual({ kind: "running" })
    expect(await look("activating", 6)).toMatchObject({ kind: "changing" })
    expect(await look("active", 7)).toEqual({ kind: "running" })
    expect(await look("activating", 8)).toEqual({ kind: "failed", reason })
    expect(await look("active", 8)).toEqual({ kind: "failed", reason })

    resource.shows(inactive)
    expect(await failureOf(resource.stop("1.2.3"))).toBeUndefined()
    // Started by an operator, it has to be found and stopped.
    for (const count of [0, 4, 8]) expect(await look("active", count)).toEqual({ kind: "running" })
    resource.shows(inactive)
    await failureOf(resource.start(rightOf("1.2.4"), signal))
    expect(await look("active", 0)).toEqual({ kind: "running" })
  })
})
