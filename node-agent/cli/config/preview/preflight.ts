/** Asks every node that a change affects whether it could do its part (SPEC LC25). Changes nothing. */

import { isSameData } from "../../../../protocol/canonical.ts"
import type { ClusterConfig, NodeConfig } from "../../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../../protocol/configuration/scope.ts"
import { ok, type Result } from "../../../../protocol/result.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { NodeReport } from "../../../control/history/answers.ts"
import { type Checklist, checkMachine, type MachineFinding } from "../../../control/preflight/check.ts"
import { withPortsCompared } from "../../../control/preflight/ports.ts"
import { questionsFor } from "../../../control/preflight/questions.ts"
import { checksOn } from "../../../core/service/checks/runs.ts"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import type { Line } from "../../../host/output.ts"
import { fetchStatus } from "../../agent-client.ts"
import { askNode } from "../../questions.ts"

export interface NodeFindings {
  readonly node: NodeConfig
  readonly checklist: Checklist
  /** An error says why the node could not be checked. */
  readonly answer: Result<readonly MachineFinding[], string>
}

export interface Proposal {
  readonly active: ClusterConfig
  readonly next: ClusterConfig
  /** The file of `next`. */
  readonly text: string
  /** Services to check although they do not change. */
  readonly also?: readonly string[]
  /** See `Checklist`. */
  readonly copies?: true
}

/** Leaves out nodes for which nothing changes, and new ones, which have no agent yet. */
export async function preflight(
  proposal: Proposal,
  runtimeDirectory: string,
): Promise<readonly NodeFindings[]> {
  const { active, next, text } = proposal
  const { node: own, peers } = (await fetchStatus(runtimeDirectory)).status
  const checks = next.nodes
    .filter(({ id }) => active.nodes.some((node) => node.id === id))
    .map((node) => ({ node, checklist: checklistOf(proposal, node) }))
    .filter(
      ({ checklist: { services, fences, checks = [], watchdog } }) =>
        watchdog || services.length + fences.length + checks.length > 0,
    )
    .map(async ({ node, checklist }): Promise<NodeFindings> => {
      if (node.id === own.id)
        return {
          node,
          checklist,
          answer: ok(await waitingFor("the check of this node", () => checkMachine(next, node, checklist))),
        }
      const peer = peers.find(({ id }) => id === node.id) ?? { ...node, state: "down" as const }
      let findings: readonly MachineFinding[] = []
      for (const question of questionsFor(text, checklist)) {
        const answer = await askNode<{ findings?: readonly MachineFinding[] }>(
          runtimeDirectory,
          peer,
          question,
        )
        if (answer.kind === "error") return { node, checklist, answer }
        findings = answer.value.findings ?? []
      }
      return { node, checklist, answer: ok(findings) }
    })
  const all = checks.map(async (check) => withOwnWatchdog(await check, next, runtimeDirectory))
  return withDataCompared(await Promise.all(all))
}

/** Only the node's agent knows whether a watchdog that it already has is working. */
async function withOwnWatchdog(
  found: NodeFindings,
  { services }: ClusterConfig,
  runtimeDirectory: string,
): Promise<NodeFindings> {
  const { node, checklist, answer } = found
  const prevents = services
    .filter(({ name, proof }) => proof.kind === "watchdog" && checklist.services.includes(name))
    .map(({ name }) => name)
  if (answer.kind === "error" || checklist.watchdog || prevents.length === 0) return found
  const own = await fetchStatus(runtimeDirectory)
  const peer = own.status.peers.find(({ id }) => id === node.id)
  const report = peer ? await askNode<NodeReport>(runtimeDirectory, peer, { kind: "status" }) : ok(own)
  if (report.kind === "error") return { ...found, answer: report }
  const { state, reason = "" } = report.value.host.watchdog ?? {}
  const problem = { level: "problem", subject: "watchdog", text: reason, prevents } as const
  return state === "failed" ? { ...found, answer: ok([problem, ...answer.value]) } : found
}

/** A node's data is a problem only if another node has different data, and likewise for its listeners. */
function withDataCompared(all: readonly NodeFindings[]): readonly NodeFindings[] {
  const found = all.flatMap(({ answer }) => (answer.kind === "ok" ? answer.value : []))
  const applies = ({ subject, dataId }: MachineFinding): boolean =>
    dataId === undefined ||
    found.some((other) => other.subject === subject && (other.dataId ?? dataId) !== dataId)
  return filterFindings(all, applies).map(({ answer, ...rest }) => ({
    ...rest,
    answer:
      answer.kind === "ok"
        ? ok(answer.value.flatMap((finding) => withPortsCompared(finding, found)))
        : answer,
  }))
}

export function filterFindings(
  all: readonly NodeFindings[],
  isKept: (finding: MachineFinding) => boolean,
): readonly NodeFindings[] {
  return all.map(({ answer, ...rest }) => ({
    ...rest,
    answer: answer.kind === "ok" ? ok(answer.value.filter(isKept)) : answer,
  }))
}

function checklistOf({ active, next, also = [], copies }: Proposal, { id, watchdog }: NodeConfig): Checklist {
  const before = workOf(active, id)
  const changed = [...workOf(next, id)].filter(
    ([name, work]) => also.includes(name) || !isSameData(work, before.get(name) ?? {}),
  )
  const fences = (next.fences ?? []).filter(
    (device) => !active.fences?.some((old) => isSameData(old, device)),
  )
  const usesOf = (config: ClusterConfig) =>
    checksOn(config, id).map((check) => ({
      check,
      requiredBy: config.services
        .filter((each) => each.require?.includes(check.name))
        .map(({ name }) => name),
    }))
  const checks = usesOf(next).filter((use) => !usesOf(active).some((old) => isSameData(old, use)))
  const device = active.nodes.find((node) => node.id === id)?.watchdog?.device
  return {
    services: changed.map(([name]) => name),
    fences: fences.map(({ name }) => name),
    ...(checks.length > 0 && { checks: checks.map(({ check }) => check.name) }),
    watchdog: watchdog !== undefined && watchdog.device !== device,
    ports: true,
    ...(copies && { copies }),
  }
}

/** What the node runs for each service and clone. */
function workOf(config: ClusterConfig, node: NodeId): ReadonlyMap<string, object> {
  const { services, clones } = viewOf(config, node)
  return new Map<string, object>([
    ...services.map(
      ({ name, resources, pointers, proof }) => [name, { resources, pointers, proof: proof.kind }] as const,
    ),
    ...clones.map(({ name, resources }) => [name, { resources }] as const),
  ])
}

/** The nodes that have found that they cannot run one of these services or clones. */
export function unableNodes(all: readonly NodeFindings[], names: readonly string[]): readonly NodeConfig[] {
  const prevents = (finding: MachineFinding): boolean => finding.prevents.some((name) => names.includes(name))
  return all
    .filter(({ answer }) => answer.kind === "ok" && answer.value.some(prevents))
    .map(({ node }) => node)
}

/** One line for each finding, with all nodes that have it. */
export function findingLines(all: readonly NodeFindings[]): readonly Line[] {
  const found = all.flatMap(({ node, answer }) =>
    answer.kind === "ok" ? answer.value.map((finding) => ({ node, finding })) : [],
  )
  const alike = Map.groupBy(found, ({ finding: { subject, text } }) => `${subject}: ${text}`)
  return [
    ...[...alike].map(([text, same]) => {
      const placed = `on ${same.map(({ node }) => node.name).join(", ")}: ${text}`
      return same[0]?.finding.level === "note" ? `note: ${placed}` : { warning: placed }
    }),
    ...all.flatMap(({ node, answer }) =>
      answer.kind === "error" ? [{ warning: `${node.name} was not checked: ${answer.error}` }] : [],
    ),
  ]
}
