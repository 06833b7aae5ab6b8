/**
 * How a service came to run on a node, as that node measured it. All times are from its own wall clock, so
 * they can be subtracted. The node stores this in its history, and the timeline draws it as a waterfall.
 */
export interface StartSteps {
  /** Left out if the previous owner was not lost. */
  readonly loss?: Loss | undefined
  /** In order. A step that the node did not see is left out. */
  readonly steps: readonly StartStep[]
}

export interface Loss {
  readonly kind: "node" | "site"
  readonly name: string
  /** When it was last heard. Left out if it was heard again before that could be read. */
  readonly heard_at_ms?: number | undefined
  /** The bound for this loss, without the start of the resources. Left out if none was promised. */
  readonly promised_ms?: number | undefined
}

export interface StartStep {
  /** `assigned` ends when the start begins, and `running` when it has succeeded. */
  readonly step: "noticed" | "membership" | "vote" | "ticket" | "leases" | "fenced" | "assigned" | "running"
  /** The end of the step. */
  readonly at_ms: number
  /** The reason for `noticed`, the number of members for `membership`, the ticket for `ticket`. */
  readonly detail?: string | undefined
}
