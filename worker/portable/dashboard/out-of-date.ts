/** Data that is no longer renewed claims nothing about the present. */
import { conditionLooks } from "./diagram/looks.ts"
import type { Overview, Topology } from "./overview.ts"
import type { Page } from "./pages/index.ts"

/** All that is left is where things were. */
export function outOfDate({ sites, nodes, services, witness }: Topology, heardAt: number): Topology {
  return {
    sites: sites.map(({ name }) => ({ name, state: "unknown", heardAt })),
    nodes: nodes.map((node) => ({
      ...node,
      state: "unknown",
      isHere: false,
      ifStandby: undefined,
      needsConfirmation: false,
      toWitness: undefined,
      ifLost: undefined,
      remark: undefined,
    })),
    services: services.map(({ controls: _, instances: __, ...service }) => ({
      ...service,
      state: "unknown",
      heardAt: service.heardAt ?? heardAt,
      replicas: [],
      successors: [],
    })),
    witness: witness && { state: "unknown", title: "unknown", detail: "The status is out of date." },
    paths: [],
    ballots: [],
  }
}

/** `reason` is a sentence that names what is gone. */
export function stalePage(page: Page, heardAt: number, reason: string): Page {
  if (page.kind === "clusters") {
    const rows = page.list.rows.map((row) => ({ ...row, isOutdated: true }))
    const count = page.list.groups.reduce((sum, group) => sum + group.count, 0)
    const names = count === 1 ? rows.map(({ name }) => name) : []
    const groups = count === 0 ? [] : [{ condition: "unknown", count, names } as const]
    return { ...page, list: { ...page.list, rows, groups, voting: { count: 0, names: [] } } }
  }
  if (page.kind !== "overview" && page.kind !== "heartbeats") return page
  const { verdict, links } = page.picture
  // The server has found the agent frozen, and says what to do.
  if (verdict.kind === "hangs") return page
  const picture: Overview = {
    ...page.picture,
    ...outOfDate(page.picture, heardAt),
    links: links.map((link) => ({ ...link, state: "unknown" })),
    verdict: {
      kind: "unknown",
      condition: "unknown",
      sentence: reason,
      nextFailure: "unknown",
      why: `The last known state was: ${conditionLooks[verdict.condition].word}.`,
      problems: [],
      answers: [],
      notes: [],
    },
  }
  return { ...page, picture, canOperate: false }
}
