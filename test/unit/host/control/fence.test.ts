import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { type FenceAction, runFenceAgent, shown } from "../../../../node-agent/host/control/fence/agent.ts"
import { FenceDevices } from "../../../../node-agent/host/control/fence/devices.ts"
import { problemsOfAgent } from "../../../../node-agent/host/control/fence/installed.ts"
import type { ControlEvent } from "../../../../node-agent/host/control/messages.ts"
import type { FenceDevice } from "../../../../protocol/configuration/cluster.ts"
import { err, ok } from "../../../../protocol/result.ts"
import { millis, nodeId } from "../../../../protocol/units.ts"
import { eventually } from "../fixtures.ts"

it("output of a fence agent is shown on one line without secrets, wherever it was cut off", () => {
  expect(shown("login\n  with hunter2 failed\n", ["hunter2"])).toBe("login; with *** failed")
  // The longer secret must go first, or its end would stay. One of them ends with a space.
  expect(shown("pass pass-word", ["pass", "pass-word "])).toBe("*** ***")
  const secret = "s3cr3t-".repeat(20)
  for (let before = 15_800; before <= 16_000; before += 1) {
    const text = shown(`${" ".repeat(before)}${secret}`.slice(0, 16_000), [secret])
    expect(text).not.toContain("s3")
  }
  expect(shown("x".repeat(16_000), [])).toHaveLength(2_000)
})

it("[S15] an agent that cannot say whether a node is off is refused", () => {
  const actions = (...names: string[]) =>
    `<resource-agent><actions>${names.map((name) => `<action name="${name}" />`).join("")}</actions></resource-agent>`
  expect(problemsOfAgent("fence_any", [], actions("off", "status", "monitor"))).toEqual([])
  expect(problemsOfAgent("fence_kdump", [], actions("off", "monitor"))).toEqual([
    "fence_kdump has no action status, so it can never confirm that a node is off; use another agent",
  ])
})

it("[S15] the plug of a node is not replaced by one among the parameters or secrets", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorumbeat-fence-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const [program, secretsFile] = [join(directory, "fence_own"), join(directory, "secrets")]
  writeFileSync(program, '#!/bin/sh\ncat > "$0.input"\n', { mode: 0o700 })
  writeFileSync(secretsFile, "password=x\nport=3\n", { mode: 0o400 })
  const device = {
    ...deviceOf("pdu"),
    agent: `../..${program}`,
    parameters: { plug: "2" },
    secretsFile,
    timeout: millis(30_000),
  }
  const inputFor = async (plug: string | undefined): Promise<string> => {
    expect(await runFenceAgent(device, "off", plug)).toEqual(ok(undefined))
    return readFileSync(`${program}.input`, "utf8")
  }
  expect(await inputFor("4")).toBe("password=x\nplug=4\naction=off\n")
  expect(await inputFor(undefined)).toBe("plug=2\npassword=x\nport=3\naction=off\n")
})

it("[S15] two devices of one level confirm only if both are off at the same time", async () => {
  const on = new Set<string>()
  const events: ControlEvent[] = []
  let rivalComes = true
  const devices = new FenceDevices({
    devices: [deviceOf("left"), deviceOf("right")],
    self: nodeId(1),
    log: () => undefined,
    emit: (event) => events.push(event),
    refusalOf: async () => undefined,
    // Two power supplies. Another coordinator turns the first one on again in between.
    run: async ({ name }, action: FenceAction) => {
      if (action === "off") on.delete(name)
      const isOff = !on.has(name)
      if (action === "status" && name === "left" && rivalComes) {
        rivalComes = false
        on.add("left")
      }
      return action !== "status" || isOff ? ok(undefined) : err("still on")
    },
  })
  await devices.fence(1, nodeId(2))
  await devices.fence(2, nodeId(2))
  expect(events).toEqual([
    { kind: "fence-failed", operation: 1, reason: "left: still on" },
    { kind: "fence-confirmed", operation: 2 },
  ])
})

it("[S15] a later level is tried when one of an earlier level fails; all of one level must confirm", async () => {
  const events: ControlEvent[] = []
  const turnedOff: string[] = []
  const logged: object[] = []
  const devices = new FenceDevices({
    devices: ["dead", "first"].map((name) => deviceOf(name)),
    self: nodeId(1),
    log: (level, event, fields) => logged.push({ level, event, ...fields }),
    emit: (event) => events.push(event),
    refusalOf: async () => undefined,
    run: async ({ name }, action) => {
      if (name === "dead") return err("no answer")
      if (action === "off") turnedOff.push(name)
      return ok(undefined)
    },
  })
  onTestFinished(() => devices.close())
  await devices.fence(1, nodeId(2))
  const later = ["left", "right"].map((name) => ({ ...deviceOf(name), level: 2 }))
  devices.configure([deviceOf("dead"), deviceOf("first"), ...later])
  await devices.fence(2, nodeId(2))
  expect(events.filter(({ kind }) => kind !== "fence-device-checked")).toEqual([
    { kind: "fence-failed", operation: 1, reason: "dead: no answer" },
    { kind: "fence-confirmed", operation: 2 },
  ])
  expect(turnedOff).toEqual(["left", "right"])
  expect(logged[0]).toMatchObject({ level: "warn", event: "fence-level-failed", fence_level: 1 })
})

it("[LC10] other devices are checked immediately, and a problem ends with its device", async () => {
  const events: ControlEvent[] = []
  const checked: string[] = []
  const devices = new FenceDevices({
    devices: [deviceOf("left"), deviceOf("right")],
    self: nodeId(1),
    log: () => undefined,
    emit: (event) => events.push(event),
    refusalOf: async () => undefined,
    run: async ({ name }) => {
      checked.push(name)
      return name === "left" ? err("no answer") : ok(undefined)
    },
  })
  onTestFinished(() => devices.close())
  devices.start()
  await eventually(() => events.length === 1)
  devices.configure([deviceOf("left"), deviceOf("right")])
  expect(checked).toEqual(["left", "right"])
  devices.configure([deviceOf("right"), deviceOf("new")])
  await eventually(() => checked.length === 4)
  expect(checked).toEqual(["left", "right", "right", "new"])
  expect(events).toEqual([
    { kind: "fence-device-checked", device: "left", problem: "no answer" },
    { kind: "fence-device-checked", device: "left", problem: undefined },
  ])
  await devices.fence(1, nodeId(2))
  expect(events.at(-1)).toEqual({ kind: "fence-confirmed", operation: 1 })
})

it("[S15] a device whose check fails is not used, although it would confirm, until a check succeeds", async () => {
  const events: ControlEvent[] = []
  const actions: FenceAction[] = []
  let isWorking = false
  const devices = new FenceDevices({
    devices: [deviceOf("pdu")],
    self: nodeId(1),
    log: () => undefined,
    emit: (event) => events.push(event),
    refusalOf: async () => undefined,
    run: async (_device, action) => {
      actions.push(action)
      return action === "monitor" && !isWorking ? err("no outlets") : ok(undefined)
    },
  })
  onTestFinished(() => devices.close())
  devices.start()
  await eventually(() => events.length === 1)
  await devices.fence(1, nodeId(2))
  isWorking = true
  await devices.fence(2, nodeId(2))
  await devices.fence(3, nodeId(2))
  expect(events).toEqual([
    { kind: "fence-device-checked", device: "pdu", problem: "no outlets" },
    { kind: "fence-failed", operation: 1, reason: "pdu: no outlets" },
    { kind: "fence-device-checked", device: "pdu", problem: undefined },
    { kind: "fence-confirmed", operation: 2 },
    { kind: "fence-confirmed", operation: 3 },
  ])
  expect(actions).toEqual(["monitor", "monitor", "monitor", "off", "status", "off", "status"])
})

function deviceOf(name: string): FenceDevice {
  return {
    name,
    agent: "fence_any",
    level: 1,
    action: "off",
    delay: millis(0),
    timeout: millis(1_000),
    monitorInterval: millis(60_000),
    parameters: {},
    secretsFile: undefined,
    nodes: [{ node: nodeId(2), plug: undefined }],
  }
}
