/**
 * Measures the steps of each start on this node. They come from the log effects of the core, which the
 * flight record also holds, but only for minutes. The control process gets these lines anyway, so the
 * real-time process does no work for this.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { Loss, StartStep, StartSteps } from "../../../protocol/events/start-steps.ts"
import { takeoverBounds } from "../../../protocol/proof-sheet/failover.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { LogLine } from "../messages.ts"

/** Where a service last ran, and what became of that place. */
interface Origin {
  readonly kind: Loss["kind"]
  readonly name: string
  /** From the forecast for the loss of the node, which is computed only if the node is lost. */
  readonly promised?: () => number | undefined
  /** The last status that showed the service running there. */
  readonly seenAt: number
  readonly lost?: { readonly heardAt: number | undefined } | undefined
}

export interface StatusWithLog {
  readonly status: NodeStatus
  readonly config: ClusterConfig
  /** When the status was taken. */
  readonly at: number
  /** The log up to the status, and the part of it since the previous one. */
  readonly all: readonly LogLine[]
  readonly fresh: readonly LogLine[]
}

export interface Start extends StartSteps {
  readonly service: string
  readonly line: LogLine
}

export class StartWatch {
  #origins = new Map<string, Origin>()

  /** Returns the starts that succeeded since the previous status. */
  see(seen: StatusWithLog): readonly Start[] {
    const { status, at, fresh } = seen
    for (const [service, origin] of this.#origins) this.#origins.set(service, withLoss(origin, seen))
    const starts = fresh
      .filter(({ event }) => event === "service-running")
      .map((line) => startOf(line, this.#origins.get(String(line.fields.service)), seen))
    for (const { service } of starts) this.#origins.delete(service)
    this.#origins = new Map(
      status.services.flatMap((service) => {
        const before = this.#origins.get(service.name)
        const isOff = service.expected === false && service.at_holder?.state === "stopped"
        const isStopped = isOff || service.reason_code === "stopped-by-operator"
        const origin = originOf(service, status, at) ?? (isStopped ? undefined : before)
        return origin === undefined ? [] : [[service.name, origin]]
      }),
    )
    return starts
  }
}

/** Undefined unless the service is known to run, so that the last promise before a loss is kept. */
function originOf(
  { name, state, owner, active_site }: NodeStatus["services"][number],
  status: NodeStatus,
  seenAt: number,
): Origin | undefined {
  const { ring, membership } = status
  if (state !== "running" || owner === undefined)
    return active_site === undefined ? undefined : { kind: "site", name: active_site, seenAt }
  // During recovery, the status still lists the members of the previous ring.
  if (membership === "recovery" || ring?.members.includes(owner) !== true) return undefined
  const promised = (): number | undefined =>
    status.forecast
      ?.find((failure) => failure.kind === "node" && failure.name === owner)
      ?.services.find(({ service }) => service === name)?.within_ms
  return { kind: "node", name: owner, promised, seenAt }
}

function withLoss(origin: Origin, seen: StatusWithLog): Origin {
  const { status, at, all } = seen
  const { kind, name, seenAt } = origin
  if (origin.lost !== undefined || name === status.node.name) return origin
  if (kind === "site") {
    const { state, heard_ms } = status.sites.find((each) => each.name === name) ?? {}
    if (state !== "silent") return origin
    return { ...origin, lost: { heardAt: heard_ms === undefined ? undefined : at - heard_ms } }
  }
  if (status.ring === undefined || status.ring.members.includes(name)) return origin
  const gather = all.find(({ event, at }) => event === "gather" && at >= seenAt)
  if (gather?.fields.reason === "member-departed") return origin
  return { ...origin, lost: { heardAt: lastHeard(name, gather, seen) } }
}

/** Undefined if the node was heard after the ring broke, because that time says nothing about the loss. */
export function lastHeard(
  node: string,
  gather: LogLine | undefined,
  { status, at }: StatusWithLog,
): number | undefined {
  const ago = status.peers.find(({ name }) => name === node)?.heard_ms
  return ago === undefined || gather === undefined || at - ago > gather.at ? undefined : at - ago
}

function startOf(line: LogLine, origin: Origin | undefined, { all, config }: StatusWithLog): Start {
  const service = String(line.fields.service)
  const before = all.slice(0, all.indexOf(line))
  const begun = before.findLast(
    ({ event, fields }) =>
      (event === "service-starting" || event === "service-restarting") && fields.service === service,
  )
  if (begun === undefined) return { service, line, steps: [] }
  const own: readonly StartStep[] = [
    { step: "assigned", at_ms: begun.at },
    { step: "running", at_ms: line.at },
  ]
  if (origin?.lost === undefined) return { service, line, steps: own }
  const { kind, name, lost, seenAt } = origin
  const configured = config.services.find((each) => each.name === service)
  const promised =
    kind === "node" ? origin.promised?.() : configured && takeoverBounds(config, configured).site
  const lines = before.filter(({ at }) => at >= seenAt && at <= begun.at)
  const steps =
    kind === "node" ? nodeSteps(name, lines, begun) : siteSteps(name, configured?.ticket ?? "", lines)
  return {
    service,
    line,
    loss: { kind, name, heard_at_ms: lost.heardAt, promised_ms: promised },
    steps: [...steps.filter(({ at_ms }) => at_ms <= begun.at).toSorted((a, b) => a.at_ms - b.at_ms), ...own],
  }
}

function nodeSteps(lost: string, lines: readonly LogLine[], begun: LogLine): readonly StartStep[] {
  const gather = lines.find(({ event }) => event === "gather")
  const view = lines.findLast(({ event }) => event === "view-installed")
  const vote = lines.findLast(({ event, at }) => event === "voice-granted" && at >= (view?.at ?? 0))
  const fenced = lines.find(({ event, fields }) => event === "fence-confirmed" && fields.subject === lost)
  const wait = Math.round(Number(view?.fields.active_in_ms ?? 0))
  return [
    ...stepAt("noticed", gather, gather?.fields.reason),
    ...stepAt("membership", view, view && String(view.fields.members).split(",").length),
    ...stepAt("vote", vote),
    // A start may begin in the very millisecond in which the leases end (SPEC S33).
    ...(view !== undefined && wait > 0
      ? [{ step: "leases", at_ms: Math.min(view.at + wait, begun.at) } as const]
      : []),
    ...stepAt("fenced", fenced, fenced?.fields.detail),
  ]
}

function siteSteps(lost: string, ticket: string, lines: readonly LogLine[]): readonly StartStep[] {
  const noticed = lines.find(({ event, fields }) => event === "site-unreachable" && fields.subject === lost)
  const gained = lines.findLast(
    ({ event, fields }) => event === "mandate-gained" && String(fields.subject).startsWith(`${ticket}/`),
  )
  return [...stepAt("noticed", noticed), ...stepAt("ticket", gained, ticket)]
}

function stepAt(step: StartStep["step"], line: LogLine | undefined, detail?: unknown): readonly StartStep[] {
  if (line === undefined) return []
  return [{ step, at_ms: line.at, ...(detail === undefined ? {} : { detail: String(detail) }) }]
}
