/** Adds this node's verdict to a post that is made anyway. */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { linksOf } from "../../../protocol/configuration/spare-links.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { ringKey } from "../../../protocol/units.ts"
import { sealedLists } from "../../../protocol/witness/envelope.ts"
import type { ReportedOverview } from "../../../protocol/witness/reported-overview.ts"
import type { ProblemReport } from "../../../protocol/witness/reported-problems.ts"
import { encodeSummary, postBytesMax, type Summary } from "../../../protocol/witness/summaries.ts"
import { packedOutline } from "../../host/witness/outline.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { overviewToReport } from "../../status/verdict/overview/reported.ts"
import { shortened } from "../../status/verdict/shortened.ts"
import type { Verdict } from "../../status/verdict/verdict.ts"
import { judge } from "../../status/verdict/verdict.ts"
import { ageOf, type LocalApi } from "../api/local-api.ts"
import { redactedEvent, redactedStatus } from "./redaction.ts"

/** A larger document gets no verdict, so that it stays far below the limit of a post. */
const documentBytesMax = postBytesMax / 2

const fits = (summary: Summary): boolean => Buffer.byteLength(encodeSummary(summary)) <= documentBytesMax

/** What leaves the node of a summary of the core (SPEC W27). After a change, it gains the outline. */
export function disclosed(summary: Summary, config: ClusterConfig): Summary {
  const events = summary.events.map((event) => redactedEvent(event, config))
  const posted = withFittingLists({ ...summary, events })
  // Both are repeated until the witness has answered.
  const isNew =
    summary.registration !== undefined || summary.events.some(({ kind }) => kind === "configuration-active")
  const text = isNew ? packedOutline(config) : undefined
  if (text === undefined) return posted
  const whole = { ...posted, outline: { checksum: config.checksum, text } }
  return fits(whole) ? whole : posted
}

/** A post has its document in base64, with a header and a signature. */
const signedBytesMax = (postBytesMax * 3) / 4 - 1_000

/** A long list must not cost the claims of a post. The next post offers it again (SPEC W29). */
function withFittingLists(summary: Summary): Summary {
  const hasParts = sealedLists.some((name) => "parts" in (summary[name] ?? {}))
  if (!hasParts || Buffer.byteLength(encodeSummary(summary)) <= signedBytesMax) return summary
  return { ...summary, marks: undefined, orders: undefined }
}

/** A report that does not fit loses its direct pages, then its sentences, and then its problems. */
export function withProblemReport(summary: Summary, report: ProblemReport): Summary {
  const bare = report.open.map((problem) => ({ ...problem, text: "", fix: undefined }))
  const plain = { ...report, direct: undefined }
  const choices = [
    report,
    plain,
    { ...plain, open: bare },
    { open: [], complete: false, outages: [], impact: "" },
  ]
  const posts = choices.map((problems) => ({ ...summary, problems }))
  return posts.find((post) => Buffer.byteLength(encodeSummary(post)) <= signedBytesMax) ?? summary
}

export function withVerdict(
  summary: Summary,
  answer: StatusAnswer,
  verdict: Verdict,
  now: WallTime,
): Summary {
  if (!describesSameState(answer, summary, now)) return summary
  const virtual_ips = answer.virtual_ips?.map(({ service, addresses }) => ({
    service,
    addresses: [...addresses],
  }))
  const whole = { ...summary, verdict: { ...shortened(verdict), ...(virtual_ips && { virtual_ips }) } }
  return fits(whole) ? whole : summary
}

/** Adds the links to the verdict. No event tells that a link was removed, or that it has another number. */
export function withLinks(summary: Summary, { status }: StatusAnswer, config: ClusterConfig): Summary {
  if (summary.verdict === undefined || status.configuration.checksum !== config.checksum) return summary
  const isLocal = ({ site }: { readonly site: string }): boolean => site === status.node.site
  const count = Math.max(0, ...config.nodes.filter(isLocal).map((node) => linksOf(node).length))
  const peers = status.peers.filter(isLocal).map(({ name, state, links }) => {
    const up = links.filter((each) => state === "alive" && each.state === "up").map(({ link }) => link)
    return { name, up, impaired: links.map(({ link }) => link).filter((link) => !up.includes(link)) }
  })
  const whole = { ...summary, verdict: { ...summary.verdict, links: { count, peers } } }
  return fits(whole) ? whole : summary
}

/** Adds the overview to the verdict, if there is one and both fit. */
export function withOverview(summary: Summary, overviewOf: () => ReportedOverview | undefined): Summary {
  if (summary.verdict === undefined) return summary
  const whole = { ...summary, verdict: { ...summary.verdict, overview: overviewOf() } }
  return fits(whole) ? whole : summary
}

/** A change is posted at once, so the latest status may still say "survived" about the time before it. */
function describesSameState(
  { status, age_ms }: Pick<StatusAnswer, "status" | "age_ms">,
  summary: Summary,
  now: WallTime,
): boolean {
  const { view, state, events } = summary
  if (view === undefined || status.ring?.id !== ringKey(view.ring)) return false
  const isRunning = (services: readonly { name: string; state: string }[], name: string): boolean =>
    services.some((each) => each.name === name && each.state === "running")
  return (
    events.every(({ at }) => at <= now - age_ms) &&
    state.services.every(({ name }) => isRunning(state.services, name) === isRunning(status.services, name))
  )
}

/** The post may carry a claim, so it goes out even if the verdict fails. */
export function postOf(
  summary: Summary,
  config: ClusterConfig,
  api: Pick<LocalApi, "status" | "answerTo" | "failed">,
  now: WallTime,
): Summary {
  const { status } = api
  let posted = disclosed(summary, config)
  try {
    // A post about a change gets no verdict, so it need not wait for the forecast.
    if (
      status === undefined ||
      !describesSameState({ status: status.status, age_ms: ageOf(status) }, posted, now)
    )
      return posted
    const answer = redactedStatus(api.answerTo(status), config)
    posted = withLinks(withVerdict(posted, answer, judge(answer), now), answer, config)
    return withOverview(posted, () => overviewToReport(answer, config, now))
  } catch (cause) {
    api.failed(reasonOf(cause))
    return posted
  }
}
