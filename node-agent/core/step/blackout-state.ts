/** What a node knows about how its site last stopped (SPEC A26). `../recovery/blackout.ts` has the rules. */
import type { Instant } from "../../../protocol/units.ts"
import type { StepState } from "./state.ts"

/** How a run of an agent ended. */
export interface LastRun {
  /** The sequence of its last membership. The highest one shows which nodes were the last to run. */
  readonly ring: number
  readonly hasCrashed: boolean
}

/** For a first start, a lost disk, and a start after an older agent. */
export const unknownRun: LastRun = { ring: 0, hasCrashed: false }

/** Kept from the agent's start until a blackout is ruled out, or until it has had time to be paged. */
export interface SiteStart {
  /** The latest run of this node and of the members that it has met. */
  readonly last: LastRun
  /** The member that reports the blackout, as `NODE-INCARNATION`. Missing until a blackout is certain. */
  readonly reporter?: string | undefined
  readonly until?: Instant | undefined
  /** This agent has raised the event. */
  readonly hasReported?: boolean
}

export function noteSiteStart(node: StepState, siteStart: SiteStart | undefined): void {
  node.siteStart = siteStart
}
