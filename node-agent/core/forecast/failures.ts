/**
 * Each single failure, and what it would do to the services that run at this site. Times come from the
 * bounds of the configuration, plus the waits that the current votes, leases and fence devices add.
 */

import { viewBound } from "../../../protocol/proof-sheet/failover.ts"
import { type NodeId, type SiteId, stretched } from "../../../protocol/units.ts"
import type { FailureForecast } from "../../../protocol/verdict.ts"
import { configInForce } from "../service/grade.ts"
import { currentAssignment } from "../service/replicas/sets.ts"
import { nameOf } from "../step/step.ts"
import { isHeard } from "../ticket/in-sync-sites.ts"
import { otherSites, standingAt, takenOver } from "./other-sites.ts"
import { delayed, doubted, type Fate, type Running, type Scene, stops } from "./scene.ts"
import { continuing, cutOff, type Fates, fatesOf, staying, withoutRights } from "./split.ts"
import { ticketOf } from "./votes.ts"

export interface Failure extends Pick<FailureForecast, "kind" | "name"> {
  /** Its name in `outlook`, which has only the members, this site and the witness. */
  readonly loss?: string
  readonly fates: Fates
}

export function runningIn({ node, view }: Scene): readonly Running[] {
  return node.ordered.services.flatMap((record) => {
    const service = node.config.services.find(({ name }) => name === record.service)
    const owner = currentAssignment(record, view)?.owner
    return service === undefined || owner === undefined || !view.members.includes(owner)
      ? []
      : [{ service, owner }]
  })
}

export function failuresOf(scene: Scene, running: readonly Running[]): readonly Failure[] {
  const { node, view } = scene
  const members = view.members.map((id) => {
    const rest = view.members.filter((each) => each !== id)
    return { id, name: nameOf(node, id), fates: continuing(scene, running, rest) }
  })
  const links = members.length < 2 ? [] : members
  const witness = () => fatesOf(running, (each) => withoutWitness(scene, each))
  const all: readonly Failure[] = [
    ...members.map(({ name, fates }): Failure => ({ kind: "node", name, loss: name, fates })),
    ...links.map(
      ({ id, name, fates }): Failure => ({
        kind: "node-link",
        name,
        fates: cutOff(scene, running, id, fates),
      }),
    ),
    ...(node.config.witness === undefined
      ? []
      : [{ kind: "witness", loss: "the witness", fates: witness() } as const]),
    ...siteFailures(scene, running),
  ]
  return all.filter(({ fates }) => fates.size > 0)
}

function siteFailures(scene: Scene, running: readonly Running[]): readonly Failure[] {
  const { node } = scene
  const { site: own } = node.self
  const all = [...node.sites.keys()]
  if (all.length === 0) return []
  const heard = all.filter((site) => isHeard(node, site))
  const lost = fatesOf(running, ({ service }) => takenOver(scene, service))
  const cut = fatesOf(running, (each) => withoutSites(scene, each, all))
  return [
    { kind: "site", name: own, loss: `site ${own}`, fates: lost },
    ...(heard.length === 0 ? [] : [{ kind: "site-link", name: own, fates: cut } as const]),
    ...heard.flatMap((site): readonly Failure[] => {
      const fates = fatesOf(running, (each) => withoutSites(scene, each, [site], "gone"))
      const members = node.sites.get(site)?.members ?? []
      return [
        { kind: "site", name: site, fates },
        ...(all.length < 2 ? [] : [{ kind: "site-link", name: site, fates } as const]),
        ...members.map((id): Failure => {
          const without = (each: Running) =>
            withoutNodeOf(scene, each, { site, id }, fates.get(each.service.name))
          return { kind: "node", name: nameOf(node, id), fates: fatesOf(running, without) }
        }),
      ]
    }),
  ]
}

/** This site no longer reaches `lostSites`. Unless they are `gone`, they may take over. */
function withoutSites(scene: Scene, each: Running, lostSites: readonly SiteId[], gone?: "gone"): Fate {
  const { node, view } = scene
  const { trouble, doubt } = ticketOf(scene, each.service, {
    members: view.members,
    lostSites,
    hasWitness: true,
  })
  if (trouble !== undefined) return gone ? stops(trouble) : withoutRights(scene, each, trouble)
  const lost = node.config.nodes.filter(({ site }) => lostSites.includes(site)).map(({ id }) => id)
  return doubted(staying(scene, each, lost), doubt)
}

/** A node of another site is lost. At worst, that site no longer votes, with the fate `withoutSite`. */
function withoutNodeOf(
  scene: Scene,
  each: Running,
  { site, id }: { readonly site: SiteId; readonly id: NodeId },
  withoutSite: Fate | undefined,
): Fate | undefined {
  const kind = standingAt(scene.node, site, id)
  if (kind === "minority") return withoutSite
  const fate = staying(scene, each, [id])
  // The other site stores the next in-sync set only when it has a new membership.
  const paused =
    fate.within_ms === 0
      ? fate
      : delayed(fate, viewBound(configInForce(scene.node).timings, kind === "needs-witness"))
  if (kind === "majority-alone" || withoutSite?.outcome === "survived") return paused
  return doubted(paused, `${site} would need the witness for its quorum, and this site needs its vote`)
}

/** Sites that have quorum only with the witness's vote stop voting too. */
function withoutWitness(scene: Scene, each: Running): Fate {
  const { node, view } = scene
  const { service } = each
  const others = otherSites(node, service)
  const lostSites = others.filter((site) => standingAt(node, site) !== "majority-alone")
  if (view.standing.kind === "needs-witness") {
    const { voiceTtl, rho } = node.config.timings
    const trouble = { reason: "the site has quorum only with its vote", by_design: false }
    const isDecided =
      lostSites.length === 0 && others.length > 1 && others.every((site) => isHeard(node, site))
    return isDecided ? delayed(withoutRights(scene, each, trouble), stretched(voiceTtl, rho)) : stops(trouble)
  }
  const { trouble, doubt } = ticketOf(scene, service, { members: view.members, lostSites, hasWitness: false })
  if (trouble !== undefined)
    return stops({ reason: `the site has ticket ${service.ticket} only with its vote`, by_design: false })
  const lost = node.config.nodes.filter(({ site }) => lostSites.includes(site)).map(({ id }) => id)
  return doubted(staying(scene, each, lost), doubt)
}
