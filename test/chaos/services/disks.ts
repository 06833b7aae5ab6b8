/**
 * A writer on a shared disk, which is a loop device with ext4 that `ocf:heartbeat:Filesystem` mounts. Only
 * the PDU can fence it. Clients have the list of all nodes.
 */
import { execFileSync } from "node:child_process"
import { existsSync, mkdirSync, symlinkSync } from "node:fs"
import { join } from "node:path"
import type { Keys } from "../../support/cluster/cluster-toml.ts"
import type { Machine } from "../../support/machines/machine.ts"
import type { Machines } from "../../support/machines/machines.ts"
import { atEachNode } from "../clients/way.ts"
import { atFirstSite, type Service } from "./service.ts"

/** In ms. */
export const stopTimeout = 5_000

export const filesystemOf = (name: string) => ({
  device: `/run/${name}.device`,
  directory: `/run/${name}`,
  fstype: "ext4",
})

/** The arguments for Node. */
export const writerOf = (name: string, port: number): readonly string[] => [
  join(import.meta.dirname, "writer.ts"),
  `/run/${name}/lines`,
  String(port),
]

export function onSharedDisk(name: string, port: number): Service {
  const { device, directory } = filesystemOf(name)
  const outside = (machines: Machines): string => machines.of("a1").folder(`../${name}`)
  return {
    name,
    ...atFirstSite,
    resources: () => [],
    boot: () => `mkdir -p ${directory} /run/resource-agents
ln -s "$(dirname "$0")/../${name}.device" ${device}`,
    install: (machines) => createDisk(outside(machines)),
    ways: (_plan, machines) => atEachNode("echo", port, machines.nodes),
    process: writerOf(name, port).join(" "),
    sharedDisk: { lines: (machines) => join(outside(machines), "lines") },
    isActiveOn: (machine) => isMounted(machine, directory),
  }
}

/** The course reads the disk through a mount of its own. The loop device goes away with the last mount. */
function createDisk(place: string): void {
  mkdirSync(place)
  execFileSync("mkfs.ext4", ["-q", `${place}.image`, "64M"])
  execFileSync("mount", ["-o", "loop", `${place}.image`, place])
  const device = execFileSync("findmnt", ["--noheadings", "--output=SOURCE", place], { encoding: "utf8" })
  symlinkSync(device.trim(), `${place}.device`)
}

function isMounted(machine: Machine, directory: string): boolean {
  try {
    return existsSync(machine.path(`${directory}/lost+found`))
  } catch {
    // The machine is off, or its power is just changing.
    return false
  }
}

function mount(name: string): Keys {
  return { kind: "ocf", name: "mount", agent: "ocf:heartbeat:Filesystem", parameters: filesystemOf(name) }
}

function writer(name: string, port: number): Keys {
  const script = join(import.meta.dirname, "writer.sh")
  const command = (action: string) => [
    "/bin/sh",
    script,
    action,
    name,
    process.execPath,
    ...writerOf(name, port),
  ]
  return {
    ...{ kind: "command", name: "writer", monitor_interval_ms: 2_000, stop_timeout_ms: stopTimeout },
    ...{ start: command("start"), stop: command("stop"), monitor: command("monitor") },
  }
}

/** Disk and writer are one service. */
export const disk: Service = {
  ...onSharedDisk("disk", 7106),
  resources: () => [mount("disk"), writer("disk", 7106)],
}

/** The service that has the disk of `dependent`. */
export const volume = "volume"

export const dependent: Service = {
  ...onSharedDisk("dependent", 7107),
  resources: () => [writer("dependent", 7107)],
  expand: (own) => [
    { ...own, name: volume, resources: [mount("dependent")] },
    { ...own, keys: { ...own.keys, only_with: [volume], after: [volume] } },
  ],
}
