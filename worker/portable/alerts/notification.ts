/**
 * The types shared by the router, which decides what to send, and the receivers (`receivers/`), which know
 * the format of each service: a notification, the HTTP request it becomes, and the outcome.
 *
 * One notification is about one group of incidents and goes to one receiver. All notifications about a group
 * have the same `dedupKey`, which comes from the group's first incident. A pager therefore shows them as one
 * alert, together with what the agents page directly.
 */

import type { WallTime } from "../../../protocol/units.ts"
import type { Severity } from "../../../protocol/witness/summaries.ts"

/**
 * `trigger`: the first notification or a repeat. `update`: incidents of the group have ended. `acknowledge`:
 * an operator is working on it. `resolve`: all incidents have ended. Actions that a service does not support
 * are not sent to it.
 */
export type NotificationAction = "trigger" | "update" | "acknowledge" | "resolve"

export type IncidentPhase = "open" | "acknowledged" | "resolved"

/**
 * Why an incident was resolved although no repair is known. `manual`: by an operator. `removed`: its subject
 * left the configuration. `expired`: a one-off event did not recur. `returned`: its condition came back, and
 * gets a new page. `rerouted`: the receiver was replaced. `idle`: its service is stopped or in maintenance.
 */
export type Closure = "manual" | "removed" | "expired" | "returned" | "rerouted" | "idle"

/** An incident as receivers see it. Its text comes from operators and nodes, so formats must escape it. */
export interface NotifiedIncident {
  /** 32 hexadecimal digits (`incident.ts`). */
  readonly id: string
  readonly phase: IncidentPhase
  /** From the catalogue, for example `node-down`. */
  readonly kind: string
  readonly severity: Severity
  /** For example `node a2`, `site south` or `service pump`. */
  readonly subject: string
  /** One line without severity and cluster, for example `node a2 is down`. */
  readonly title: string
  /** More information, at most 512 characters; may be empty. */
  readonly detail: string
  /** What it means for the services, for example `web now runs on a2.` */
  readonly impact?: string | undefined
  /** What to do. Without it, a page gives the advice of the event catalogue. */
  readonly remedy?: string | undefined
  readonly site: string | undefined
  readonly node: string | undefined
  readonly openedAt: WallTime
  /** When its condition began, which may be well before it opened. */
  readonly beganAt?: WallTime | undefined
  /** Set once its condition has ended, if the times are known. `isIntermittent`: it came and went. */
  readonly lasted?:
    | { readonly from: WallTime; readonly until: WallTime; readonly isIntermittent: boolean }
    | undefined
  readonly closure?: Closure | undefined
  /** Only for phase `resolved`. */
  readonly resolvedAt: WallTime | undefined
  readonly acknowledgedBy: string | undefined
  /** The condition is gone, but not for long enough to resolve the incident. */
  readonly isClearing?: true
  /** It reports an event, and no condition that lasts. */
  readonly isOneOff?: true
  /** As in `Incident`. */
  readonly eventAt?: WallTime | undefined
}

export interface Notification {
  /** Unique per notification and receiver, and the same for every attempt; `[A-Za-z0-9_-]`, at most 128. */
  readonly id: string
  readonly action: NotificationAction
  readonly cluster: string
  /** Name of the receiver. */
  readonly receiver: string
  /** `<cluster>:<id of the group's first incident>`: `[A-Za-z0-9._:-]`, at most 128. */
  readonly dedupKey: string
  /** The most severe open incident comes first. At most 50; usually one. */
  readonly incidents: readonly [NotifiedIncident, ...NotifiedIncident[]]
  /** Number of further incidents in the group. */
  readonly omitted: number
  /** Number of repeats so far, and number of the escalation step. Both start at 0. */
  readonly repeat: number
  readonly escalation: number
  /** When the router decided to send the notification. */
  readonly at: WallTime
  /** Address of the incident's page; `undefined` if the deployment has no public address. */
  readonly link: string | undefined
  /** Sent by `quorumbeat alerts test`, which the text mentions. */
  readonly test: boolean
  readonly copy?: MailCopy
  /** Set for a shared page. `key` replaces `dedupKey` at the receiver, and `id` names a node's page. */
  readonly page?: { readonly key: string; readonly id?: string }
}

/** Makes a notification the copy of a mail for one recipient (`outbox/copies.ts`). */
export interface MailCopy {
  readonly to: string
  /** The original's id and `RequestContext.reference`, which give the copy the same place in the thread. */
  readonly of: string
  readonly reference: string | undefined
}

/** A recipient who did not get a mail that others got. */
export interface MissedRecipient {
  /** The id for the copy. */
  readonly id: string
  readonly copy: MailCopy
  readonly reason: string
  /** The server refused the address permanently. */
  readonly isFinal: boolean
}

export interface HttpRequest {
  readonly method: "GET" | "POST" | "PATCH" | "PUT" | "DELETE"
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/** A service's response, or the reason why there is none. The reason contains no secrets. */
export type HttpAnswer =
  | {
      readonly kind: "answered"
      readonly status: number
      /** Names are in lower case. */
      readonly headers: Readonly<Record<string, string>>
      /** At most the first 64 KiB. */
      readonly body: string
    }
  | { readonly kind: "failed"; readonly reason: string }

/** The outcome of one attempt. `delivery.ts` and `rate-limit.ts` decide what happens next. */
export type Outcome =
  /** `reference`: the service's own id for the message or incident, needed to update or close it. */
  | {
      readonly kind: "delivered"
      readonly reason: string
      readonly reference: string | undefined
      readonly missed?: readonly MissedRecipient[]
    }
  | { readonly kind: "throttled"; readonly retryAfterMs: number | undefined; readonly reason: string }
  /** `reference` replaces the service's id, which is no longer valid; `null` if there is no new one. */
  | { readonly kind: "transient"; readonly reason: string; readonly reference?: string | null }
  /** The service does not accept this body. There is one more attempt, with a minimal body. */
  | { readonly kind: "message-rejected"; readonly reason: string }
  /**
   * The service does not accept this address or key. `gone`: the service reports that the address was
   * removed.
   */
  | { readonly kind: "endpoint-rejected"; readonly reason: string; readonly gone: boolean }

/** Everything besides the notification that a request depends on. */
export interface RequestContext {
  readonly now: WallTime
  /** The service's own id, if an earlier notification about the group got one. */
  readonly reference: string | undefined
  /** `minimal`: title and link only, because the service rejected a full body. */
  readonly rendering: "full" | "minimal"
  /** Recipients who must get an earlier mail first. */
  readonly behind?: readonly string[]
}
