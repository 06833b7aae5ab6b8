/** Faults of the paths to other nodes and sites, and what they mean for the next failure. */
import { isSpareText } from "../../../protocol/configuration/spare-links.ts"
import { datagramBytesMax } from "../../../protocol/frames/frame.ts"
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { flappingFaults, unheardFault } from "./ring-faults.ts"
import type { NextFailure, Problem } from "./verdict.ts"

type Status = StatusAnswer["status"]
type Peer = Status["peers"][number]

export function ringKeyProblem(name: string): Problem & { readonly fix: string } {
  return {
    text: `node ${name} has a different ring key than this node, so each discards the other's datagrams`,
    fix: "Copy ring.key from a node that has quorum to the node that is left out, and restart the agent there.",
  }
}

export function mtuAdvice(peer: string): string {
  return `Raise the MTU of the switch ports and tunnels on this path to at least 1280. To find the largest frame that passes: quorumbeat ping ${peer}`
}

export const spareAdvice = {
  hangs: "Repair the disk or the path to it. For the kernel's messages: journalctl -k",
  slow: "Use a faster disk, or raise lease_ms and retransmit_ms, which raises the limit.",
} as const

export function linkFaults(answer: StatusAnswer): readonly Problem[] {
  const { peers, sites, flapping = [] } = answer.status
  const silent = sites.filter(({ state }) => state === "silent")
  const isSilent = (site: string): boolean => silent.some(({ name }) => name === site)
  const flaps = (name: string): boolean => flapping.some((each) => each.peers.includes(name))
  const away = peers.filter(({ name, state, site }) => state !== "alive" && !isSilent(site) && !flaps(name))
  return [
    ...flappingFaults(answer.status),
    ...away.flatMap((peer) =>
      orElse(whyUnheard(answer, peer), unheardFault(answer.status, peer) ?? absence(peer)),
    ),
    ...peers.filter(({ state }) => state === "alive").flatMap((peer) => downLinks(answer, peer)),
    ...silent.flatMap(({ name }) =>
      orElse(
        peers.filter(({ site }) => site === name).flatMap((peer) => whyUnheard(answer, peer)),
        {
          text: `site ${name} is silent`,
          fix: `Check its power and the network between the sites: quorumbeat ping ${peers.find(({ site }) => site === name)?.name}`,
        },
      ),
    ),
    ...hiddenFaults(answer),
  ]
}

function orElse(causes: readonly Problem[], otherwise: Problem): readonly Problem[] {
  return causes.length > 0 ? causes : [otherwise]
}

function absence({ name, state, heard_ms: heard }: Peer): Problem {
  // A node that this agent has never heard from may be missing its files.
  const joining =
    heard === undefined ? " If its join was interrupted, repeat quorumbeat invite and join." : ""
  const start = `Start ${name} and its agent (systemctl start quorumbeat).${joining}`
  const outside = `It is heard, but has not joined. If this lasts, run quorumbeat doctor here and on ${name}.`
  return { text: `node ${name} is ${state}`, fix: state === "down" ? start : outside }
}

/** Rejected datagrams prove nothing, so they only explain a silence, and are never a fault by themselves. */
function whyUnheard(answer: StatusAnswer, peer: Peer): readonly Problem[] {
  return peer.other_ring_key === true ? [ringKeyProblem(peer.name)] : wrongAddresses(answer, peer)
}

function wrongAddresses({ host }: StatusAnswer, { id, name }: Peer, onLink?: number): readonly Problem[] {
  return (host.foreign_senders ?? [])
    .filter(({ node, link }) => node === id && (onLink === undefined || link === onLink))
    .map(({ link, address, expected }) => ({
      text: `datagrams of node ${name} arrive from ${address} instead of ${expected}, and are discarded`,
      fix: `Make the NAT or the route send them from ${expected}. If the new address is intended, change ${link === "wan" ? "wan" : "links"} of ${name} in cluster.toml.`,
    }))
}

function downLinks(answer: StatusAnswer, peer: Peer): readonly Problem[] {
  const isExplained = (link: number): boolean =>
    (answer.host.spare_links ?? []).some((each) => each.link === link - 1 && each.trouble !== undefined)
  return peer.links
    .filter(({ state, link }) => state === "down" && !isExplained(link))
    .flatMap(({ link, address }) =>
      orElse(wrongAddresses(answer, peer, link - 1), {
        text: `link ${link} to ${peer.name} is down`,
        fix: isSpareText(address)
          ? "Check its cable or disk, and on both nodes: quorumbeat doctor --only spare-links"
          : "Check its cable, interface and switch, and on both nodes: quorumbeat doctor --only ring-address",
      }),
    )
}

/** Faults that stop nothing now, but may make the next failover fail. */
function hiddenFaults({ status, host }: StatusAnswer): readonly Problem[] {
  const disks = (host.spare_links ?? []).flatMap(({ link, address, trouble }) =>
    trouble === undefined
      ? []
      : {
          text: `link ${link + 1}, ${address}: ${trouble.text}`,
          fix: spareAdvice[trouble.kind],
        },
  )
  return [
    ...status.peers.flatMap((peer) => blackHoles(status, peer)),
    ...status.sites.flatMap((site) => siteFaults(status, site)),
    ...disks,
  ]
}

function blackHoles({ node }: Status, { name, site, drops_large_frames = [] }: Peer): readonly Problem[] {
  const isBetweenSites = site !== node.site
  return drops_large_frames.map((link) => ({
    text: `${isBetweenSites ? "the WAN" : `link ${link}`} to ${name} carries small frames, but drops those of ${datagramBytesMax} bytes`,
    fix: mtuAdvice(name),
  }))
}

function siteFaults({ configuration, node }: Status, site: Status["sites"][number]): readonly Problem[] {
  const { name, configuration_version: version = 0 } = site
  const own = configuration.version
  const [older, newer] = version < own ? [name, node.site] : [node.site, name]
  const differs =
    version === own
      ? {
          text: `site ${name} has a different configuration than this site, with the same version ${own}`,
          fix: "Copy the right cluster.toml to the nodes of the other site, and restart their agents.",
        }
      : {
          text: `site ${name} has configuration version ${version}, and this site has version ${own}`,
          fix: `Site ${older} gets a change of config apply automatically; to find what blocks it: quorumbeat doctor --only path-mtu. If the file was edited by hand, copy cluster.toml from site ${newer} to its nodes, and restart their agents.`,
        }
  const unheard = {
    text: `site ${name} does not hear this site`,
    fix: `Check the firewalls and the NAT in that direction. For the cause, run at site ${name}: quorumbeat status`,
  }
  return [
    ...(site.configuration_differs === true ? [differs] : []),
    ...(site.hears_this_site === false ? [unheard] : []),
  ]
}

/** Why no failure is known to be survived. */
export function pathDoubts({ status, host }: StatusAnswer): readonly string[] {
  // The core learns of a disk's trouble only with the next health sample.
  const disks = (host.spare_links ?? []).flatMap(({ trouble }) => trouble?.text ?? [])
  return [...new Set(status.path_doubts?.map(({ reason }) => reason) ?? disks)]
}

export function withLinkDoubts(next: NextFailure, answer: StatusAnswer): NextFailure {
  const doubts = pathDoubts(answer)
  if (next.outcome !== "survived" || doubts.length === 0) return next
  return { outcome: "unknown", text: `unknown: ${doubts.join("; ")}`, details: [] }
}

/** Why this site cannot be sure to take over from another one. */
export function doubtBetweenSites({ status }: Pick<StatusAnswer, "status">): string | undefined {
  return status.path_doubts?.find(({ between_sites }) => between_sites)?.reason
}
