// Fence devices: Debian's fence_ipmilan against a simulated management controller, alone and for a whole cluster.
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { FenceDevices } from "../../../node-agent/control/fence/devices.ts"
import { fenceProblemsHere as problemsAmong } from "../../../node-agent/control/fence/installed.ts"
import type { ControlEvent } from "../../../node-agent/control/messages.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { unfencingAgents } from "../../../protocol/configuration/checks/unfencing.ts"
import type { FenceDevice } from "../../../protocol/configuration/cluster.ts"
import { millis, nodeId } from "../../../protocol/units.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { Ipmi, ipmiPassword, ipmiUser } from "../../support/equipment/ipmi.ts"
import { eventually, inMilliseconds } from "../../unit/control/fixtures.ts"
import { timeout, useLab } from "../lab.ts"

const target = nodeId(2)
const named = [1, 2, 3].map((id) => ({ id: nodeId(id), name: `a${id}` }))
const fenceProblemsHere = (device: FenceDevice) => problemsAmong(device, named)

/** Side by side, because the agents wait for seconds. Each test has a controller of its own. */
describe.concurrent("[S15] a fence device", () => {
  afterAll(async () => {
    for (const undo of undone.splice(0)) await undo()
  })

  it("confirms only what is off, twice as well as once, and looks healthy before", async () => {
    const { ipmi, device, devices, events } = await rack()
    const { start, fence } = devices([device()])
    start()
    await fence(1)
    await fence(2)
    expect(events.filter(({ kind }) => kind !== "fence-device-checked")).toEqual([
      { kind: "fence-confirmed", operation: 1 },
      { kind: "fence-confirmed", operation: 2 },
    ])
    expect(events).not.toContainEqual(expect.objectContaining({ kind: "fence-device-checked" }))
    expect(ipmi.isOn).toBe(false)
    expect(ipmi.switched.map(({ to }) => to)).toEqual(["off"])
  })

  it("is checked against its agent before it is needed", async () => {
    const { device } = await rack()
    expect(await fenceProblemsHere(device())).toEqual([])
    const wrong = { ...device(), parameters: { ipp: "127.0.0.1" } }
    expect(await fenceProblemsHere(wrong)).toEqual([expect.stringContaining("no parameter ipp")])
    expect(await fenceProblemsHere({ ...wrong, agent: "fence_nothing" })).toEqual([
      "/usr/sbin/fence_nothing is missing or not executable",
    ])
  })

  it.for(unfencingAgents)("whose agent %s needs unfencing is refused", async (agent) => {
    const problems = await fenceProblemsHere({
      agent,
      timeout: 20_000,
      parameters: {},
      nodes: [],
    } as unknown as FenceDevice)
    expect(problems).toContainEqual(expect.stringContaining(`${agent} needs unfencing`))
  })

  it("whose agent needs unfencing never confirms, also under another name", async () => {
    const { device, devices, events } = await rack()
    const directory = mkdtempSync(join(tmpdir(), "quorumbeat-fence-"))
    undone.push(() => rmSync(directory, { recursive: true }))
    copyFileSync("/usr/sbin/fence_scsi", join(directory, "fence_own"))
    for (const agent of ["fence_scsi", `../..${directory}/fence_own`]) {
      await devices([{ ...device(), agent }]).fence(1)
      const reason = expect.stringContaining(`${agent} needs unfencing`)
      expect(events.at(-1)).toEqual({ kind: "fence-failed", operation: 1, reason })
    }
  })

  it("whose agent ignores plugs turns nothing off, because it would be the wrong machine", async () => {
    const { ipmi, device, devices, events } = await rack()
    const nodes = [
      { node: nodeId(1), plug: "127.0.0.1" },
      { node: target, plug: "127.0.0.2" },
    ]
    const shared = { ...device(), nodes }
    const reason = expect.stringContaining("fence_ipmilan ignores plugs")
    await devices([shared]).fence(1)
    expect(events.at(-1)).toEqual({ kind: "fence-failed", operation: 1, reason })
    expect(ipmi.switched).toEqual([])
    expect(await fenceProblemsHere(shared)).toEqual([reason])
    const parameters = { ...shared.parameters, port_as_ip: "1" }
    expect(await fenceProblemsHere({ ...shared, parameters })).toEqual([])
    expect(await fenceProblemsHere({ ...shared, nodes: nodes.slice(1) })).toEqual([])
    expect(await fenceProblemsHere({ ...shared, agent: "fence_apc" })).toEqual([])
    expect(await fenceProblemsHere({ ...shared, agent: "fence_apc", parameters: { login: "ha" } })).toEqual([
      "fence_apc: parameter ip is required",
    ])
  })

  it("with `reboot` is on again afterwards", async () => {
    const { ipmi, device, devices, events } = await rack()
    await devices([device({ action: "reboot" })]).fence(1)
    expect(events).toEqual([{ kind: "fence-confirmed", operation: 1 }])
    expect(ipmi.switched.map(({ to }) => to)).toEqual(["off", "on"])
  })

  it("with a wrong password is reported at the first check, without its secret", async () => {
    const { ipmi, device, devices, events, logged } = await rack()
    const { start, fence } = devices([device({ secrets: "password=wrong-one" })])
    start()
    const fenced = fence(1)
    const reported = await eventually(
      () => events.find(({ kind }) => kind === "fence-device-checked"),
      30_000,
    )
    expect(reported).toMatchObject({
      device: "ipmi",
      problem: expect.stringContaining("fence_ipmilan monitor: "),
    })
    await fenced
    expect(events.find(({ kind }) => kind === "fence-failed")).toMatchObject({
      reason: expect.stringContaining("ipmi: fence_"),
    })
    expect(ipmi.isOn).toBe(true)
    expect(JSON.stringify([events, logged])).not.toContain("wrong-one")
  })

  it("whose secrets others may read is not used", async () => {
    const { ipmi, device, devices, events } = await rack()
    const open = device()
    chmodSync(open.secretsFile ?? "", 0o640)
    await devices([open]).fence(1)
    expect(events).toEqual([
      { kind: "fence-device-checked", device: "ipmi", problem: expect.stringContaining("chmod 0400") },
      { kind: "fence-failed", operation: 1, reason: expect.stringContaining("chmod 0400") },
    ])
    expect(ipmi.isOn).toBe(true)
  })
})

interface DeviceSettings {
  readonly action?: FenceDevice["action"]
  readonly secrets?: string
}

const undone: (() => unknown)[] = []
let nextPort = 18_000 + (process.pid % 500) * 4

/** A controller of node 2, and what is done with it. */
async function rack() {
  const directory = mkdtempSync(join(tmpdir(), "quorumbeat-fence-"))
  const port = nextPort
  nextPort += 1
  const ipmi = new Ipmi(join(directory, "ipmi"), port)
  undone.push(
    () => ipmi.kill(),
    () => rmSync(directory, { recursive: true }),
  )
  await ipmi.start()
  const events: ControlEvent[] = []
  const logged: unknown[] = []
  const device = ({ action = "off", secrets }: DeviceSettings = {}): FenceDevice => {
    const secretsFile = join(directory, "ipmi.secrets")
    writeFileSync(secretsFile, `# of the controller\n${secrets ?? `password=${ipmiPassword}`}\n`, {
      mode: 0o600,
    })
    return {
      name: "ipmi",
      agent: "fence_ipmilan",
      nodes: [{ node: target, plug: undefined }],
      level: 1,
      action,
      parameters: { ip: "127.0.0.1", ipport: String(port), username: ipmiUser },
      secretsFile,
      delay: millis(0),
      timeout: millis(30_000),
      monitorInterval: millis(3_600_000),
    }
  }
  const devices = (list: readonly FenceDevice[]) => {
    const made = new FenceDevices({
      config: { fences: list, nodes: named, timings: { lease: millis(400), wanSilent: millis(400) } },
      self: nodeId(1),
      log: (...line) => logged.push(line),
      emit: (event) => {
        if (event.kind === "fence-ready") made.permit(event.operation, inMilliseconds(20_000))
        else if (event.kind !== "fence-device-checked" || event.problem !== undefined) events.push(event)
      },
    })
    undone.push(() => made.close())
    return { start: () => made.start(), fence: (operation: number) => made.fence(operation, target) }
  }
  return { ipmi, device, devices, events, logged }
}

describe("[S15] a cluster whose service never stops on its own", () => {
  const controllers = new Map<string, Ipmi>()
  const lab = useLab({
    name: "fencing",
    sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
    hasWitness: false,
    // The agents check each device, which takes longer than all else. The third node is only there for quorum.
    serviceNodes: ["a1", "a2"],
    configure: (toml, layout) => withFencing(toml, layout, controllers),
  })
  beforeAll(() => Promise.all([...controllers.values()].map((each) => each.start())))
  afterAll(() => Promise.all([...controllers.values()].map((each) => each.kill())))

  it("[LC10] loses and gets its devices while the service runs on", async () => {
    const { configFile, directory } = lab.cluster.layout
    const before = lab.owner().epoch
    const whole = readFileSync(configFile, "utf8")
    const [bare = ""] = whole.split("[[fence]]")
    const agent = lab.agent("a1")
    for (const [version, text, grade] of [
      [2, bare, "operator-only"],
      [3, whole, "fence-device"],
    ] as const) {
      const file = join(directory, `version-${version}.toml`)
      writeFileSync(file, text.replace("version = 1", `version = ${version}`))
      const where = ["--runtime-dir", agent.node.runtimeDirectory]
      await lab.cluster.quorumbeat("config", "apply", file, "--yes", ...where)
      const hasGrade = ({ services }: StatusAnswer["status"]): boolean => services[0]?.safety?.grade === grade
      await Promise.all(lab.cluster.agents.map((each) => lab.statusWhen(each, grade, hasGrade)))
    }
    expect(lab.owner().epoch).toBe(before)
  })

  it("has its hung owner turned off, and only then continues elsewhere", async () => {
    const before = lab.owner()
    const victim = lab.ownerAgent()
    const frozenAt = Date.now()
    victim.signal("SIGSTOP")
    const successor = await lab.succession(before, before.at)
    expect(successor.node).not.toBe(victim.name)
    const [off] = controllers.get(victim.name)?.switched ?? []
    expect(off?.to).toBe("off")
    expect(off?.at ?? 0).toBeGreaterThan(frozenAt)
    const { services } = await lab.statusWhen(lab.agent(successor.node), "its start is done", (status) =>
      status.services.every(({ state }) => state === "running"),
    )
    expect(services).toMatchObject([{ owner: successor.node, state: "running" }])
    await eventually(() => !victim.isRunning, timeout)
    controllers.get(victim.name)?.powerOn()
  })

  it("waits for an operator when the device does not answer, and continues when it answers again", async () => {
    const before = lab.owner()
    const victim = lab.ownerAgent()
    const controller = controllers.get(victim.name)
    await controller?.kill()
    victim.signal("SIGSTOP")
    const [other] = lab.others(victim)
    if (other === undefined) throw new Error("there are three nodes")
    const blocked = await lab.statusWhen(
      other,
      "is blocked, and a person is needed",
      ({ services }) => services[0]?.reason?.includes("fence confirm") === true,
      3 * timeout,
    )
    expect(blocked.services).toMatchObject([{ state: "blocked" }])
    expect(lab.ledger.last()?.epoch).toBe(before.epoch)
    await controller?.start()
    await lab.succession(before, before.at)
    controller?.powerOn()
  })
})

function withFencing(toml: string, layout: ClusterLayout, controllers: Map<string, Ipmi>): string {
  const secretsFile = join(layout.directory, "keys/ipmi.secrets")
  writeFileSync(secretsFile, `password=${ipmiPassword}\n`, { mode: 0o600 })
  const tables = layout.nodes.slice(0, 2).map(({ name, directory, runtimeDirectory }, index) => {
    const port = layout.receiverPort + 10 + index
    // Found by its runtime directory; the control process ends with it, the service when its lease is past.
    const powerLost = `pkill -KILL -f '[r]ealtime ${runtimeDirectory}/'`
    controllers.set(name, new Ipmi(join(directory, "ipmi"), port, powerLost))
    return `
[[fence]]
name = "ipmi-${name}"
agent = "fence_ipmilan"
nodes = ["${name}"]
parameters = { ip = "127.0.0.1", ipport = "${port}", username = "${ipmiUser}", power_timeout = "5", login_timeout = "2" }
secrets_file = "${secretsFile}"
timeout_ms = 8000
`
  })
  return `${toml.replace('proof = "self-lease"\nself_lease_margin_ms = 50\n', 'proof = "operator"\n')}${tables.join("")}`
}
