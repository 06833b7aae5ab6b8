import { describe, expect, it } from "vitest"
import { checkUnit } from "../../../node-agent/resources/systemd/check.ts"
import type { SystemdResource } from "../../../node-agent/resources/systemd/description.ts"
import { millis } from "../../../protocol/units.ts"
import { showing } from "../../support/drivers/shown-units.ts"

const limit = millis(20_000)
const resource: SystemdResource = {
  kind: "systemd",
  name: "db",
  unit: "db.service",
  startTimeout: limit,
  stopTimeout: limit,
  monitorTimeout: limit,
  monitorInterval: limit,
}
const usable = {
  UnitFileState: "disabled",
  WantedBy: "",
  RequiredBy: "",
  Type: "simple",
  RemainAfterExit: "no",
  TimeoutStopUSec: "20s",
}

describe("[H7] a unit", () => {
  it.each<[string, object, RegExp | undefined]>([
    ["is usable", {}, undefined],
    ["is unknown", { LoadState: "not-found" }, /no such unit/],
    ["has no file", { UnitFileState: "" }, undefined],
    ["refuses a stop", { RefuseManualStop: "yes" }, /cannot control/],
    ["is enabled", { UnitFileState: "enabled" }, /is enabled/],
    ["is masked", { LoadState: "masked" }, /is masked/],
    ["is generated but does not start at boot", { UnitFileState: "generated" }, undefined],
    ["ends after its start", { Type: "oneshot" }, /set RemainAfterExit=yes/],
  ])("that %s", async (_what, properties, problem) => {
    const { problems, warnings } = await check(properties)
    expect(problems).toEqual(problem === undefined ? [] : [expect.stringMatching(problem)])
    expect(warnings).toEqual([])
  })

  it.each([
    ["1min 30s", "90000 ms"],
    ["20.5s", "20500 ms"],
    ["infinity", "no limit"],
  ])("that may take %s to stop gets a warning", async (TimeoutStopUSec, words) => {
    const { problems, warnings } = await check({ TimeoutStopUSec })
    expect(problems).toEqual([])
    expect(warnings).toEqual([expect.stringContaining(`db.service has ${words} to stop`)])
  })
})

describe("[SU7] a unit gets a warning", () => {
  const boot = { Id: "multi-user.target", UnitFileState: "static", ActiveState: "active" }
  const parent = { Id: "all.service", UnitFileState: "enabled", ActiveState: "active" }
  const socket = { Id: "db.socket", UnitFileState: "enabled", ActiveState: "active" }
  const group = { Type: "oneshot", RemainAfterExit: "yes" }

  it.each<[string, object, readonly object[], RegExp]>([
    [
      "if it stands for others, which may end",
      { ...group, ConsistsOf: "db@1.service db@2.service" },
      [],
      /stays active without a process.*: db@1.service or db@2.service$/,
    ],
    ["if it runs nothing", group, [], /name the unit that runs the program$/],
    [
      "if an enabled one starts it",
      { UnitFileState: "enabled-runtime", WantedBy: "all.service" },
      [parent],
      /with all.service, also at boot, .*; remove that dependency$/,
    ],
    [
      "if it is an init script of the boot",
      { UnitFileState: "generated", WantedBy: boot.Id },
      [boot],
      /update-rc.d/,
    ],
    ["if it is in /etc/fstab", { UnitFileState: "generated", RequiredBy: boot.Id }, [boot], /noauto/],
    ["if it is an alias", { Id: "real.service", UnitFileState: "enabled" }, [], /name real.service instead/],
    ["if its worker stays", { Requires: "worker.service" }, [], /give it PartOf=db.service/],
    ["if its start may be slow", { TimeoutStartUSec: "5min" }, [], /start_timeout_ms to 300000/],
    ["if its start has no limit", { TimeoutStartUSec: "infinity" }, [], /start_timeout_ms to 600000/],
    ["if it belongs to the boot", { WantedBy: "multi-user.target" }, [boot], /with multi-user.target, /],
    [
      "if a socket starts it",
      { TriggeredBy: "db.socket" },
      [socket],
      /^db.socket starts db.service .*`systemctl disable db.socket`$/,
    ],
  ])("%s", async (_what, properties, starters, warning) => {
    const { problems, warnings } = await check(properties, starters)
    expect(problems).toEqual([])
    expect(warnings).toEqual([expect.stringMatching(warning)])
  })

  it("that names the file for a server of Debian's PostgreSQL", async () => {
    const { warnings } = await check({ WantedBy: "all.service" }, [parent], "postgresql@15-main.service")
    expect(warnings).toEqual([expect.stringContaining("write manual to /etc/postgresql/15/main/start.conf")])
  })

  it("only for starters that act without the cluster", async () => {
    const ours = { Id: "ours.service", UnitFileState: "disabled", ActiveState: "active" }
    const timer = { Id: "db.timer", UnitFileState: "disabled", ActiveState: "inactive" }
    const { warnings } = await check({ RequiredBy: "ours.service", TriggeredBy: "db.timer" }, [ours, timer])
    expect(warnings).toEqual([])
  })
})

/** With the output of `systemctl show` for a usable unit, changed by `properties`, and for its starters. */
function check(properties: object, starters: readonly object[] = [], unit = "db.service") {
  const others = Object.fromEntries(starters.map((each) => [(each as { Id: string }).Id, each]))
  return checkUnit(showing({ ...others, [unit]: { ...usable, ...properties } }), { ...resource, unit }, [])
}
