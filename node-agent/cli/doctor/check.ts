/** A check of `quorumbeat doctor`: one test of the machine or the cluster, with a stable id. */
import type { StatusAnswer } from "../../status/report/answer.ts"
import { judge } from "../../status/verdict/verdict.ts"
import type { Machine } from "./machine.ts"

export type CheckLevel = "pass" | "warn" | "fail"

export interface Finding {
  readonly verdict: CheckLevel
  /** The check could not tell. Its verdict is `warn`, because scripts know only the three verdicts. */
  readonly unknown?: true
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
export const unknown = (reason: string, fix: string): Finding => ({
  ...warn(`could not tell: ${reason}`, fix),
  unknown: true,
})

/** The result as the user sees it. */
export const resultOf = ({ verdict, unknown }: Finding): CheckLevel | "unknown" =>
  unknown ? "unknown" : verdict

export const asRoot = "sudo quorumbeat doctor"

/** For a check that needs the agent's answer. It does not apply before the machine is a node. */
export function withAgent(
  { node, agent, isForbidden }: Machine,
  find: (agent: StatusAnswer) => ReturnType<Check["find"]>,
): ReturnType<Check["find"]> {
  if (agent !== undefined)
    return judge(agent).kind === "hangs"
      ? [unknown("the agent's status is out of date", "quorumbeat status")]
      : find(agent)
  if (node === undefined) return []
  return isForbidden
    ? [unknown("this user may not query the agent", asRoot)]
    : [unknown("the agent is unreachable", "systemctl start quorumbeat")]
}

/** One finding for each fault, or `fine` if there is none. */
export function faultsOr(faults: readonly Finding[], fine: string): readonly Finding[] {
  return faults.length === 0 ? [pass(fine)] : faults
}
