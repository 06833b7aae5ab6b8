import { isSpareText } from "../../../protocol/configuration/spare-links.ts"
import { onThisNode, type Viewpoint } from "../../../protocol/verdict.ts"
import type { StatusAnswer } from "../report/answer.ts"
import { spareIsStarting } from "../report/host-status.ts"
import { unknownBecause } from "./next-failure.ts"
import { problemOf } from "./problems/catalogue.ts"
import { flappingFaults, unheardFault } from "./ring-faults.ts"
import type { NextFailure, Problem } from "./verdict.ts"

type Status = StatusAnswer["status"]
type Peer = Status["peers"][number]

export function ringKeyProblem(node: string, from: Viewpoint = onThisNode): Problem {
  return problemOf({ code: "other-ring-key", node, self: from.node })
}

export function linkFaults(answer: StatusAnswer, from: Viewpoint = onThisNode): readonly Problem[] {
  const { peers, sites, flapping = [] } = answer.status
  const silent = sites.filter(({ state }) => state === "silent")
  const isSilent = (site: string): boolean => silent.some(({ name }) => name === site)
  const flaps = (name: string): boolean => flapping.some((each) => each.peers.includes(name))
  const away = peers.filter(({ name, state, site }) => state !== "alive" && !isSilent(site) && !flaps(name))
  return [
    ...flappingFaults(answer.status),
    ...unusableSpares(answer, away),
    ...away.flatMap((peer) =>
      orElse(whyUnheard(answer, peer, from), unheardFault(answer.status, peer) ?? absence(peer)),
    ),
    ...peers.filter(({ state }) => state === "alive").flatMap((peer) => downLinks(answer, peer)),
    ...silent.flatMap(({ name }) =>
      orElse(
        peers.filter(({ site }) => site === name).flatMap((peer) => whyUnheard(answer, peer, from)),
        problemOf({ code: "site-silent", site: name, peer: peers.find(({ site }) => site === name)?.name }),
      ),
    ),
    ...hiddenFaults(answer, from),
  ]
}

/** An absent peer may be running, and be unheard only because this node cannot use their spare link. */
function unusableSpares({ host }: StatusAnswer, away: readonly Peer[]): readonly Problem[] {
  return (host.spare_links ?? [])
    .filter(({ reason, trouble }) => reason !== "" && reason !== spareIsStarting && trouble === undefined)
    .filter(({ link }) => away.some(({ links }) => links.some((each) => each.link === link + 1)))
    .map(({ link, address, reason }) =>
      problemOf({ code: "disk-link-fault", link: link + 1, address, cause: "unusable", detail: reason }),
    )
}

function orElse(causes: readonly Problem[], otherwise: Problem): readonly Problem[] {
  return causes.length > 0 ? causes : [otherwise]
}

function absence({ name, state, heard_ms }: Peer): Problem {
  return problemOf({ code: "node-absent", node: name, state, wasHeard: heard_ms !== undefined })
}

/** Rejected datagrams prove nothing, so they only explain a silence, and are never a fault by themselves. */
function whyUnheard(answer: StatusAnswer, peer: Peer, from: Viewpoint): readonly Problem[] {
  if (peer.sends_earlier_start === true)
    return [problemOf({ code: "node-rejected", node: peer.name, self: from.node })]
  return peer.other_ring_key === true ? [ringKeyProblem(peer.name, from)] : wrongAddresses(answer, peer)
}

function wrongAddresses({ host }: StatusAnswer, { id, name }: Peer, onLink?: number): readonly Problem[] {
  return (host.foreign_senders ?? [])
    .filter(({ node, link }) => node === id && (onLink === undefined || link === onLink))
    .map(({ link, address, expected }) =>
      problemOf({
        code: "wrong-address",
        node: name,
        link: link === "wan" ? link : link + 1,
        address,
        expected,
      }),
    )
}

function downLinks(answer: StatusAnswer, peer: Peer): readonly Problem[] {
  const isExplained = (link: number): boolean =>
    (answer.host.spare_links ?? []).some((each) => each.link === link - 1 && each.trouble !== undefined)
  return peer.links
    .filter(({ state, link }) => state === "down" && !isExplained(link))
    .flatMap(({ link, address }) =>
      orElse(
        wrongAddresses(answer, peer, link - 1),
        problemOf({ code: "link-down", node: peer.name, link, isSpare: isSpareText(address) }),
      ),
    )
}

/** Faults that stop nothing now, but may make the next failover fail. */
function hiddenFaults({ status, host }: StatusAnswer, from: Viewpoint): readonly Problem[] {
  const disks = (host.spare_links ?? []).flatMap(({ link, address, trouble }) =>
    trouble === undefined
      ? []
      : problemOf({
          code: "disk-link-fault",
          link: link + 1,
          address,
          cause: trouble.kind,
          detail: trouble.text,
        }),
  )
  return [
    ...status.peers.flatMap((peer) => blackHoles(status, peer)),
    ...status.sites.flatMap((site) => siteFaults(status, site, from)),
    ...disks,
  ]
}

function blackHoles({ node }: Status, { name, site, drops_large_frames = [] }: Peer): readonly Problem[] {
  return drops_large_frames.map((link) =>
    problemOf({ code: "drops-large-frames", node: name, link: site === node.site ? link : "wan" }),
  )
}

function siteFaults(
  { configuration, node }: Status,
  site: Status["sites"][number],
  from: Viewpoint,
): readonly Problem[] {
  const { name, configuration_version: version = 0 } = site
  const own = configuration.version
  const differs =
    version === own
      ? problemOf({ code: "site-configuration-differs", site: name, version }, from)
      : problemOf(
          { code: "site-version-differs", site: name, version, ownSite: node.site, ownVersion: own },
          from,
        )
  const unheard = problemOf({ code: "site-does-not-hear", site: name }, from)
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
  return unknownBecause(doubts.join("; "))
}

/** Why this site cannot be sure to take over from another one. */
export function doubtBetweenSites({ status }: Pick<StatusAnswer, "status">): string | undefined {
  return status.path_doubts?.find(({ between_sites }) => between_sites)?.reason
}
