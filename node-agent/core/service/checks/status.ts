/** The results of health checks, as operators see them (SPEC CK8, CK9). */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import type { Obstacle } from "../../step/obstacle.ts"
import { nameOf } from "../../step/step.ts"
import { excludedText } from "../coordinator/reasons.ts"
import type { ServiceState } from "../state.ts"
import { shouldPass } from "./reports.ts"
import { flawOn, unpassedOn } from "./results.ts"
import { checksOf, runsCheck } from "./runs.ts"

export interface CheckStatus {
  readonly name: string
  /** The services that prefer or require it. */
  readonly services: readonly string[]
  /** One for each member that runs it. Other sites do not report their checks. */
  readonly results: readonly {
    readonly node: string
    /** `pending`: it has neither passed once nor failed `fall` times. */
    readonly state: "passing" | "failing" | "pending"
    /** Why the last run failed, with the last line that it printed. Empty unless the check is failing. */
    readonly output: string
    /** The node is not in standby, and the site is not in maintenance. */
    readonly expected: boolean
  }[]
}

/** Undefined if there are none. */
export function checksStatus(node: ServiceState): readonly CheckStatus[] | undefined {
  const { config, view } = node
  return config.checks?.map((check) => {
    const { name } = check
    const users = config.services.filter((service) => checksOf(service).includes(name))
    const members = (view?.members ?? []).filter((id) => runsCheck(config, id, check))
    return {
      name,
      services: users.map((service) => service.name),
      results: members.map((id) => {
        const { passes, output = "" } = view?.checks?.get(id)?.get(name) ?? {}
        const state = passes === undefined ? "pending" : passes ? "passing" : "failing"
        return { node: nameOf(node, id), state, output, expected: shouldPass(node, id) }
      }),
    }
  })
}

/** For example `a2 fails check proxy (exit status 1)`. Undefined if the node passes all, or is no member. */
export function flawText(node: ServiceState, name: ServiceName, id: NodeId): string | undefined {
  const { config, view } = node
  const service = config.services.find((each) => each.name === name)
  if (service === undefined || !service.nodes.includes(id) || !view?.members.includes(id)) return undefined
  const flaw = flawOn(service, view, id)
  if (flaw === undefined) return undefined
  const output = view.checks?.get(id)?.get(flaw.check)?.output
  return `${excludedText([{ node: nameOf(node, id), ...flaw }])}${output ? ` (${output})` : ""}`
}

/** The entry under `unable` for a member that does not pass a required check. */
export function checkObstacle(
  { view }: ServiceState,
  { require }: ServiceConfig,
  member: NodeId,
): (Obstacle & { readonly expected?: true }) | undefined {
  const flaw = view && unpassedOn(view, member, require)
  if (flaw === undefined) return undefined
  return flaw.code === "check-fails"
    ? { cause: "check-fails", detail: `required check ${flaw.check} fails` }
    : { cause: "check-fails", detail: `required check ${flaw.check} has not passed yet`, expected: true }
}
