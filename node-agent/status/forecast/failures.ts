/**
 * Each single failure, and what it would do to the services that run at this site. Times come from the
 * bounds of the configuration, plus the waits that the current votes, leases and fence devices add.
 */

import { viewBound } from "../../../protocol/proof-sheet/durations.ts"
import { type NodeId, type SiteId, stretched } from "../../../protocol/units.ts"
import type { FailureForecast } from "../../../protocol/verdict.ts"
import { configInForce } from "../../core/service/grade.ts"
import { currentAssignment } from "../../core/service/replicas/sets.ts"
import { nameOf } from "../../core/step/step.ts"
import { isHeard } from "../../core/ticket/in-sync-sites.ts"
import {
  delayed,
  doubted,
  type Impact,
  type Running,
  type SiteSnapshot,
  stops,
  type Trouble,
} from "./impact.ts"
import { otherSites, standingAt, takenOver } from "./other-sites.ts"
import { continuing, cutOff, type Impacts, impactsOf, staying, withoutRights } from "./split.ts"
import { ticketOf } from "./votes.ts"

export interface Failure extends Pick<FailureForecast, "kind" | "name"> {
  /** Its name in `outlook`, which has only the members, this site and the witness. */
  readonly loss?: string
  readonly impacts: Impacts
}

export function runningIn({ node, view }: SiteSnapshot): readonly Running[] {
  return node.ordered.services.flatMap((record) => {
    const service = node.config.services.find(({ name }) => name === record.service)
    const owner = currentAssignment(record, view)?.owner
    return service === undefined || owner === undefined || !view.members.includes(owner)
      ? []
      : [{ service, owner }]
  })
}

export function failuresOf(snapshot: SiteSnapshot, running: readonly Running[]): readonly Failure[] {
  const { node, view } = snapshot
  const members = view.members.map((id) => {
    const rest = view.members.filter((each) => each !== id)
    return { id, name: nameOf(node, id), impacts: continuing(snapshot, running, rest) }
  })
  const links = members.length < 2 ? [] : members
  const witness = () => impactsOf(running, (each) => withoutWitness(snapshot, each))
  const all: readonly Failure[] = [
    ...members.map(({ name, impacts }): Failure => ({ kind: "node", name, loss: name, impacts })),
    ...links.map(
      ({ id, name, impacts }): Failure => ({
        kind: "node-link",
        name,
        impacts: cutOff(snapshot, running, id, impacts),
      }),
    ),
    ...(node.config.witness === undefined
      ? []
      : [{ kind: "witness", loss: "the witness", impacts: witness() } as const]),
    ...siteFailures(snapshot, running),
  ]
  return all.filter(({ impacts }) => impacts.size > 0)
}

function siteFailures(snapshot: SiteSnapshot, running: readonly Running[]): readonly Failure[] {
  const { node } = snapshot
  const { site: own } = node.self
  const all = [...node.sites.keys()]
  if (all.length === 0) return []
  const heard = all.filter((site) => isHeard(node, site))
  const lost = impactsOf(running, ({ service }) => takenOver(snapshot, service))
  const cut = impactsOf(running, (each) => withoutSites(snapshot, each, all))
  return [
    { kind: "site", name: own, loss: `site ${own}`, impacts: lost },
    ...(heard.length === 0 ? [] : [{ kind: "site-link", name: own, impacts: cut } as const]),
    ...heard.flatMap((site): readonly Failure[] => {
      const impacts = impactsOf(running, (each) => withoutSites(snapshot, each, [site], "gone"))
      const members = node.sites.get(site)?.members ?? []
      return [
        { kind: "site", name: site, impacts },
        ...(all.length < 2 ? [] : [{ kind: "site-link", name: site, impacts } as const]),
        ...members.map((id): Failure => {
          const without = (each: Running) =>
            withoutNodeOf(snapshot, each, { site, id }, impacts.get(each.service.name))
          return { kind: "node", name: nameOf(node, id), impacts: impactsOf(running, without) }
        }),
      ]
    }),
  ]
}

/** This site no longer reaches `lostSites`. Unless they are `gone`, they may take over. */
function withoutSites(
  snapshot: SiteSnapshot,
  each: Running,
  lostSites: readonly SiteId[],
  gone?: "gone",
): Impact {
  const { node, view } = snapshot
  const { trouble, doubt } = ticketOf(snapshot, each.service, {
    members: view.members,
    lostSites,
    hasWitness: true,
  })
  if (trouble !== undefined) return gone ? stops(trouble) : withoutRights(snapshot, each, trouble)
  const lost = node.config.nodes.filter(({ site }) => lostSites.includes(site)).map(({ id }) => id)
  return doubted(staying(snapshot, each, lost), doubt)
}

/** A node of another site is lost. At worst, that site no longer votes, with the impact `withoutSite`. */
function withoutNodeOf(
  snapshot: SiteSnapshot,
  each: Running,
  { site, id }: { readonly site: SiteId; readonly id: NodeId },
  withoutSite: Impact | undefined,
): Impact | undefined {
  const kind = standingAt(snapshot.node, site, id)
  if (kind === "minority") return withoutSite
  const impact = staying(snapshot, each, [id])
  // The other site stores the next in-sync set only when it has a new membership.
  const paused =
    impact.within_ms === 0
      ? impact
      : delayed(impact, viewBound(configInForce(snapshot.node), kind === "needs-witness"))
  if (kind === "majority-alone" || withoutSite?.outcome === "survived") return paused
  return doubted(paused, { code: "voter-needs-witness", site })
}

/** Sites that have quorum only with the witness's vote stop voting too. */
function withoutWitness(snapshot: SiteSnapshot, each: Running): Impact {
  const { node, view } = snapshot
  const { service } = each
  const others = otherSites(node, service)
  const lostSites = others.filter((site) => standingAt(node, site) !== "majority-alone")
  if (view.standing.kind === "needs-witness") {
    const { voiceTtl, rho } = node.config.timings
    const trouble: Trouble = { reason: { code: "quorum-by-witness" }, by_design: false }
    const isDecided =
      lostSites.length === 0 && others.length > 1 && others.every((site) => isHeard(node, site))
    return isDecided
      ? delayed(withoutRights(snapshot, each, trouble), stretched(voiceTtl, rho))
      : stops(trouble)
  }
  const { trouble, doubt } = ticketOf(snapshot, service, {
    members: view.members,
    lostSites,
    hasWitness: false,
  })
  if (trouble !== undefined)
    return stops({ reason: { code: "ticket-by-witness", ticket: service.ticket }, by_design: false })
  const lost = node.config.nodes.filter(({ site }) => lostSites.includes(site)).map(({ id }) => id)
  return doubted(staying(snapshot, each, lost), doubt)
}
