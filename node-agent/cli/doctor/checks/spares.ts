/** Serial lines and shared disks. */
import { isSpareText, linksOf } from "../../../../protocol/configuration/spare-links.ts"
import type { StatusAnswer } from "../../../status/report/answer.ts"
import { spareAdvice } from "../../../status/verdict/advice/advice.ts"
import { type Check, type Finding, fail, faultsOr, unknown, warn, withAgent } from "../check.ts"

export const spareChecks: readonly Check[] = [
  {
    id: "spare-links",
    why: "A serial line or a disk that cannot be used carries no heartbeat when the networks fail.",
    find: (machine) =>
      machine.agent === undefined && (machine.node?.self.spares ?? []).length === 0
        ? []
        : withAgent(machine, spareFindings),
  },
  {
    id: "serial-console",
    why: "Kernel messages or a login prompt on a serial line corrupt the heartbeats on it.",
    find: ({ node, read, resolve }) => {
      const lines = node === undefined ? [] : linksOf(node.self).filter((link) => "baud" in link)
      if (lines.length === 0) return []
      const commandLine = read("/proc/cmdline")
      if (commandLine === undefined) return [unknown("/proc/cmdline cannot be read", "cat /proc/consoles")]
      const consoles = [...commandLine.matchAll(/\bconsole=(\w+)/g)].map(([, name]) => name)
      const faults = lines.flatMap(({ device }) => {
        const name = resolve(device)?.split("/").at(-1)
        if (name === undefined) return [unknown(`${device} does not exist`, `ls -l ${device}`)]
        const fix = `remove console=${name} from the kernel command line; systemctl disable --now serial-getty@${name}`
        return consoles.includes(name) ? [fail(`${device} is a kernel console`, fix)] : []
      })
      return faultsOr(faults, `${lines.map(({ device }) => device).join(", ")}: not a kernel console`)
    },
  },
]

/** A device that opens may still hang or lead nowhere. Only the frames of the peers show that it works. */
function spareFindings({ host, status }: StatusAnswer): readonly Finding[] {
  return (host.spare_links ?? []).flatMap(({ link, address, reason, trouble }): readonly Finding[] => {
    const where = `link ${link + 1}, ${address}`
    if (trouble !== undefined) return [fail(`${where}: ${trouble.text}`, spareAdvice[trouble.kind].fix)]
    if (reason !== "") return [fail(`${where}: ${reason}`, "quorumbeat status --all")]
    const ends = status.peers.flatMap((peer) =>
      peer.links
        .filter((each) => each.link === link + 1 && isSpareText(each.address))
        .map(({ state }) => ({ name: peer.name, isMember: peer.state === "alive", state })),
    )
    if (ends.length === 0) return [unknown(`${where}: no peer has this link`, "quorumbeat status --all")]
    const fix = address.startsWith("disk:")
      ? "check that both nodes name the same shared disk, and that writes to it do not hang: journalctl -k"
      : "check the cable, and that both ends use the same baud rate"
    const faults = ends.flatMap(({ name, isMember, state }) => {
      if (state === "up") return []
      if (!isMember) return [unknown(`${where}: ${name} is not in the ring`, "quorumbeat status")]
      return [(state === "down" ? fail : warn)(`${where} is open, but ${state} to ${name}`, fix)]
    })
    return faultsOr(faults, `${address}: up to ${ends.map(({ name }) => name).join(", ")}`)
  })
}
