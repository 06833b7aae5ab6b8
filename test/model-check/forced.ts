/** What must hold beside a forced quorum, and the exceptions that SPEC FQ11 states. */

import { epochLeap } from "../../node-agent/core/quorum/force-rules.ts"
import type { Machine, Model } from "./model.ts"

/** In ms from the first contact: a hello and a notice. The ring lease comes on top. */
const contactTime = 1_000

const anchorOf = (start: Model): Machine | undefined =>
  start.machines.find(({ id, node }) => node?.forced?.force.anchor === id)

const ownersBeside = (anchor: Machine, { machines }: Model): readonly Machine[] =>
  machines.filter(({ id, running }) => id !== anchor.id && running.size > 0)

const acts = ({ leases }: Machine, now: number): boolean =>
  [...leases.values()].some(({ until }) => until > now)

/** The named node that runs the service when the exploration begins, if the assertion was false. */
export function rightfulOwner(start: Model): Machine | undefined {
  const anchor = anchorOf(start)
  return anchor && ownersBeside(anchor, start).find((each) => acts(each, start.now))
}

/** For how many more ms both sides may act (FQ11.1). They are in contact from `start` on. */
export function overlapLeft(start: Model, now: number): number {
  if (rightfulOwner(start) === undefined) return 0
  return Math.max(0, start.now + contactTime + start.config.timings.lease - now)
}

/** FQ7: the side that ran all along keeps its activation, unless one of its own agents has crashed. */
export function stoppedByForce(start: Model, { machines, now }: Model): readonly string[] {
  const [anchor, before] = [anchorOf(start), rightfulOwner(start)]
  const owner = machines.find(({ id }) => id === before?.id)
  if (before === undefined || owner === undefined) return []
  if (machines.some(({ id, life }) => id !== anchor?.id && life > 0)) return []
  const isKept = [...before.running].every(([service, epoch]) => owner.running.get(service) === epoch)
  return isKept && acts(owner, now) ? [] : [`FQ7 node ${owner.id} ran all along, and was stopped`]
}

/**
 * The activations that the next ones must be above (I3). The others cannot know the epochs of a force that has
 * lapsed or is false (FQ11.2). So when one of them follows the forced activation, it need only be above their own.
 */
export function activationsToExceed(start: Model, before: Model, after: Model): Model["activations"] {
  const anchor = anchorOf(start)
  const current = after.machines.find(({ id }) => id === anchor?.id)
  if (anchor === undefined || current === undefined) return before.activations
  const hasLapsed = current.life > anchor.life && current.disk?.pastForce?.outcome !== "completed"
  if (!hasLapsed && rightfulOwner(start) === undefined) return before.activations
  const [owner] = ownersBeside(anchor, start)
  return new Map(
    [...before.activations].map(([service, last]) => {
      const epoch = owner?.running.get(service)
      const isForced = last.node === anchor.id && Number(last.epoch.split(".")[1]) >= epochLeap
      const isLeft = isForced && after.activations.get(service)?.node !== anchor.id
      return [service, isLeft && owner && epoch ? { epoch, node: owner.id } : last]
    }),
  )
}
