/**
 * Calls of fence devices in flight (SPEC S41). Such a call cannot be taken back, so its target gets no
 * service. Every member knows of a call before it is made, and brings it into its next membership.
 */
import { after, elapsed, type Instant, type Millis, millis, type NodeId } from "../../../../protocol/units.ts"
import type { ServiceState, ServiceStep } from "../state.ts"

export interface FenceCall {
  readonly node: NodeId
  readonly caller: NodeId
  readonly until: Instant
}

/** On the wire. `remaining` is measured from receipt, and 0 ends the call. */
export type ReportedCall = Omit<FenceCall, "until"> & { readonly remaining: Millis }

export function isBeingFenced({ fenceCalls }: ServiceState, member: NodeId): boolean {
  return fenceCalls.some(({ node }) => node === member)
}

export function learnCall(
  { node, now }: ServiceStep,
  { node: target, caller, remaining }: ReportedCall,
): void {
  const known = node.fenceCalls.find((each) => each.node === target && each.caller === caller)
  const others = node.fenceCalls.filter((each) => each !== known)
  const until = after(now, remaining)
  if (remaining === 0) node.fenceCalls = others
  else if (known === undefined || known.until < until)
    node.fenceCalls = [...others, { node: target, caller, until }]
}

export function reportedCalls({ node, now }: ServiceStep): readonly ReportedCall[] | undefined {
  const calls = node.fenceCalls
    .filter(({ until }) => until > now)
    .map(({ until, ...call }) => ({ ...call, remaining: millis(Math.ceil(elapsed(now, until))) }))
  return calls.length === 0 ? undefined : calls
}

/** For heartbeats. A site passes on no call that it has only heard of. */
export function callsOnOtherSites(step: ServiceStep): readonly (readonly [NodeId, Millis])[] | undefined {
  const calls = reportedCalls(step)?.filter(({ node }) => step.node.peers.get(node)?.sameSite === false)
  return calls?.length ? calls.map(({ node, remaining }) => [node, remaining]) : undefined
}

/** Needs no wake-up, because the token causes steps and a late end is safe. */
export function expireCalls({ node, now }: ServiceStep): void {
  if (node.fenceCalls.some(({ until }) => until <= now))
    node.fenceCalls = node.fenceCalls.filter(({ until }) => until > now)
}
