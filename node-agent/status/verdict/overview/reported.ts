/** The overview that a node reports to the witness (`protocol/witness/reported-overview.ts`). Pure. */

import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { fromElsewhere } from "../../../../protocol/verdict.ts"
import { overviewBytesMax, type ReportedOverview } from "../../../../protocol/witness/reported-overview.ts"
import { standbyQuestion } from "../../../../worker/portable/dashboard/diagram/questions.ts"
import type { IfLost, Overview, ServiceRow } from "../../../../worker/portable/dashboard/overview.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import { cut, firstOf, wholeOrNone } from "../shortened.ts"
import { overviewOf } from "./overview.ts"
import type { SiteReport } from "./site-report.ts"

type Service = ReportedOverview["services"][number]

/** Each step gives up more details. The witness shows what is missing as unknown, or not at all. */
const reductions: readonly ((overview: ReportedOverview) => ReportedOverview)[] = [
  (overview) => withServices(overview, ({ replicas: _, instances: __, ...rest }) => rest),
  (overview) => withServices(overview, ({ remarks: _, resources: __, ...rest }) => rest),
  (overview) => withServices(overview, ({ successors: _, ...rest }) => rest),
  (overview) => ({ ...overview, nodes: overview.nodes.map(({ ifLost: _, ...rest }) => rest) }),
  (overview) => ({ ...overview, nodes: [], services: [], paths: [], ballots: [] }),
]

export function overviewToReport(
  answer: StatusAnswer,
  config: ClusterConfig,
  now: number,
): ReportedOverview | undefined {
  return reportedOverview(overviewOf(answer, config, now, fromElsewhere(answer.status.node)))
}

/** `undefined` if not even the verdict and the sites fit. */
export function reportedOverview(overview: Overview): ReportedOverview | undefined {
  const fits = (each: ReportedOverview): boolean =>
    Buffer.byteLength(JSON.stringify(each)) <= overviewBytesMax
  let reported = steadyPart(overview)
  for (const reduce of reductions) {
    if (fits(reported)) return reported
    reported = reduce(reported)
  }
  return fits(reported) ? reported : undefined
}

function withServices(overview: ReportedOverview, change: (service: Service) => Service): ReportedOverview {
  return { ...overview, services: overview.services.map(change) }
}

function steadyPart({
  verdict,
  sites,
  nodes,
  services,
  paths,
  ballots,
  ...rest
}: Overview): ReportedOverview {
  const { condition, sentence, why, problems, answers, rehearsal } = verdict
  const listed = problems.map((each) => ({
    text: cut(each.text),
    ...wholeOrNone(each),
    severity: each.severity,
  }))
  return {
    verdict: {
      condition,
      sentence: cut(sentence),
      why: why && cut(why),
      ...wholeOrNone(verdict),
      rehearsal,
      problems: firstOf(listed, (text) => ({ text, severity: undefined })),
      answers: [...answers],
    },
    isNamed: true,
    maintenance: rest.maintenance || undefined,
    ifWitnessLost: lossOf(rest.witness?.ifLost),
    sites: sites.map(({ name, state, ifLost }) => ({ name, state, ifLost: lossOf(ifLost) })),
    nodes: nodes.map(({ name, standby, ifLost }) => ({
      name,
      standby: standby || undefined,
      ifLost: lossOf(ifLost),
    })),
    services: services.map(serviceOf),
    paths: paths.map(({ between, state }) => ({ between: [...between], state })),
    ballots: ballots.map(({ title, votes, move }) => ({
      title: cut(title),
      ticket: move?.ticket,
      votes: [...votes],
    })),
  }
}

function lossOf(ifLost: IfLost | undefined): IfLost | undefined {
  return ifLost && { answer: ifLost.answer, text: cut(ifLost.text) }
}

function serviceOf(service: ServiceRow): Service {
  const { name, state, owner, site, maintenance, remarks, successors, replicas } = service
  const some = <Entry>(all: readonly Entry[] = []): Entry[] | undefined =>
    all.length === 0 ? undefined : [...all]
  return {
    name,
    state,
    owner,
    site,
    maintenance: maintenance || undefined,
    addresses: some(service.addresses),
    resources: some(service.resources),
    remarks: some(firstOf(remarks.map(cut), String)),
    successors: some(successors?.map((each) => ({ ...each, text: cut(each.text) }))),
    replicas: some(replicas.map(({ node, role, inSync }) => ({ node, role, inSync }))),
    instances: some(service.instances),
  }
}

/** The buttons that the dashboards of other sites show for this one. The witness gets none. */
export function controlsOf(overview: Overview): SiteReport["controls"] {
  const { nodes, services, ballots } = overview
  return {
    nodes: nodes.flatMap((node) =>
      node.isHere ? { name: node.name, ...standbyQuestion(node, overview) } : [],
    ),
    services: services.flatMap(({ name, controls }) => (controls?.isOurs ? { name, ...controls } : [])),
    tickets: ballots.flatMap(({ move }) => (move !== undefined && move.targets.length > 0 ? move : [])),
  }
}
