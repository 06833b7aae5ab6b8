/** What a failover would not take along (SPEC SU11). It changes neither the outcome nor the exit status. */
import type { StatusAnswer } from "../../report/answer.ts"
import { problemOf } from "../problems/catalogue.ts"
import type { NextFailure, ProblemLine } from "../verdict.ts"

type DataFacts = Pick<StatusAnswer, "local_data" | "cloned_programs">

/** For all services, or for those in `only`. */
export function dataLines(
  { local_data = [], cloned_programs = [] }: DataFacts,
  only?: readonly string[],
): readonly ProblemLine[] {
  const isMeant = ({ service }: { readonly service: string }): boolean => only?.includes(service) ?? true
  return [
    ...local_data
      .filter(isMeant)
      .map((data) => problemOf({ code: "local-data", ...data }))
      .map(({ text, fix, commands }) => ({ text, fix, commands })),
    ...cloned_programs.filter(isMeant).map(({ service, units }) => ({
      text: `${service} uses each node's own ${units.join(", ")}: the cluster knows nothing about its data`,
      fix: undefined,
    })),
  ]
}

export function withDataLines(next: NextFailure, facts: DataFacts): NextFailure {
  const data = dataLines(facts)
  return data.length === 0 ? next : { ...next, data }
}

/** Follows the word "survived". Empty if there is nothing to add. */
export function dataCaveat({ local_data = [] }: DataFacts): string {
  if (local_data.length === 0) return ""
  return `, but data ${local_data.some(({ paths }) => paths.length > 0) ? "stays" : "may stay"} behind`
}
