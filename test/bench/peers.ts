/** The other products that are measured, as far as they are installed. */
import { spawnSync } from "node:child_process"

/** The command that prints each one's version, and Debian's packages. */
const peers = {
  keepalived: { command: ["keepalived", "--version"], packages: "keepalived" },
  Corosync: { command: ["corosync", "-v"], packages: "corosync" },
  Pacemaker: {
    command: ["pacemakerd", "--version"],
    packages: "pacemaker pacemaker-cli-utils resource-agents",
  },
} as const

export type Peer = keyof typeof peers

/** The line to print instead of the peer's figures. `undefined`: it is installed. */
export function whySkipped(peer: Peer): string | undefined {
  if (versionOf(peer) !== undefined) return undefined
  return `skipped: ${peer} is not installed (apt-get install ${peers[peer].packages})`
}

export function describePeers(): string {
  const names = Object.keys(peers) as readonly Peer[]
  return names.map((peer) => `${peer} ${versionOf(peer) ?? "not installed"}`).join(", ")
}

function versionOf(peer: Peer): string | undefined {
  const [program, ...parameters] = peers[peer].command
  const { error, stdout, stderr } = spawnSync(program, parameters, { encoding: "utf8" })
  if (error !== undefined) return undefined
  return /\d+\.\d+\.\d+/.exec(`${stdout}${stderr}`)?.[0] ?? "of an unknown version"
}
