/**
 * Applies the steps of a change. Each step is sent to the cluster together with the later ones, so the
 * command only speeds the change up and reports its progress (SPEC LC23).
 */

import { bounds } from "../../../protocol/configuration/bounds.ts"
import type { ClusterConfig, NextStep } from "../../../protocol/configuration/cluster.ts"
import { type ServiceName, type SiteId, siteId } from "../../../protocol/units.ts"
import { documentOf, readDocument } from "../../host/files/configuration-document.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { CommandFailure, failure, ignoreFailure, print } from "../../host/output.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { holderFor } from "../../status/verdict/in-charge.ts"
import type { OtherAgent } from "../agent-client.ts"
import { uninterrupted } from "../interruption.ts"
import { agentAt } from "../site-agent.ts"
import { nameBlocked } from "./absent-owners.ts"
import { orderWithStops, readNote, removeNote, startNoted, writeNote } from "./older-agents.ts"
import { awaitQuorum, awaitStep, type Order, orderStep } from "./ordering.ts"
import { type Step, stepsAt, stoppable } from "./steps.ts"

/** Timeout in ms for a ring that has just started to reach quorum. */
const startTimeout = 15_000
/** Timeouts in ms for links to prove that they work: links added by the previous step, and existing ones. */
const newLinksTimeout = 20_000
const knownLinksTimeout = 10_000

export interface StepOptions {
  readonly runtimeDirectory: string
  readonly destroyed: readonly SiteId[]
  /** Checksum of the applied file. It identifies a repeated command. */
  readonly checksum: string
  /** Further steps, which the cluster applies when it can. The command does not wait for them. */
  readonly later?: readonly Step[]
}

/**
 * The agent that orders the steps: at the site whose ring changes first (SPEC LC1), or else at the one that
 * has to stop services (SPEC LC8). If that site cannot be asked, the local ring does what it safely can.
 */
export async function agentForSteps(
  steps: readonly Step[],
  status: NodeStatus,
  { runtimeDirectory, destroyed }: Pick<StepOptions, "runtimeDirectory" | "destroyed">,
): Promise<OtherAgent | undefined> {
  const [first] = steps
  const stays = ({ id }: { readonly id: number }) =>
    steps.every(({ to }) => to.nodes.some((each) => each.id === id))
  if (first === undefined || first.from.sites.length === 1 || !stays(status.node)) return undefined
  const holders = steps
    .flatMap((step) => stoppable(step, destroyed))
    .flatMap((name) => holderFor(status, first.from, name) ?? [])
  const site = first.change.site ?? (holders.includes(status.node.site) ? undefined : holders[0])
  return agentAt(runtimeDirectory, site, stays).catch(ignoreFailure)
}

/** Resolves when the last step is active. Without steps, it cleans up after an interrupted command. */
export async function makeSteps(steps: readonly Step[], options: StepOptions): Promise<void> {
  const { runtimeDirectory, checksum, destroyed } = options
  const status = await awaitQuorum(runtimeDirectory, steps.length === 0 ? 0 : startTimeout)
  const own = siteId(status.node.site)
  const [first] = steps
  if (first !== undefined && stepsAt(steps, own).length === 0) throw orderedElsewhere(first)
  const orders = ordersOf([...steps, ...(options.later ?? [])], own, options).slice(0, steps.length)
  const stopped = steps.flatMap((step) => stoppable(step, destroyed))
  const isSimple = steps.length <= 1 && stopped.length === 0
  if (status.configuration.stops_services === true || isSimple) {
    await inTurn(orders, own, orderStep)
    await startNoted(runtimeDirectory, checksum)
  } else {
    const note = readNote(runtimeDirectory, checksum) ?? { checksum, steps: [], stopped: [] }
    writeNote(runtimeDirectory, { ...note, steps: [...note.steps, ...steps.map(({ to }) => to.checksum)] })
    // After the first step, a stopped service may only come back through the remaining steps.
    await uninterrupted((signal) =>
      inTurn(orders, own, (order) =>
        orderWithStops(order, checksum, order.step === first ? signal : undefined),
      ),
    )
  }
  if (readNote(runtimeDirectory, checksum) !== undefined) removeNote(runtimeDirectory)
  await nameBlocked(runtimeDirectory, stopped)
}

/** Each step with those that follow it. */
export function ordersOf(steps: readonly Step[], own: SiteId, options: StepOptions): readonly Order[] {
  const { version: lastVersion = 0, newestKey } = steps.at(-1)?.to ?? {}
  const orders: Order[] = []
  let nextStep: NextStep | undefined
  for (const step of steps.toReversed()) {
    const { from, text, change } = step
    if (nextStep !== undefined && !fits(documentOf(text, nextStep))) {
      print(
        `the steps after version ${step.to.version} are too large to be sent with it: do not interrupt the command`,
      )
      nextStep = undefined
    }
    const destroyed = options.destroyed.filter((site) => from.sites.some(({ name }) => name === site))
    const timeout = Math.max(from.timings.wanSilent + knownLinksTimeout, newLinksTimeout)
    orders.unshift({ step, nextStep, runtimeDirectory: options.runtimeDirectory, destroyed, timeout })
    nextStep = {
      document: documentOf(text, nextStep),
      site: change.site ?? own,
      destroyed,
      lastVersion,
      adds: namesIn(steps.at(-1)?.to ?? from).filter((name) => !namesIn(from).includes(name)),
      newestKey,
    }
  }
  return orders
}

function namesIn({ services, clones = [] }: ClusterConfig): readonly ServiceName[] {
  return [...services, ...clones].map(({ name }) => name)
}

function fits(document: string): boolean {
  return document.length <= bounds.documentCharacters && readDocument(document) !== undefined
}

async function inTurn(
  orders: readonly Order[],
  own: SiteId,
  make: (order: Order) => Promise<void>,
): Promise<void> {
  for (const [index, order] of orders.entries()) {
    const { step, runtimeDirectory } = order
    if (index > 0 && (step.change.site ?? own) !== own) {
      if (await awaitStep(order)) continue
      throw orderedElsewhere(step)
    }
    try {
      if (index > 0) await awaitQuorum(runtimeDirectory, startTimeout)
      const stopped = stoppable(step, order.destroyed)
      const stops = stopped.length === 0 ? "" : `, after the stop of ${stopped.join(", ")}`
      await waitingFor(`version ${step.to.version} to become active${stops}`, () => make(order))
    } catch (cause) {
      throw index === 0 ? cause : unfinished(step, cause)
    }
  }
}

function orderedElsewhere({ from, to, change }: Step): CommandFailure {
  return failure(
    `version ${from.version} is active, and a node of site ${change.site} must apply the next step: ` +
      `repeat the command there, with version = ${to.version} in the file`,
  )
}

/** Adds recovery advice to the failure of a later step. */
function unfinished({ from, change }: Step, cause: unknown): unknown {
  if (!(cause instanceof CommandFailure)) return cause
  const givingUp = change.losesPaths
    ? "remove the new link with quorumbeat link remove LINK"
    : "apply another file"
  return new CommandFailure(
    cause.status,
    `${cause.message}\nthe change is unfinished after version ${from.version}. The cluster continues as soon as it can; ` +
      `with agents before 0.3.0, repeat the command. To abandon the change, ${givingUp}`,
  )
}
