/**
 * A membership that has the witness's vote, but no network for its virtual IPs, lets the vote expire (SPEC
 * VL11). One pulled cable can both split a pair and cut its owner off from the clients.
 */
import { type Instant, millis } from "../../../../protocol/units.ts"
import { siteOf } from "../../ticket/in-sync-sites.ts"
import { currentAssignment } from "../replicas/sets.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"

export function skipsRenewal(node: ServiceState, now: Instant): boolean {
  return unplugged(node).some((condition) => !hasLasted(node, condition, now))
}

/** The absent nodes may be dead. So no running service is given up for them, and they get only one chance. */
export function unplugged(node: ServiceState): readonly TimedCondition[] {
  const { view, config, ordered, self } = node
  if (view?.standing.kind !== "needs-witness" || view.isForced === true) return []
  if (ordered.services.some((record) => currentAssignment(record, view) !== undefined)) return []
  const isUnplugged = config.services.some((service) => {
    const record = ordered.services.find((each) => each.service === service.name)
    if (record?.wanted !== "running") return false
    const local = service.nodes.filter((id) => siteOf(node, id) === self.site)
    const causes = local
      .filter((id) => view.members.includes(id))
      .map((id) => view.phases.get(id)?.get(service.name)?.cause)
    const isSplit = causes.length > 0 && causes.length < local.length
    return isSplit && causes.every((cause) => cause === "no-carrier" || cause === "no-interface")
  })
  return isUnplugged ? [{ what: "unplugged", wait: millis(2 * config.timings.voiceTtl) }] : []
}
