import { describe, expect, it } from "vitest"
import type { SystemdResource } from "../../../node-agent/resources/systemd/description.ts"
import { checkUnit, readProperties } from "../../../node-agent/resources/systemd/unit-properties.ts"
import { millis } from "../../../protocol/units.ts"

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
    ["is unknown", { UnitFileState: "" }, /no such unit/],
    ["is enabled", { UnitFileState: "enabled" }, /is enabled/],
    ["is masked", { UnitFileState: "masked" }, /is masked/],
    ["is masked until the next boot", { UnitFileState: "masked-runtime" }, /is masked/],
    ["is an init script", { UnitFileState: "generated", WantedBy: "multi-user.target" }, /is generated/],
    ["is in /etc/fstab", { UnitFileState: "generated", RequiredBy: "local-fs.target" }, /noauto/],
    ["is generated but does not start at boot", { UnitFileState: "generated" }, undefined],
    ["ends after its start", { Type: "oneshot" }, /set RemainAfterExit=yes/],
    ["ends after its start and stays active", { Type: "oneshot", RemainAfterExit: "yes" }, undefined],
  ])("that %s", (_what, properties, problem) => {
    const { problems, warnings } = check(properties)
    expect(problems).toEqual(problem === undefined ? [] : [expect.stringMatching(problem)])
    expect(warnings).toEqual([])
  })

  it.each([
    ["1min 30s", "90000 ms"],
    ["20.5s", "20500 ms"],
    ["infinity", "no limit"],
  ])("that may take %s to stop gets a warning", (TimeoutStopUSec, words) => {
    const { problems, warnings } = check({ TimeoutStopUSec })
    expect(problems).toEqual([])
    expect(warnings).toEqual([expect.stringContaining(`db.service has ${words} to stop`)])
  })
})

describe("[H7] a unit gets a warning", () => {
  const boot = { Id: "multi-user.target", UnitFileState: "static", ActiveState: "active" }
  const parent = { Id: "all.service", UnitFileState: "enabled", ActiveState: "active" }
  const socket = { Id: "db.socket", UnitFileState: "enabled", ActiveState: "active" }
  const group = { Type: "oneshot", RemainAfterExit: "yes" }

  it.each<[string, object, readonly object[], RegExp]>([
    [
      "if it stands for others, which may end",
      { ...group, ConsistsOf: "db@1.service db@2.service" },
      [],
      /would not notice; .*: db@1.service or db@2.service$/,
    ],
    [
      "if it runs nothing",
      { ...group, ExecStart: "{ path=/bin/true ; argv[]=/bin/true ; }" },
      [],
      /for example postgresql@15-main.service$/,
    ],
    [
      "if an enabled one starts it",
      { UnitFileState: "enabled-runtime", WantedBy: "all.service" },
      [parent],
      /with all.service, also at boot, .*; remove that dependency$/,
    ],
    ["if it belongs to the boot", { WantedBy: "multi-user.target" }, [boot], /with multi-user.target, /],
    [
      "if a socket starts it",
      { TriggeredBy: "db.socket" },
      [socket],
      /^db.socket starts db.service .*`systemctl disable --now db.socket`$/,
    ],
  ])("%s", (_what, properties, starters, warning) => {
    const { problems, warnings } = check(properties, starters)
    expect(problems).toEqual([])
    expect(warnings).toEqual([expect.stringMatching(warning)])
  })

  it("that names the file for a server of Debian's PostgreSQL", () => {
    const { warnings } = check({ WantedBy: "all.service" }, [parent], "postgresql@15-main.service")
    expect(warnings).toEqual([expect.stringContaining("write manual to /etc/postgresql/15/main/start.conf")])
  })

  it("only for starters that act without the cluster", () => {
    const ours = { Id: "ours.service", UnitFileState: "disabled", ActiveState: "active" }
    const timer = { Id: "db.timer", UnitFileState: "disabled", ActiveState: "inactive" }
    const { warnings } = check({ RequiredBy: "ours.service", TriggeredBy: "db.timer" }, [ours, timer])
    expect(warnings).toEqual([])
  })
})

/** With the output of `systemctl show` for a usable unit, changed by `properties`, and for its starters. */
function check(properties: object, starters: readonly object[] = [], unit = "db.service") {
  const shown = (each: object) =>
    readProperties(
      Object.entries(each)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(""),
    )
  return checkUnit({ ...resource, unit }, shown({ ...usable, ...properties }), starters.map(shown))
}
