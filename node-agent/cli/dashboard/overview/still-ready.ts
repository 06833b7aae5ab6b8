/** Whether a site that is ready to take over would stay so without one of its nodes. */
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { viewStanding } from "../../../../protocol/configuration/votes.ts"
import type { Answer } from "../../../../protocol/losses.ts"
import type { IfLost } from "../../../../worker/dashboard/overview.ts"
import type { StatusAnswer } from "../../../host/control/api/local-api.ts"
import type { Verdict } from "../../status/verdict.ts"
import { standbyAnswers } from "./losses.ts"
import { named } from "./words.ts"

/** Undefined unless `lost` is a member, and the site is ready for a service. */
export function readyWithout(
  lost: string,
  answer: StatusAnswer,
  verdict: Verdict,
  config: ClusterConfig,
): IfLost | undefined {
  const { node, peers, ring, services, witness } = answer.status
  const standbys = standbyAnswers(answer, verdict)
  const ready = standbys.filter((each) => each.answer === "yes")
  const members = config.nodes.filter(({ name }) => ring?.members.includes(name))
  const site = members.find(({ name }) => name === lost)?.site
  if (site === undefined || ready.length === 0) return undefined
  const rest = members.filter(({ name }) => name !== lost)
  const ids = rest.map(({ id }) => id)
  const others = [{ ...node, uplink: witness.uplink }, ...peers].filter(({ name }) =>
    rest.some((each) => each.name === name),
  )
  const standing = ids.length === 0 ? "minority" : viewStanding(config, site, ids).kind
  const hasVotes = config.witness === undefined || others.some(({ uplink }) => uplink === "ok")

  const fates = ready.map(({ service: name, node: starter }) => {
    const service = config.services.find((each) => each.name === name)
    const { unable = [], replicas = [] } = services.find((each) => each.name === name) ?? {}
    const able = others.filter(
      (each) =>
        !each.standby &&
        service?.nodes.some((id) => id === each.id) &&
        !unable.some((one) => one.node === each.name),
    )
    // Only the coordinator can tell where a service would start that depends on others.
    const isCertain =
      service?.replicas === true
        ? able.some((each) => replicas.some((one) => one.node === each.name && one.in_sync))
        : starter !== lost || !hasPlacementRules(config)
    const fate: Answer =
      standing === "minority" || able.length === 0 ? "no" : hasVotes && isCertain ? "yes" : "unknown"
    return { name, fate }
  })
  const names = (wanted: Answer) => fates.filter(({ fate }) => fate === wanted).map(({ name }) => name)
  const about = (some: readonly string[]) => (some.length < standbys.length ? ` for ${named(some)}` : "")
  const [unready, doubted] = [names("no"), names("unknown")]
  // The services keep running, and only lose their standby.
  if (unready.length > 0) return { answer: "partly", text: `${site} is no longer ready${about(unready)}` }
  if (doubted.length > 0) return { answer: "unknown", text: `${site} may not stay ready${about(doubted)}` }
  return { answer: "yes", text: `${site} stays ready${about(names("yes"))}` }
}

function hasPlacementRules({ services }: ClusterConfig): boolean {
  return services.some((each) =>
    [each.antiAffinity, each.onlyWith, each.after, each.prefer].some((names = []) => names.length > 0),
  )
}
