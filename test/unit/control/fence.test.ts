import { spawnSync } from "node:child_process"
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { type FenceAction, runFenceAgent, shown } from "../../../node-agent/control/fence/agent.ts"
import { FenceDevices } from "../../../node-agent/control/fence/devices.ts"
import { addressingIn, addressingOf, problemsOfAgent } from "../../../node-agent/control/fence/installed.ts"
import type { ControlEvent } from "../../../node-agent/control/messages.ts"
import type { FenceDevice } from "../../../protocol/configuration/cluster.ts"
import { err, ok } from "../../../protocol/result.ts"
import { millis, nodeId } from "../../../protocol/units.ts"
import { eventually, inMilliseconds, temporaryDirectory } from "./fixtures.ts"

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
    expect(await runFenceAgent(device, "off", plug === undefined ? {} : { plug })).toEqual(ok(undefined))
    return readFileSync(`${program}.input`, "utf8")
  }
  expect(await inputFor("4")).toBe("password=x\nplug=4\naction=off\n")
  expect(await inputFor(undefined)).toBe("plug=2\npassword=x\nport=3\naction=off\n")
})

it("[S37] a fence agent has a memory limit", async () => {
  const { device } = scripted('test "$(ulimit -d)" != unlimited')
  expect(await runFenceAgent(device, "monitor", {})).toEqual(ok(undefined))
})

it("[S41] a call ends with its timeout although the control process is stalled", async () => {
  const { device, program } = scripted('sleep 3; touch "$0.off"')
  const outcome = runFenceAgent({ ...device, timeout: millis(100) }, "off", {})
  spawnSync("sleep", ["4"])
  expect(existsSync(`${program}.off`)).toBe(false)
  expect(await outcome).toMatchObject({ kind: "error" })
}, 30_000)

it("[S42] a device is not used if its agent was killed before it printed its metadata", async () => {
  expect(await addressingOf(scripted("kill -9 $$").device, nodes)).toMatchObject({ kind: "error" })
  expect(await addressingOf(scripted("exit 1").device, nodes)).toMatchObject({ kind: "ok" })
})

function scripted(text: string) {
  const program = join(temporaryDirectory(), "fence_own")
  writeFileSync(program, `#!/bin/sh\n${text}\n`, { mode: 0o700 })
  return { program, device: { ...deviceOf("pdu"), agent: `../..${program}`, timeout: millis(30_000) } }
}

it("[S15] two devices of one level confirm only if both are off at the same time", async () => {
  // Two power supplies. Another coordinator turns the first one on again in between.
  let asked = 0
  const { fence } = rack([deviceOf("left"), deviceOf("right")], (call) =>
    call === "left status a2" && ++asked === 2 ? ok("on") : undefined,
  )
  expect(await fence()).toBe("left: fence_any status: still on")
  expect(await fence()).toBe("confirmed")
})

it("[S15] a later level is tried when one of an earlier level fails; all of one level must confirm", async () => {
  const first = [deviceOf("dead"), deviceOf("first")]
  const { fence, devices, offs, logged } = rack(first, failing("dead"))
  expect(await fence()).toBe("dead: no answer")
  devices.configure(
    configOf([...first, ...["left", "right"].map((name) => ({ ...deviceOf(name), level: 2 }))]),
  )
  expect(await fence()).toBe("confirmed")
  expect(offs()).toEqual(["left off a2", "right off a2"])
  expect(logged[0]).toEqual({
    event: "fence-level-failed",
    target: "a2",
    fence_level: 1,
    reason: "dead: no answer",
  })
})

it("[LC10] new devices are checked immediately, and a problem ends with its device", async () => {
  const { fence, devices, calls, problems } = rack([deviceOf("left"), deviceOf("right")], failing("left"))
  devices.start()
  await eventually(() => calls.length === 3)
  expect(problems()).toEqual(["left: no answer"])
  devices.configure(configOf([deviceOf("right"), deviceOf("new")]))
  await eventually(() => calls.length >= 5)
  expect(calls.slice(3)).toEqual(["new monitor", "new status a2"])
  expect(problems()).toEqual([])
  expect(await fence()).toBe("confirmed")
})

it("[S15] a device whose check fails is not used, although it would confirm, until a check succeeds", async () => {
  let isWorking = false
  const { fence, calls, problems } = rack([deviceOf("pdu")], (call) =>
    isWorking ? undefined : failing("monitor")(call),
  )
  expect(await fence()).toBe("pdu: no answer")
  expect(problems()).toEqual(["pdu: no answer"])
  isWorking = true
  expect([await fence(), await fence()]).toEqual(["confirmed", "confirmed"])
  expect(problems()).toEqual([])
  expect(calls.map((call) => call.split(" ")[1])).toEqual([
    "monitor",
    "monitor",
    "off",
    "status",
    "off",
    "status",
  ])
})

it.each([undefined, -1])(
  "[S40] each level needs its own permit, and does not act on one for %s ms",
  async (time) => {
    const { fence, offs, permits } = rack(
      [deviceOf("bmc"), { ...deviceOf("pdu"), level: 2 }],
      failing("bmc off"),
    )
    permits.push(20_000, time)
    expect(await fence()).toBe("the right to fence has ended")
    expect(offs()).toEqual(["bmc off a2"])
  },
)

it("[S40] a device that was removed during its delay is not called", async () => {
  const { fence, devices, offs } = rack([{ ...deviceOf("pdu"), delay: millis(10) }])
  const outcome = fence()
  devices.configure(configOf([]))
  expect(await outcome).toContain("were changed")
  expect(offs()).toEqual([])
})

it("[S42] a wrong plug is found by the regular check, and the device is still used for other nodes", async () => {
  const { fence, devices, problems } = rack([shared], failing("status a2"))
  devices.start()
  await eventually(() => problems().length > 0)
  expect(problems()).toEqual(["pdu 2: no answer"])
  expect([await fence(2), await fence(3)]).toEqual(["pdu: no answer", "confirmed"])
})

it("[S42] a plug that is off while its node stays a member confirms nothing until it was on", async () => {
  let isOff = true
  const { fence, devices, calls, problems } = rack([shared], () => (isOff ? ok("off") : undefined))
  devices.see([{ id: 3, state: "alive" }])
  devices.start()
  await eventually(() => calls.length === 3)
  // a3 has really lost power, and a2 joins after the check.
  devices.see([{ id: 2, state: "alive" }])
  await eventually(() => problems().length > 0, 20_000)
  expect(problems()).toEqual([expect.stringMatching(/^pdu 2: .*off while the node was running/)])
  devices.see([{ id: 2, state: "down" }])
  expect([await fence(2), await fence(3)]).toEqual([expect.stringContaining("check the plug"), "confirmed"])
  isOff = false
  expect(await fence(2)).toBe("confirmed")
}, 30_000)

it.each([
  [["plug"], {}, { plug: "a2" }],
  [["nodename"], {}, { nodename: "a2" }],
  [[], {}, {}],
  [["plug"], { port: "3" }, expect.stringContaining("same machine")],
  [["plug", "port_as_ip"], {}, expect.stringContaining("same machine")],
])(
  "[S42] without plugs, an agent with the parameters %j and the values %j",
  (names, parameters, expected) => {
    const found = addressingIn({ ...shared, parameters }, nodes, {}, metadataWith(names))
    expect(found.kind === "ok" ? found.value.targets.get(nodeId(2)) : found.error).toEqual(expected)
  },
)

it.each([
  ["the same plug", { plug: "3" }, { port: "3", username: "other" }, 1, false],
  ["other plugs", { plug: "2" }, { plug: "3" }, 1, true],
  ["other addresses", { plug: "3" }, { plug: "3", ip: "pdu2" }, 1, true],
  ["their names as plugs", {}, {}, 1, true],
  ["their host's plug as the last resort", { plug: "3" }, { plug: "3" }, 2, true],
])("[S42] two nodes with %s", async (_, second, third, level, isUsed) => {
  const fences = [second, third].map((more, index) => ({
    ...deviceOf(`pdu${index}`),
    level,
    parameters: { ip: "pdu", ...more },
    nodes: [{ node: nodeId(index + 2), plug: undefined }],
  }))
  const { fence, calls } = rack(level === 1 ? fences : [deviceOf("guest"), ...fences], (call) =>
    call.startsWith("guest") ? err("no answer") : ok("off"),
  )
  expect(await fence()).toContain(isUsed ? "confirmed" : "a3 has the same address and plug")
  expect(calls.join().includes("pdu0 off")).toBe(isUsed)
})

const nodes = [1, 2, 3].map((id) => ({ id: nodeId(id), name: `a${id}` }))
const shared = { ...deviceOf("pdu"), nodes: nodes.map(({ id }) => ({ node: id, plug: undefined })) }
const configOf = (fences: readonly FenceDevice[]) => ({
  fences,
  nodes,
  timings: { lease: millis(1), wanSilent: millis(1) },
})
const failing = (part: string) => (call: string) => (call.includes(part) ? err("no answer") : undefined)

function metadataWith(names: readonly string[]): string {
  const parameters = names.map((name) => `<parameter name="${name}" required="1"><content/></parameter>`)
  return `<a>${parameters.join("")}<action name="status"/></a>`
}

/** The devices of node 1. They work, except for the calls that `answer` answers. */
function rack(
  fences: readonly FenceDevice[],
  answer?: (call: string) => Awaited<ReturnType<typeof runFenceAgent>> | undefined,
) {
  const calls: string[] = []
  const logged: object[] = []
  const permits: (number | undefined)[] = []
  const results = new Map<string, string | undefined>()
  let outcome = ""
  const emit = (event: ControlEvent): void => {
    if (event.kind === "fence-ready") {
      const time = permits.length === 0 ? 20_000 : permits.shift()
      devices.permit(event.operation, time === undefined ? undefined : inMilliseconds(time))
    } else if (event.kind === "fence-device-checked")
      results.set(`${event.device} ${event.node ?? ""}`.trim(), event.problem)
    else outcome = event.kind === "fence-failed" ? event.reason : "confirmed"
  }
  const devices = new FenceDevices({
    config: configOf(fences),
    self: nodeId(1),
    log: (_level, event, fields) => logged.push({ event, ...fields }),
    emit,
    addressing: async (device) => addressingIn(device, nodes, {}, metadataWith(["plug"])),
    run: async ({ name }, action: FenceAction, { plug = "" }) => {
      const call = `${name} ${action} ${plug}`.trim()
      calls.push(call)
      return answer?.(call) ?? ok(calls.includes(`${name} off ${plug}`) ? "off" : "on")
    },
  })
  onTestFinished(() => devices.close())
  return {
    devices,
    calls,
    logged,
    permits,
    offs: () => calls.filter((call) => call.includes(" off ")),
    problems: () =>
      [...results].flatMap(([key, problem]) => (problem === undefined ? [] : `${key}: ${problem}`)),
    fence: (target = 2) => devices.fence(1, nodeId(target)).then(() => outcome),
  }
}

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
