/** On a terminal and on the dashboard, a move waits for the switchover, and says where the service runs. */

import { setTimeout as sleep } from "node:timers/promises"
import type { OperatorCommand } from "../../core/step/events.ts"
import { CommandFailure, exitStatus, failure, ignoreFailure } from "../../host/output.ts"
import type { ServiceEntry } from "../../status/report/status.ts"
import { logAdvice } from "../../status/verdict/advice/advice.ts"
import { pointerProblems } from "../../status/verdict/services/pointers.ts"
import { judge } from "../../status/verdict/verdict.ts"
import { shownReason, stateText } from "../../status/verdict/words.ts"
import { fetchStatus, withAgent } from "../agent-client.ts"
import { freshStatus } from "../config/ordering.ts"
import { agentAt } from "../site-agent.ts"

/** In ms. It covers the stop on one node and the start on another, for most services. */
const timeout = 60_000
/** In ms. A service that is at rest for this long is not about to move. */
const restTime = 3_000

/** Unlike after any other failure of the wait, the move will not take effect later. */
export class FailedMove extends CommandFailure {
  constructor(message: string) {
    super(exitStatus.failed, message)
  }
}

/**
 * Call this before the command is ordered. Returns the wait, which throws if the service does not arrive.
 * Undefined for other commands, in maintenance, for a vacant ticket, and if the target cannot be asked.
 */
export async function watchMove(
  runtimeDirectory: string,
  command: OperatorCommand,
): Promise<(() => Promise<string>) | undefined> {
  if (command.kind !== "service-move") return undefined
  const own = (await fetchStatus(runtimeDirectory)).status
  const target = [own.node, ...own.peers].find(({ id }) => id === command.to)
  const agent = await agentAt(runtimeDirectory, target?.site).catch(ignoreFailure)
  const { node, services, rights } = (await agent?.status())?.status ?? own
  const before = services.find(({ name }) => name === command.service)
  if (before === undefined || before.maintenance || target?.site !== node.site) return undefined
  const { holder_heard } = rights.mandates.find(({ ticket }) => ticket === before.ticket) ?? {}
  if (before.reason_code === "no-ticket" && holder_heard !== true) return undefined
  return () => withAgent(agent, () => awaitMove(before, target.name, runtimeDirectory, command.force))
}

async function awaitMove(
  before: ServiceEntry,
  target: string,
  runtimeDirectory: string,
  isForced = false,
): Promise<string> {
  const { name } = before
  const failuresOf = ({ failures }: ServiceEntry) => failures.find(({ node }) => node === target)?.count ?? 0
  const from = performance.now()
  let restsSince = from
  let knownFailures = failuresOf(before)
  let hasFailed = false
  for (;;) {
    const service = (await freshStatus(runtimeDirectory)).services.find((each) => each.name === name)
    if (service === undefined) throw failure(`${name} was removed`)
    const { state, owner, reason_code, down } = service
    const isRunning = state === "running" && reason_code === undefined
    const now = performance.now()
    if (isRunning && owner === target) {
      if (isForced || service.pointers_confirmed !== false) return `${name} runs on ${target}`
      const wrong = pointerProblems(service).find(({ finding }) => finding?.code === "pointer-wrong")
      if (wrong !== undefined) throw new FailedMove(wrong.text)
      if (now - from > timeout)
        throw failure(`${name} runs on ${target}, but its pointers are not confirmed yet`)
      await sleep(200)
      continue
    }
    hasFailed ||= failuresOf(service) > knownFailures
    knownFailures = failuresOf(service)
    const isAtRest = isRunning || down || state === "failed" || reason_code === "manual"
    if (!isAtRest) restsSince = now
    const hasEnded = isAtRest && (hasFailed || now - restsSince > restTime)
    if (hasEnded || now - from > timeout) {
      const where = isRunning
        ? `runs on ${owner}`
        : `is ${stateText({ state, owner, reason: shownReason(service) })}`
      if (hasFailed)
        throw new FailedMove(`${name} failed on ${target}, and ${where}. ${logAdvice([target]).fix}`)
      throw failure(`${name} has not moved to ${target} yet, and ${where}; see quorumbeat explain ${name}`)
    }
    await sleep(200)
  }
}

/** Like `watchMove`, for the services that run under a ticket. Undefined if there are none. */
export async function watchTicketMove(
  runtimeDirectory: string,
  command: OperatorCommand,
): Promise<(() => Promise<string>) | undefined> {
  if (command.kind !== "ticket-move") return undefined
  const { ticket, to } = command
  const before = (await fetchStatus(runtimeDirectory)).status
  const moving = before.services
    .filter((each) => each.ticket === ticket && (each.state === "running" || each.active_site !== undefined))
    .map(({ name }) => name)
  if (moving.length === 0) return undefined
  return async () => {
    const from = performance.now()
    for (;;) {
      const answer = await fetchStatus(runtimeDirectory, "often")
      const cancelled = answer.status.events.find(
        ({ id, kind, subject }) =>
          kind === "ticket-move-cancelled" &&
          subject === ticket &&
          !before.events.some((each) => each.id === id),
      )
      if (cancelled !== undefined) throw new FailedMove(`the move was cancelled: ${cancelled.detail}`)
      const arrived = judge(answer).services.filter(({ runs, site }) =>
        runs === "here" ? answer.status.node.site === to : runs === "elsewhere" && site === to,
      )
      const missing = moving.filter((name) => !arrived.some((each) => each.name === name))
      if (missing.length === 0) return `The services of ticket ${ticket} run at site ${to}`
      if (performance.now() - from > timeout)
        throw failure(
          `site ${to} does not run ${missing.join(", ")} yet; see quorumbeat explain ${missing[0]}`,
        )
      await sleep(200)
    }
  }
}
