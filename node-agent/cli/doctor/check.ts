/** A check of `quorumbeat doctor`: one test of the machine or the cluster, with a stable id. */
import type { Machine } from "./machine.ts"

export type Verdict = "pass" | "warn" | "fail"

export interface Finding {
  readonly verdict: Verdict
  /** The observation, with the measured value. */
  readonly found: string
  /** A command or a manual step. Absent if nothing is wrong. */
  readonly fix?: string
}

export interface Check {
  /** Scripts and users refer to the check by this id. */
  readonly id: string
  /** Why the check matters to the cluster. */
  readonly why: string
  /** No findings: the check does not apply here. */
  readonly find: (machine: Machine) => readonly Finding[] | Promise<readonly Finding[]>
}

export const pass = (found: string): Finding => ({ verdict: "pass", found })
export const warn = (found: string, fix: string): Finding => ({ verdict: "warn", found, fix })
export const fail = (found: string, fix: string): Finding => ({ verdict: "fail", found, fix })

/** One finding for each fault, or `fine` if there is none. */
export function faultsOr(faults: readonly Finding[], fine: string): readonly Finding[] {
  return faults.length === 0 ? [pass(fine)] : faults
}
