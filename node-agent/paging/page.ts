/** The receiver code that the host needs to page: requests, response handling and allowed addresses. */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../protocol/result.ts"
import { timeoutOf as timeoutOfLane } from "../../worker/portable/alerts/delivery.ts"
import { type Receiver, traitsOf } from "../../worker/portable/alerts/receivers/receiver.ts"
import { type AlertRules, formatRulesError, parseRules } from "../../worker/portable/alerts/rules/rules.ts"
import { webhookTarget } from "../../worker/portable/alerts/target.ts"

export type { MailSocket } from "../../worker/portable/alerts/mail/dialogue.ts"
export { type MailRuntime, sendMail } from "../../worker/portable/alerts/mail/send.ts"
export type {
  HttpAnswer,
  HttpRequest,
  Notification,
  RequestContext,
} from "../../worker/portable/alerts/notification.ts"
export { classify, requestFor, skipReasonOf } from "../../worker/portable/alerts/receivers/receiver.ts"
export { isRelay, type MailServer } from "../../worker/portable/alerts/target.ts"
export type { AlertRules, Receiver }

/** Alert rules as the witness accepts them, in a file on this node. */
export interface AlertFile {
  readonly rules: AlertRules
  readonly receivers: readonly Receiver[]
  /** Settings that are valid but probably mistakes, each with its position. */
  readonly warnings: readonly string[]
}

export { addressed } from "../../worker/portable/alerts/outbox/other-senders.ts"
export { destinationOf } from "../../worker/portable/alerts/receivers/receiver.ts"
export { testNotifications } from "../../worker/portable/alerts/receivers/test-notifications.ts"
export { addReceiver } from "../../worker/portable/alerts/rules/addition.ts"
export { noRules, parseReceiver, rulesBytesMax } from "../../worker/portable/alerts/rules/rules.ts"

/**
 * Only root on this node can write the file, so receivers on the local network are allowed. Link-local
 * addresses are refused, because no receiver has one.
 */
export const policy = "private-allowed"

/**
 * Returns the first error with its position. Errors never contain a value from the file. If `config` is
 * given, names that it does not define cause warnings.
 */
export function readAlertFile(text: string, config?: ClusterConfig): Result<AlertFile, string> {
  const names = config && {
    cluster: config.name,
    sites: config.sites.map(({ name }) => name),
    nodes: config.nodes.map(({ name }) => name),
  }
  // The limit on keys and values saves the witness's CPU time, and does not apply to a node.
  const parsed = parseRules(text, policy, names, Number.POSITIVE_INFINITY)
  if (parsed.kind === "ok") {
    const { rules, secrets, warnings } = parsed.value
    return ok({ rules, receivers: secrets.receivers, warnings: warnings.map(formatRulesError) })
  }
  const [first] = parsed.error
  return err(first === undefined ? "not alert rules" : formatRulesError(first))
}

/** Returns why a page may not go to this URL, or `undefined` if it may. */
export function refusedTarget(url: string): string | undefined {
  const target = webhookTarget(url, policy)
  return target.kind === "error" ? target.error : undefined
}

export function refusedAddress(address: string): string | undefined {
  return refusedTarget(`http://${address.includes(":") ? `[${address}]` : address}/`)
}

/** How long one attempt to reach this receiver may take, in ms. */
export function timeoutOf(receiver: Receiver): number {
  return timeoutOfLane(traitsOf(receiver).lane)
}
