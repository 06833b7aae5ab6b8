/** Advice for reasons in the status. Separate from `explain.ts`, which loads the whole core. */
import type { Destination } from "../../../../protocol/frames/paths.ts"
import { command, type Remedy, remedy } from "../../../../protocol/remedy.ts"
import { partsOf } from "../../../core/quorum/witness-trouble.ts"
import { type Explanation, unable } from "./reasons.ts"
import { claims, refusals, witness } from "./witness-reasons.ts"

type Reasons = Readonly<Record<string, Explanation>>

/** The word under which a reason is explained: `unknown-cluster` for `refused:unknown cluster`. */
export function wordOf(text: string): string {
  const word = text.toLowerCase().replaceAll(" ", "-")
  if (/^http-\d{3}$/.test(word)) return "http-status"
  if (/^network-(e[a-z_]+|[a-z]+_\w+|unknown)$/.test(word)) return "network-error"
  const { code, argument } = partsOf(word)
  return code === "refused" && argument !== "" ? argument : code === "set-back" ? code : word
}

/** Advice for a witness reason as it appears in the status; undefined if the reason is unknown. */
export function witnessAdvice(reason: string): string | undefined {
  const word = wordOf(reason)
  const tables: readonly Reasons[] =
    partsOf(reason).code === "refused" ? [refusals] : [witness, claims, refusals]
  return tables.find((table) => Object.hasOwn(table, word))?.[word]?.advice
}

/** Advice for an obstacle; undefined if only a newer agent knows the cause. */
export function unableAdvice(cause: string, service: string): string | undefined {
  const reasons: Reasons = unable
  return Object.hasOwn(reasons, cause)
    ? reasons[cause]?.advice?.replaceAll("SERVICE", () => service)
    : undefined
}

export function mtuAdvice(peer: string): Remedy {
  return remedy`Raise the MTU of the switch ports and tunnels on this path to at least 1280. To find the largest frame that passes: ${command(`quorumbeat ping ${peer}`)}`
}

/** Where to find out why a service failed on these nodes. */
export function logAdvice(nodes: readonly string[]): Remedy {
  return remedy`On ${nodes.join(", ")}, read ${command("journalctl -u quorumbeat")}, and ${command("journalctl -u UNIT")} if the service has a systemd unit.`
}

export function oneWayAdvice(listener: string, speaker: string): Remedy {
  return remedy`Check the firewall of ${listener}, and the route from ${speaker} to it. On ${listener}: ${command("quorumbeat doctor")}`
}

export function onlineCommands(nodes: readonly string[]): Remedy {
  const commands = nodes.map((node) => `quorumbeat node online ${node}`)
  return { fix: commands.join("; "), commands }
}

export function pathRemedy(to: Destination): string {
  if (to === "name-servers")
    return "Add a name server that does not depend on the cluster. Otherwise only the witness's last known address is left."
  return to === "witness"
    ? "Give each node its own address and route to the witness, run a witness on another machine in the LAN, or add a third node."
    : `Give each node a route to ${to} that needs no virtual IP and no other node.`
}

export const spareAdvice = {
  hangs: remedy`Repair the disk or the path to it. For the kernel's messages: ${command("journalctl -k")}`,
  slow: { fix: "Use a faster disk, or raise lease_ms and retransmit_ms, which raises the limit." },
  unusable: { fix: "A node that seems down may still be running. Repair the network to it, or this device." },
} as const
