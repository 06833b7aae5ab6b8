import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { afterAll, describe, expect, test } from "vitest"
import { machineFileName, ownershipOf, storeMachine } from "../../../node-agent/host/files/machine.ts"
import { machineDifference, readMachineIdentity } from "../../../node-agent/host/kernel/machine-identity.ts"
import { ringAddresses } from "../../../node-agent/realtime/start-guard.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { configOf } from "../../support/layouts.ts"

const folder = mkdtempSync(join(tmpdir(), "quorumbeat-machine-"))
afterAll(() => rmSync(folder, { recursive: true }))

type Files = Readonly<Record<string, string>>

function identityWith(files: Files) {
  const root = mkdtempSync(join(folder, "root-"))
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), `${text}\n`)
  }
  return readMachineIdentity(root)
}

const uuid = (text: string) => ({ "sys/class/dmi/id/product_uuid": text })
const machineId = (digit: string) => ({ "etc/machine-id": digit.repeat(32) })
const card = (name: string, last: string, type = "0") => ({
  [`sys/class/net/${name}/device`]: "",
  [`sys/class/net/${name}/addr_assign_type`]: type,
  [`sys/class/net/${name}/address`]: `52:54:00:00:00:${last}`,
})
const serial = (text: string) => ({ "sys/firmware/devicetree/base/serial-number": `${text}\0` })
const first = uuid("564d1a2b-3c4d-5e6f-7081-92a3b4c5d6e7")
const second = uuid("564d9999-3c4d-5e6f-7081-92a3b4c5d6e7")
const series = uuid("03000200-0400-0500-0006-000700080009")
const zeros = uuid("00000000-0000-0000-0000-000000000000")
const lxc = { "run/systemd/container": "lxc" }
const docker = { ".dockerenv": "" }

describe("[CP2] the identity of a machine", () => {
  test.each<[string, Files, Files]>([
    [
      "a cloned VM that kept its MAC address",
      { ...first, ...card("eth0", "01") },
      { ...second, ...card("eth0", "01") },
    ],
    ["another board with a serial number", serial("10000000a1b2c3d4"), serial("10000000a1b2c3d5")],
    [
      "another board with the UUID of a series",
      { ...series, ...card("eth0", "01") },
      { ...series, ...card("eth0", "02") },
    ],
    ["a VM without a UUID", { ...zeros, ...card("eth0", "01") }, { ...zeros, ...card("eth0", "02") }],
    [
      "a cloned system container",
      { ...lxc, ...first, ...machineId("a") },
      { ...lxc, ...first, ...machineId("b") },
    ],
    ["an application container in a cloned VM", { ...docker, ...first }, { ...docker, ...second }],
  ])("differs for %s", (_, stored, present) => {
    expect(machineDifference(identityWith(stored), identityWith(present))).toContain(", here ")
  })

  test.each<[string, Files, Files]>([
    [
      "new cards and a new machine-id",
      { ...first, ...card("eth0", "01"), ...machineId("a") },
      { ...first, ...card("eth0", "02"), ...machineId("b") },
    ],
    ["the other byte order of the UUID", first, uuid("2B1A4D56-4D3C-6F5E-7081-92A3B4C5D6E7")],
    [
      "one new card of two",
      { ...card("eth0", "01"), ...card("eth1", "02") },
      { ...card("eth0", "03"), ...card("eth1", "02") },
    ],
    ["a random MAC address", card("eth0", "01", "1"), card("eth0", "02", "1")],
    ["a UUID that only root may read", { ...first, ...machineId("a") }, machineId("a")],
    [
      "a migrated system container",
      { ...lxc, ...first, ...machineId("a") },
      { ...lxc, ...second, ...machineId("a") },
    ],
    [
      "a new image of an application container",
      { ...docker, ...machineId("a") },
      { ...docker, ...machineId("b") },
    ],
  ])("stays with %s", (_, stored, present) => {
    expect(machineDifference(identityWith(stored), identityWith(present))).toBeUndefined()
  })

  test("is adopted by a state directory that has none, which keeps what cannot be read later", () => {
    const directory = mkdtempSync(join(folder, "state-"))
    const identity = identityWith({ ...first, ...machineId("a") })
    expect(ownershipOf(directory, identity)).toEqual({ kind: "own", identity })
    storeMachine(directory, identity)
    expect(ownershipOf(directory, identityWith(machineId("a")))).toEqual({ kind: "own", identity: undefined })
    expect(ownershipOf(directory, identityWith(second)).kind).toBe("other")
  })

  test.each(["", "{", "null", "[]", '{"macs":"x"}', '{"firmware":1}'])(
    "is not taken from the file %j",
    (text) => {
      const directory = mkdtempSync(join(folder, "state-"))
      writeFileSync(join(directory, machineFileName), text)
      expect(ownershipOf(directory, {})).toMatchObject({
        kind: "other",
        detail: expect.stringContaining(machineFileName),
      })
    },
  )
})

describe("[CP1] the addresses that a node waits for", () => {
  function addresses(config: ClusterConfig, wanBind?: string): readonly string[] {
    const [node, ...others] = config.nodes
    if (node === undefined) throw new Error("no node")
    const at = (host: string) => ({ host, port: 5405 })
    const wan = wanBind === undefined ? {} : { wan: at("203.0.113.1"), wanBind: at(wanBind) }
    const self: NodeConfig = { ...node, links: [at("10.0.0.1"), at("fd00::1")], ...wan }
    return ringAddresses({ ...config, nodes: [self, ...others] }, node.id)
  }

  test("are those of its links, and the one behind address translation", () => {
    expect(addresses(configOf("1x2"))).toEqual(["10.0.0.1", "fd00::1"])
    expect(addresses(configOf("2x2"), "0.0.0.0")).toEqual(["10.0.0.1", "fd00::1"])
    expect(addresses(configOf("2x1"), "192.168.0.2")).toEqual(["10.0.0.1", "fd00::1", "192.168.0.2"])
  })

  test.each(["0.0.0.0", "::"])("are none if it is alone in its site and listens on %s", (wildcard) => {
    expect(addresses(configOf("2x1"), wildcard)).toEqual([])
  })
})
