/** `virtual_server` stays in keepalived, and its address needs a node on which that runs. */
import { parseUdpAddress } from "../../../../protocol/configuration/address.ts"
import type { DraftNode } from "../draft.ts"
import { Notes } from "./ledger.ts"
import type { NodeFile, Role } from "./node-file.ts"
import { networkOf } from "./resources.ts"
import { named, type Statement, setting } from "./syntax.ts"

export const balancerCheck = {
  run: ["/usr/bin/pgrep", "-x", "keepalived"],
  interval_ms: 1_000,
  fall: 2,
  rise: 1,
}

export const keepBalancer =
  "add --check to the options in /etc/default/keepalived (or /etc/sysconfig), then: systemctl restart keepalived"

/** Whether a virtual server has one of the addresses. One with a firewall mark or a group may have any. */
export function isBalanced(roles: readonly Role[], files: readonly NodeFile[]): boolean {
  const hosts = new Set(roles.flatMap(({ addresses }) => addresses.map(({ host }) => host)))
  return serversIn(files).some(
    (server) => /^(fwmark|group)$/.test(server.values[0] ?? "") || hosts.has(hostOf(server)),
  )
}

export function balancerNotes(files: readonly NodeFile[], nodes: readonly DraftNode[]): Notes {
  const notes = new Notes()
  for (const file of files)
    for (const server of serversIn([file])) {
      notes.questions.push(
        `virtual_server is not imported. To keep it in keepalived, do not stop keepalived at the cut-over, but ${keepBalancer}`,
      )
      const method = (setting(server, "lvs_method") ?? setting(server, "lb_kind"))?.values[0]
      const links = nodes.filter(({ name }) => name !== file.node).flatMap((node) => node.links)
      const peers = links.map((link) => parseUdpAddress(link, 1)?.host)
      for (const real of named(server.children, "real_server"))
        if (/^(DR|TUN)$/.test(method ?? "") && peers.includes(hostOf(real)))
          notes.refuse(
            real,
            `the gate blocks the virtual IP on a standby, so a node cannot be a real server with ${method}`,
          )
    }
  return notes
}

function serversIn(files: readonly NodeFile[]): readonly Statement[] {
  return files.flatMap(({ statements }) => named(statements, "virtual_server"))
}

function hostOf({ values: [address = ""] }: Statement): string {
  return networkOf(address)?.host ?? ""
}
