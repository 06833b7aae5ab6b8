/** Serial lines and shared disks. */
import { linksOf } from "../../../../protocol/configuration/spare-links.ts"
import { type Check, fail, faultsOr } from "../check.ts"

export const spareChecks: readonly Check[] = [
  {
    id: "spare-links",
    why: "A serial line or a disk that cannot be used carries no heartbeat when the networks fail.",
    find: ({ agent }) => {
      const links = agent?.host.spare_links ?? []
      if (links.length === 0) return []
      const faults = links.flatMap(({ link, address, reason }) =>
        reason === "" ? [] : [fail(`link ${link + 1}, ${address}: ${reason}`, "quorumbeat status --all")],
      )
      return faultsOr(faults, links.map(({ address }) => address).join(", "))
    },
  },
  {
    id: "serial-console",
    why: "Kernel messages or a login prompt on a serial line corrupt the heartbeats on it.",
    find: ({ node, read }) => {
      const lines = node === undefined ? [] : linksOf(node.self).filter((link) => "baud" in link)
      if (lines.length === 0) return []
      const consoles = [...(read("/proc/cmdline") ?? "").matchAll(/\bconsole=(\w+)/g)].map(([, name]) => name)
      const faults = lines.flatMap(({ device }) => {
        const name = device.split("/").at(-1) ?? ""
        const fix = `remove console=${name} from the kernel command line; systemctl disable --now serial-getty@${name}`
        return consoles.includes(name) ? [fail(`${device} is a kernel console`, fix)] : []
      })
      return faultsOr(faults, `${lines.map(({ device }) => device).join(", ")}: not a kernel console`)
    },
  },
]
