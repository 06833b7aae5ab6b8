/** A promise of the product, checked from outside. Each method throws a `Finding` if the promise is broken. */
import type { Scene } from "./scene.ts"
import type { Action } from "./step.ts"

export interface Check {
  /** The new cluster is healthy, and the first step comes next. */
  readonly begin?: () => unknown
  /** Called again and again from the first step to the end, beside the steps. Calls do not overlap. */
  readonly watch?: () => unknown
  /** The action is chosen, and runs next. */
  readonly before?: (action: Action) => unknown
  /** The action has run. The course continues when this returns. */
  readonly after?: (action: Action) => unknown
  /** The last step of a round is over, and its faults are still in effect. */
  readonly beforeRepair?: (round: { readonly awaitsPage?: boolean }) => unknown
  /** The faults are over, and the operator has undone all commands. Not called after a hasty round. */
  readonly repaired?: () => unknown
  /** The course is over. */
  readonly end?: () => unknown
}

/** Each course gets checks of its own, so they may keep state. */
export type CheckOf = (scene: Scene) => Check

/** A fault of the product. Any other error is a fault of the test or of its machine. */
export class Finding extends Error {
  override readonly name = "Finding"
  /** What was seen, line by line. */
  readonly evidence: readonly string[]

  constructor(message: string, evidence: readonly string[] = []) {
    super(message)
    this.evidence = evidence
  }
}
