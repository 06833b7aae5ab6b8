/**
 * What the catalogue says about one problem. An entry cannot be written without deciding who is paged: it
 * names the kinds of its incident, or the reason why it has none.
 */
import type { EventKind } from "../../../../protocol/events/catalogue.ts"
import type { Advice } from "../../../../protocol/remedy.ts"
import type { Viewpoint } from "../../../../protocol/verdict.ts"
import type { NodeStatus } from "../../report/status.ts"

/** `outage`: something does not or may not run. `critical`: it runs, but its data or clients are at risk. */
export type ProblemSeverity = "outage" | "critical" | "warning"

/** What a problem is about. */
export interface Target<Kind = EventKind> {
  /** Its incident. Missing for a mere consequence, and for what another site reports itself. */
  readonly kind?: Kind | undefined
  /** The subject that an event of this kind has, so that both become one incident. Never a sentence. */
  readonly subject: string
  /** The node that has the problem. */
  readonly node?: string | undefined
  /** Only this node can know it: the coordinator's status would not show it. */
  readonly isOwn?: boolean | undefined
  /** Standby, maintenance, a change in progress, or a consequence of them. */
  readonly isPlanned?: boolean | undefined
  /** It only repeats a problem that another site lists under the same subject. */
  readonly isEcho?: boolean | undefined
}

type Targets<Data, Kind> = (data: Data, status: NodeStatus) => Target<Kind> | readonly Target<Kind>[]

export interface Paging<Data> {
  readonly kinds: readonly EventKind[]
  /** Why, or when, the problem has no incident. It follows "none" in the manual. */
  readonly none?: string | undefined
  readonly targets: Targets<Data, EventKind>
}

export interface ProblemEntry<Data> {
  /** For the table in the manual. */
  readonly means: string
  readonly severity: ProblemSeverity
  /** Raises a warning to `critical`. */
  readonly isCritical?: (data: Data) => boolean
  /** Problems that differ only in this field share a line. */
  readonly joinedBy?: "node" | "service"
  readonly text: (data: Data, from: Viewpoint) => string
  /** Missing if the text includes the advice, or if the problem clears automatically. */
  readonly fix?: (data: Data) => Advice | undefined
  readonly paging: Paging<Data>
}

export type OfNode = { node: string }
export type OfSite = { site: string }
export type OfService = { service: string }
export type Detailed = { detail: string }
/** For advice that depends on more of the status than the problem's own data. */
export type Advised = { remedy?: Advice | undefined }

export function entry<Data = object>(fields: ProblemEntry<Readonly<Data>>): ProblemEntry<Readonly<Data>> {
  return fields
}

export function pages<Data>(
  kind: EventKind,
  target: (data: Data, status: NodeStatus) => Target<never>,
): Paging<Data> {
  return { kinds: [kind], targets: (data, status) => ({ ...target(data, status), kind }) }
}

/** For a problem whose incident depends on its data. */
export function pagesOneOf<Data, const Kind extends EventKind>(
  kinds: readonly Kind[],
  targets: Targets<Data, NoInfer<Kind>>,
  none?: string,
): Paging<Data> {
  return { kinds, targets, none }
}

export function noIncident<Data>(reason: string, targets: Targets<Data, never>): Paging<Data> {
  return { kinds: [], targets, none: reason }
}

export const givenRemedy = ({ remedy }: Advised): Advice | undefined => remedy
