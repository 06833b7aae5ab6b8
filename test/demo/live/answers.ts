/** The messages between the live demo and its client. Times are in milliseconds of the wall clock. */

export interface ClientPlan {
  readonly port: number
  /** For each service its virtual IP, or the addresses of all nodes. */
  readonly hosts: Readonly<Record<string, readonly string[]>>
}

/** A period in which one node answered without interruption. */
export interface Span {
  readonly node: string
  readonly from: number
  readonly until: number
}

export interface ClientReport {
  readonly at: number
  /** By service, oldest first. */
  readonly spans: Readonly<Record<string, readonly Span[]>>
}

/** A longer time between two answers is an outage. */
export const answerGapMax = 500
export const shownPeriod = 60_000
