/** Whether a site that is ready to take over would stay so without one of its nodes. */

import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { viewStanding } from "../../../../protocol/configuration/votes.ts"
import type { Answer } from "../../../../protocol/losses.ts"
import { serviceName } from "../../../../protocol/units.ts"
import type { IfLost } from "../../../../worker/portable/dashboard/overview.ts"
import { planOf } from "../../../core/service/plan/plan.ts"
import { modelOfStatus } from "../../preview/site-model.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import type { Verdict } from "../verdict.ts"
import { standbyAnswers } from "./losses.ts"
import { named } from "./words.ts"

/** Undefined unless `lost` is a member, and the site is ready for a service. */
export function readyWithout(
  lost: string,
  answer: StatusAnswer,
  verdict: Verdict,
  config: ClusterConfig,
): IfLost | undefined {
  const { node, peers, ring, witness } = answer.status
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

  const { outcomes } = planOf(modelOfStatus(config, answer.status), [
    { kind: "lose", nodes: members.filter(({ name }) => name === lost).map(({ id }) => id) },
    {
      kind: "gain-tickets",
      tickets: config.tickets.filter(({ sites }) => sites.includes(site)).map(({ name }) => name),
    },
  ])
  const answerOf = (name: string): Answer => {
    const outcome = outcomes.get(serviceName(name))
    if (standing === "minority" || outcome?.kind !== "starts" || outcome.unreachable) return "no"
    return hasVotes && outcome.doubt === undefined ? "yes" : "unknown"
  }
  const names = (wanted: Answer) =>
    ready.map(({ service }) => service).filter((name) => answerOf(name) === wanted)
  const about = (some: readonly string[]) => (some.length < standbys.length ? ` for ${named(some)}` : "")
  const unready = names("no")
  const doubted = names("unknown")
  // The services keep running, and only lose their standby.
  if (unready.length > 0) return { answer: "partly", text: `${site} is no longer ready${about(unready)}` }
  if (doubted.length > 0) return { answer: "unknown", text: `${site} may not stay ready${about(doubted)}` }
  return { answer: "yes", text: `${site} stays ready${about(names("yes"))}` }
}
