/** Checks that run no program, and follow from other checks of the node (SPEC CK13). Pure. */
import type { CheckConfig } from "../../../protocol/configuration/cluster.ts"

export interface Standing {
  /** Undefined while the check is pending. */
  readonly passes: boolean | undefined
  /** A run has stopped keepalived, and none has succeeded since. Undefined before the first run. */
  readonly hasStopped: boolean | undefined
}

/** Undefined while a source is pending. `standingOf` knows only the checks that this node runs. */
export function derivedRun(
  { anyOf, stoppedBy = [] }: CheckConfig,
  standingOf: (check: string) => Standing | undefined,
): { readonly failure: string | undefined } | undefined {
  const sources = (anyOf ?? stoppedBy).flatMap((name) => standingOf(name) ?? [])
  if (anyOf !== undefined) {
    if (sources.some(({ passes }) => passes)) return { failure: undefined }
    if (sources.some(({ passes }) => passes === undefined)) return undefined
    return { failure: `none of ${anyOf.join(", ")} passes` }
  }
  const stopper = stoppedBy.find((name) => standingOf(name)?.hasStopped)
  if (stopper !== undefined) return { failure: `check ${stopper} tried to stop keepalived` }
  return sources.some(({ hasStopped }) => hasStopped === undefined) ? undefined : { failure: undefined }
}
