/** Storage beside DRBD gets the gate only if this node's kernel shows all of it on that DRBD resource. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { afterAll, expect, it } from "vitest"
import { BlockDevices } from "../../../../node-agent/cli/import/block-devices.ts"
import { cibOf, corosyncConf, importPacemaker } from "../../../support/migration/cib.ts"
import { ip, mount, ocf, onDrbd } from "../../../support/migration/cib-cases.ts"

const root = mkdtempSync(join(tmpdir(), "block-devices-"))
afterAll(() => rmSync(root, { recursive: true }))

function place(path: string): string {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  return join(root, path)
}

function addDevice(device: string, beneath: readonly string[], name: string, ...links: string[]): void {
  writeFileSync(place(`dev/${device}`), "")
  if (name !== "") writeFileSync(place(`sys/class/block/${device}/dm/name`), `${name}\n`)
  for (const lower of beneath) writeFileSync(place(`sys/class/block/${device}/slaves/${lower}`), "")
  for (const link of links) symlinkSync(join(root, "dev", device), place(`dev/${link}`))
}

addDevice("drbd0", ["sda"], "", "drbd/by-res/data/0")
addDevice("drbd1", ["sdc"], "", "drbd/by-res/other")
addDevice("dm-0", ["drbd0"], "nfs-pool")
addDevice(
  "dm-1",
  ["dm-0"],
  "nfs-home",
  "nfs/home",
  "mapper/nfs-home",
  "disk/by-label/home",
  "disk/by-uuid/0a1b",
)
addDevice("dm-2", ["sdb"], "nfs--san-files", "nfs-san/files")
addDevice("dm-3", ["drbd0"], "mixed-small")
addDevice("dm-4", ["drbd0", "sdb"], "mixed-large", "mixed/large")
addDevice("dm-5", ["drbd1"], "foreign-files")

function proofWith(member: string, host = "a.example.org"): unknown {
  const cib = cibOf(onDrbd("", member, ip))
  return importPacemaker(cib, corosyncConf, new Map(), new BlockDevices(host, root)).draft.services[0]?.keys
    .proof
}

it.each([
  ["nfs", "gate"],
  ...["nfs-san", "mixed", "foreign", "inactive", ""].map((name) => [name, "watchdog"]),
])("the volume group %j gets the %s", (name = "", proof) => {
  expect(proofWith(ocf("volumes", "LVM", { volgrpname: name }))).toBe(proof)
  expect(proofWith(ocf("volumes", "LVM-activate", { vgname: name }))).toBe(proof)
})

it.each(["/dev/nfs/home", "/dev/mapper/nfs-home", "LABEL=home", "-L home", "UUID=0a1b", "-U 0a1b"])(
  "%s gets the gate, but only on a node",
  (device) => {
    expect([proofWith(mount(device)), proofWith(mount(device), "laptop")]).toEqual(["gate", "watchdog"])
  },
)

it.each(["/dev/nfs-san/files", "/dev/mixed/large", "/dev/missing", "nas:/home"])(
  "%s gets the watchdog",
  (device) => {
    expect(proofWith(mount(device))).toBe("watchdog")
  },
)
