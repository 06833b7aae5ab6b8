/** Turns `stonith_host` into `[[fence]]` tables, and `watchdog` into the nodes' watchdogs. */
import { parseAddress } from "../../../../protocol/configuration/address.ts"
import { Names, type Table } from "../draft.ts"
import type { HaCf } from "./ha-cf.ts"
import { type Host, hostNamed } from "./nodes.ts"

export interface Fencing {
  readonly fences: readonly Table[]
  /** Whether a device or an operator confirms the loss of each node. */
  readonly isComplete: boolean
}

/** The parameters of these plugins begin with the node and the address of its management controller. */
const agents = new Map([
  ["external/ipmi", "fence_ipmilan"],
  ["ipmilan", "fence_ipmilan"],
  ["external/riloe", "fence_ilo"],
])

const byHand = 'add a [[fence]] to the draft, and set proof = "operator" in its services'

export function fencingOf(haCf: HaCf, hosts: readonly Host[]): Fencing {
  const names = new Names()
  const fences = new Map<Host, Table>()
  let isManual = false
  for (const directive of haCf.all("stonith", "stonith_host")) {
    const isInline = directive.keyword === "stonith_host"
    const [plugin = "", target, ip = "", ...others] = directive.values.slice(isInline ? 1 : 0)
    const agent = agents.get(plugin)
    const host = hostNamed(hosts, target)
    if (plugin === "meatware") {
      isManual = true
      haCf.note(
        directive,
        "changed",
        'proof = "operator": confirm a lost node with `quorumbeat fence confirm NODE`',
      )
    } else if (/^((external\/)?ssh|null|suicide)$/.test(plugin))
      haCf.note(
        directive,
        "lost",
        `${plugin} cannot confirm that a node is off; the gate or a watchdog replaces it`,
      )
    else if (!isInline)
      haCf.note(directive, "refused", `the device's file has passwords, and is not read; ${byHand}`)
    else if (agent === undefined)
      haCf.note(directive, "refused", `only ${[...agents.keys()].join(", ")} are translated; ${byHand}`)
    else if (host === undefined || others.length < 2 || !(parseAddress(ip) || /^\w[\w.-]{0,252}$/.test(ip)))
      haCf.note(
        directive,
        "refused",
        `expected a node, an address, a user and a password after ${plugin}; ${byHand}`,
      )
    else {
      const name = fences.get(host)?.name ?? names.take(`power-${host.name}`)
      const secrets = `/etc/quorumbeat/${name}.secrets`
      const [port = ""] = others
      const parameters = {
        ip,
        ...(plugin === "ipmilan" && /^\d{1,5}$/.test(port) ? { ipport: port } : {}),
        ...(others.includes("lanplus") ? { lanplus: "1" } : {}),
      }
      fences.set(host, {
        name,
        agent,
        nodes: [host.name],
        action: "reboot",
        parameters,
        secrets_file: secrets,
      })
      haCf.note(
        directive,
        "changed",
        `[[fence]] ${name} with ${agent}; create ${secrets} on each node, with mode 0400 and the lines username=..., password=...`,
      )
    }
  }
  return { fences: [...fences.values()], isComplete: isManual || fences.size === hosts.length }
}

/** The further keys of each host. As under Heartbeat, the watchdog also runs on an idle node. */
export function watchdogKeys(haCf: HaCf, hosts: readonly Host[], seconds: number): readonly Table[] {
  const devices = new Map<number, string>()
  for (const directive of haCf.all("watchdog")) {
    const [device = ""] = directive.values
    if (/^\/dev\/watchdog\d{0,2}$/.test(device)) {
      devices.set(directive.source, device)
      haCf.note(
        directive,
        "changed",
        `resets a node whose agent hangs for ${seconds} s, instead of the deadtime`,
      )
    } else haCf.note(directive, "lost", "expected a device such as /dev/watchdog or /dev/watchdog0")
  }
  return hosts.map(({ source }) =>
    devices.has(source) ? { watchdog: { device: devices.get(source), timeout_s: seconds } } : {},
  )
}
