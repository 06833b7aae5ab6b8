/**
 * Tells from /dev and /sys whether storage lies entirely on a DRBD resource, which no input file says. Only
 * the primary has the volumes active. On any other machine, and in doubt, the answer is no.
 */
import { realpathSync } from "node:fs"
import { basename, join } from "node:path"
import { tryOr } from "../../../protocol/result.ts"
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"

/** A volume group may be called `drbdpool`, so the beginning of a path proves nothing. */
export const drbdDevice = /^\/dev\/drbd(\d+|_[\w-]+|\/by-(res|disk)(\/\w[\w.:-]*)+)$/

export class BlockDevices {
  readonly #host: string
  readonly #root: string

  /** Tests override `root`. */
  constructor(host: string, root = "/") {
    this.#host = host
    this.#root = root
  }

  /** Whether this machine is the node with that name. */
  areOf(node: string): boolean {
    return node.toLowerCase().split(".")[0] === this.#host.toLowerCase().split(".")[0]
  }

  /** `device` is a path, a label or a UUID, as `mount` takes them. */
  isDeviceOn(device: string, resource: string): boolean {
    const path = device
      .replace(/^(LABEL=|-L ?)/, "/dev/disk/by-label/")
      .replace(/^(UUID=|-U ?)/, "/dev/disk/by-uuid/")
    return path.startsWith("/dev/") && this.#isOn(this.#kernelName(path), this.#volumesOf(resource))
  }

  isVolumeGroupOn(group: string, resource: string): boolean {
    // Device-mapper joins the names of group and volume with a hyphen, and doubles their own hyphens.
    const prefix = `${group.replaceAll("-", "--")}-`
    const active = listOptional(this.#inSysfs()).filter((device) => {
      const name = readOptional(this.#inSysfs(device, "dm/name")) ?? ""
      return name.startsWith(prefix) && name[prefix.length] !== "-"
    })
    return active.length > 0 && active.every((device) => this.#isOn(device, this.#volumesOf(resource)))
  }

  #isOn(device: string, volumes: readonly string[]): boolean {
    if (device.startsWith("drbd")) return volumes.includes(device)
    const beneath = listOptional(this.#inSysfs(device, "slaves"))
    return beneath.length > 0 && beneath.every((lower) => this.#isOn(lower, volumes))
  }

  /** udev makes a link for the resource, or a directory with one for each volume. */
  #volumesOf(resource: string): readonly string[] {
    if (!/^\w[\w.-]*$/.test(resource)) return []
    const place = `/dev/drbd/by-res/${resource}`
    const links = listOptional(join(this.#root, place)).map((volume) => join(place, volume))
    return (links.length > 0 ? links : [place]).map((link) => this.#kernelName(link))
  }

  #kernelName(path: string): string {
    return tryOr(() => basename(realpathSync(join(this.#root, path))), "")
  }

  #inSysfs(...names: readonly string[]): string {
    return join(this.#root, "sys/class/block", ...names)
  }
}
