/** The cluster of a course: its layout and its services. */
import type { SitePlan } from "../support/cluster/layout.ts"
import { twoSites } from "../support/machines/machines.ts"
import type { Service } from "./services/service.ts"

/** All have a witness. Each site has a subnet of its own. */
export const layouts = {
  pair: [{ name: "a", nodes: ["a1", "a2"] }],
  three: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  "2x1": twoSites(1).sites,
  "2x2": twoSites(2).sites,
} as const satisfies Record<string, readonly SitePlan[]>

export type LayoutName = keyof typeof layouts

export const layoutNames = Object.keys(layouts) as readonly LayoutName[]

export const profileNames = ["industrial", "energy", "fast"] as const

export interface Plan {
  /** The default is `industrial`. */
  readonly profile?: (typeof profileNames)[number] | undefined
  /** A node that no fault is aimed at, so that its processes live as long as the course. */
  readonly spared?: string | undefined
  /** The clocks and the stored counters start as after years. */
  readonly isAged?: boolean | undefined
  readonly layout: LayoutName
  readonly sites: readonly SitePlan[]
  readonly services: readonly Service[]
}

export const hasSites = ({ sites }: Pick<Plan, "sites">): boolean => sites.length > 1
