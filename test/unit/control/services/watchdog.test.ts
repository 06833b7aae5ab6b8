/** The watchdog of a dead agent, with real programs. Plain files stand in for the devices. */
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, test } from "vitest"
import { ServiceRunners } from "../../../../node-agent/control/services/runners.ts"
import type { WatchdogReport } from "../../../../node-agent/status/report/host-status.ts"
import { nodeId, siteId } from "../../../../protocol/units.ts"
import { clusterConfig, temporaryDirectory } from "../fixtures.ts"

test.each([
  { stop: "rm fenced", written: "V" },
  { stop: "false", written: "" },
])(
  "[WD3] after `$stop`, the devices get $written without waiting for other services",
  { timeout: 90_000 },
  async ({ stop, written }) => {
    const directory = temporaryDirectory()
    const path = (name: string) => join(directory, name)
    const shell = (line: string) => ["/bin/sh", "-c", `cd ${directory} && ${line}`]
    const service = (name: string, stop: string) => ({
      name,
      resource: [
        {
          kind: "command",
          name,
          start: shell("true"),
          stop: shell(stop),
          monitor: shell(`test -e ${name} || exit 7`),
        },
      ],
    })
    for (const name of ["dog", "softdog", "fenced", "slow"]) writeFileSync(path(name), "")
    const config = clusterConfig({
      service: [
        service("fenced", stop),
        service("slow", `until [ "$(cat dog)" = "${written}" ]; do sleep 0.1; done; rm slow`),
      ],
    })
    const services = config.services.map((each) =>
      each.name === "fenced" ? { ...each, proof: { kind: "watchdog" } as const } : each,
    )
    const runners = new ServiceRunners(
      {
        config: { ...config, services },
        node: { id: nodeId(1), name: "a1", site: siteId("a") },
        runtimeDirectory: temporaryDirectory(),
        replicationPasswords: () => [],
        log: () => undefined,
        emit: () => undefined,
      },
      () => Promise.reject(new Error("no command is expected")),
    )
    await runners.discover([])
    runners.watchdog.see({
      state: "armed",
      device: path("dog"),
      backup: { device: path("softdog") },
    } as WatchdogReport)
    await runners.shutDown()
    expect(["dog", "softdog"].map((name) => readFileSync(path(name), "utf8"))).toEqual([written, written])
    expect(existsSync(path("slow"))).toBe(false)
  },
)
