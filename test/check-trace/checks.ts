/**
 * Checks the invariants on merged traces (SPEC I1 to I4). A right is assumed to be in use from the step that acquired it
 * to its deadline, or to the step that released it, which never underestimates. Nodes on one machine are compared
 * exactly; with a clock uncertainty, only an overlap that exceeds it is a violation, and smaller possible overlaps are
 * counted.
 */
import { compareEpochs } from "../support/cluster/ledger.ts"
import type { Agreement, Exercise, Right, Traces } from "./trace-file.ts"

export interface Findings {
  readonly violations: readonly string[]
  /** Overlaps within the clock uncertainty: neither confirmed nor ruled out. */
  readonly undecided: number
  /** States of agents before 0.4.0 that cannot be compared with those of newer members. */
  readonly uncompared: number
}

/** `uncertainty`: the maximum offset between two nodes' clocks, in milliseconds. */
export function checkTraces({ rights, exercises, agreements }: Traces, uncertainty = 0): Findings {
  const found = [
    ...overlaps("I1", rights.map(asSpan), uncertainty),
    ...overlaps("I2", spansOf(exercises), uncertainty),
  ]
  const states = differingStates(agreements)
  const violations = [
    ...found.flatMap(({ text, isSure }) => (isSure ? [text] : [])),
    ...fallingEpochs(rights, uncertainty),
    ...states.violations,
    ...differingRings(agreements),
  ]
  return {
    violations: [...new Set(violations)],
    undecided: found.filter(({ isSure }) => !isSure).length,
    uncompared: states.uncompared,
  }
}

/** An interval in which `by` acts for `what`; no other node may. */
interface Span {
  readonly what: string
  readonly by: string
  readonly node: number
  readonly detail: string
  readonly from: number
  readonly until: number
}

function asSpan({ node, service, epoch, from, until }: Right): Span {
  return { what: service, by: `${node}`, node, detail: epoch, from, until }
}

/** A right in use lasts until the node's next trace line, at most until its deadline. */
function spansOf(exercises: readonly Exercise[]): readonly Span[] {
  return [...Map.groupBy(exercises, ({ node }) => node).values()].flatMap((own) =>
    own.flatMap(({ node, site, at, voice }, index) => {
      if (voice === undefined) return []
      const next = own[index + 1]?.at ?? Number.POSITIVE_INFINITY
      const from = Math.max(at, voice.from)
      const detail = `ring ${voice.ring}`
      const spans: readonly Span[] = [
        { what: `voice:${site}`, by: voice.ring, node, detail, from, until: Math.min(voice.until, next) },
        ...voice.mandates.map(({ ticket, until }) => {
          return { what: `ticket:${ticket}`, by: site, node, detail, from, until: Math.min(until, next) }
        }),
      ]
      return spans.filter((span) => span.from < span.until)
    }),
  )
}

interface Overlap {
  readonly text: string
  readonly isSure: boolean
}

/** Nodes that use the same right at the same time, reported once per pair. */
function overlaps(rule: string, spans: readonly Span[], uncertainty: number): readonly Overlap[] {
  const found = new Map<string, { readonly text: string; readonly common: number }>()
  for (const same of Map.groupBy(spans, ({ what }) => what).values()) {
    let open: Span[] = []
    for (const span of [...same].sort((a, b) => a.from - b.from)) {
      open = open.filter(({ until }) => until > span.from)
      for (const other of open) {
        if (other.by === span.by || other.node === span.node) continue
        const common = Math.min(other.until, span.until) - span.from
        const pair = `[${rule}] ${span.what}: node ${other.node} (${other.detail}) and node ${span.node} (${span.detail})`
        if (common <= (found.get(pair)?.common ?? 0)) continue
        const text = `${pair} for ${common.toFixed(1)} ms from ${span.from.toFixed(1)}`
        found.set(pair, { text, common })
      }
      open.push(span)
    }
  }
  return [...found.values()].map(({ text, common }) => ({ text, isSure: common > uncertainty }))
}

/** A later owner has a higher epoch, and each epoch belongs to one node. */
function fallingEpochs(rights: readonly Right[], uncertainty: number): readonly string[] {
  const violations = new Set<string>()
  for (const [service, same] of Map.groupBy(rights, (right) => right.service)) {
    const sorted = [...same].sort((a, b) => a.from - b.from)
    let highest: Right | undefined
    let behind = 0
    for (const right of sorted) {
      // The intervals that certainly started before this one.
      for (let next = sorted[behind]; next !== undefined && next.from < right.from - uncertainty;) {
        if (highest === undefined || compareEpochs(next.epoch, highest.epoch) > 0) highest = next
        behind += 1
        next = sorted[behind]
      }
      if (highest === undefined) continue
      const difference = compareEpochs(right.epoch, highest.epoch)
      if (difference > 0 || (difference === 0 && right.node === highest.node)) continue
      violations.add(
        `[I3] ${service}: ${right.epoch} on node ${right.node} after ${highest.epoch} on node ${highest.node}`,
      )
    }
  }
  return [...violations]
}

/**
 * A message yields the same state on all members, apart from the settings. The digest of an agent before 0.4.0
 * includes those, so it is comparable with a newer agent's until the site learns an order that its ring did not deliver.
 */
function differingStates(agreements: readonly Agreement[]): Pick<Findings, "violations" | "uncompared"> {
  const ahead = new Map<string, number>()
  for (const each of agreements.filter(({ hasOutsideOrder }) => hasOutsideOrder))
    ahead.set(each.site, Math.min(sequenceOf(each), ahead.get(each.site) ?? Infinity))
  const [older, newer] = [new Map<string, Agreement>(), new Map<string, Agreement>()]
  const violations: string[] = []
  let uncompared = 0
  for (const each of agreements) {
    const { node, site, ring, number } = each
    const key = `${site} ${ring} ${number}`
    const compare = (first: Agreement, field: "digest" | "agreed"): void => {
      if (first[field] !== each[field])
        violations.push(
          `[I4] ${site}: nodes ${first.node} and ${node} differ after ${number} in ring ${ring}`,
        )
    }
    const isOlder = each.isOlder === true || each.agreed === undefined
    compare(firstOf(isOlder ? older : newer, key, each), isOlder ? "digest" : "agreed")
    const other = (isOlder ? newer : older).get(key)
    if (other === undefined) continue
    if (sequenceOf(each) < (ahead.get(site) ?? Infinity)) compare(other, "digest")
    else if (other.agreed !== undefined && each.agreed !== undefined) compare(other, "agreed")
    else uncompared += 1
  }
  return { violations, uncompared }
}

/** A membership has one set of members, and ring sequences rise. */
function differingRings(agreements: readonly Agreement[]): readonly string[] {
  const violations: string[] = []
  const rings = new Map<string, Agreement>()
  const lasts = new Map<number, Agreement>()
  for (const each of agreements) {
    const { node, site, ring } = each
    const view = firstOf(rings, `${site} ${ring}`, each)
    if (view.members !== each.members)
      violations.push(`[R9] ${site}: ring ${ring} has members ${view.members} and ${each.members}`)
    const last = lasts.get(node)
    if (last !== undefined && isOldIncarnation(last, each) && sequenceOf(each) < sequenceOf(last))
      violations.push(`[R8] node ${node}: ring ${ring} after ring ${last.ring}`)
    lasts.set(node, each)
  }
  return violations
}

/** The same process, or one that remembers it: a node that lost its record starts far above (SPEC D3). */
function isOldIncarnation(last: Agreement, { incarnation }: Agreement): boolean {
  return incarnation === last.incarnation || incarnation === last.incarnation + 1
}

function sequenceOf({ ring }: Agreement): number {
  return Number(ring.split(".")[0])
}

function firstOf(known: Map<string, Agreement>, key: string, each: Agreement): Agreement {
  const first = known.get(key)
  if (first !== undefined) return first
  known.set(key, each)
  return each
}
