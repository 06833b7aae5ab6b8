/** What a course is made of: faults and operator commands. */
import type { Random } from "../../node-agent/core/step/random.ts"
import type { Plan } from "./plan.ts"
import type { Scene } from "./scene.ts"

export interface Step {
  /** For `--steps` and for fixed courses. */
  readonly name: string
  /** How often it is drawn, compared with the others. */
  readonly weight: number
  /** Whether it is possible with this layout and these services. The default is yes. */
  readonly fits?: (plan: Plan) => boolean
  /** Chooses its target, and changes nothing yet. `undefined`: there is no target now. */
  readonly choose: (scene: Scene, random: Random) => Action | undefined | Promise<Action | undefined>
}

export interface Action {
  /** For example `a1 loses power`. */
  readonly text: string
  /** Set if this is one of the failures that the status forecasts. */
  readonly failure?: Failure
  /** An operator does it, so the cluster knows of it at once. */
  readonly isCommand?: boolean
  /** The cluster cannot foresee its effect, so no promise is tested until the repair. */
  readonly isHidden?: boolean
  /** The status has had the time to notice it when `run` returns. */
  readonly isNoticed?: boolean
  /** Chooses an action that follows at once. */
  readonly sequel?: () => Action | undefined
  /** Every machine has booted anew when it returns. */
  readonly resetsAll?: boolean
  /** No further step is taken before the repair. */
  readonly endsRound?: boolean
  readonly run: () => unknown
  /** Runs at the end of the round, after `Cluster.heal` has undone the faults that it knows. */
  readonly undo?: () => unknown
}

export type Failure =
  | { readonly kind: "node"; readonly node: string }
  | { readonly kind: "site"; readonly site: string }
  | { readonly kind: "witness" }
  /** Between the sites, or between the nodes of a pair. All still reach the witness. */
  | { readonly kind: "link"; readonly between: "sites" | "nodes" }
