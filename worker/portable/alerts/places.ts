/** Adds site and node names to events, so that alert rules can match, group and inhibit by them. Pure. */

import { entryOfKind } from "../../../protocol/events/catalogue.ts"
import type { NodeId, SiteId } from "../../../protocol/units.ts"
import type { ReportedEvent } from "../../../protocol/witness/summaries.ts"
import { originOf } from "./evidence.ts"
import type { PlacedEvent } from "./incident.ts"
import type { KnownNames } from "./rules/advice.ts"

/** The part of a cluster's configuration that this needs. */
export interface Places {
  readonly nodes: readonly {
    readonly node: NodeId
    readonly name?: string | undefined
    readonly site: SiteId
  }[]
}

/** The configured name of a node, or its id if the witness does not know a name. */
export function nameOfNode(configuration: Places, node: NodeId): string {
  return configuration.nodes.find((each) => each.node === node)?.name ?? String(node)
}

/** All names in a configuration, used to warn about unknown names in alert rules. */
export function namesIn(
  cluster: string,
  configuration: Places & { readonly sites: readonly SiteId[] },
): KnownNames {
  const nodes = configuration.nodes.map(({ node }) => nameOfNode(configuration, node))
  return { cluster, sites: configuration.sites, nodes }
}

/**
 * An event that `node` posted. The id starts with the id of the node that detected the event, because another
 * node may post the same event and it must be recorded only once. If the event has no cause, its original id
 * is used, so that the incident has the same id wherever it is computed.
 */
export function ofNode(event: ReportedEvent, node: NodeId): ReportedEvent {
  const first = originOf(event.id)?.node ?? node
  return { ...event, id: `${first}:${event.id}`, cause: event.cause ?? event.id }
}

/** Adds the names to an event that a node of site `reporter` reported. They are derived from its subject. */
export function placed(
  event: ReportedEvent,
  configuration: Places,
  reporter: SiteId | undefined,
): PlacedEvent {
  const { noun } = entryOfKind(event.kind, event.severity)
  if (noun === "site") {
    const seenFrom = reporter !== undefined && reporter !== event.subject
    return seenFrom ? { ...event, site: reporter, peer: event.subject } : { ...event, site: event.subject }
  }
  // The subject is `NODE/CHECK`.
  if (noun === "check") return { ...event, site: reporter, node: event.subject.split("/")[0] }
  if (noun !== "node" && noun !== "link") return { ...event, site: reporter }
  const [first, second] = namedNodes(event.subject, configuration)
  const { name, site } = first ?? { name: undefined, site: reporter }
  return { ...event, site, node: name, peer: second?.name }
}

/** The nodes in a subject: a node's name, or a link's ends as in `a1-a2/0` or `a1/0`. */
function namedNodes(
  subject: string,
  configuration: Places,
): readonly { readonly name: string; readonly site: SiteId }[] {
  const names = configuration.nodes.map(({ node, site }) => ({ name: nameOfNode(configuration, node), site }))
  const whole = names.filter(({ name }) => name === subject)
  if (whole.length > 0) return whole
  const found = names.flatMap((each) => {
    const at = subject.search(new RegExp(`(^|[^A-Za-z0-9_.])${escaped(each.name)}($|[^A-Za-z0-9_.])`))
    return at < 0 ? [] : [{ ...each, at }]
  })
  return found.sort((a, b) => a.at - b.at)
}

function escaped(text: string): string {
  return text.replaceAll(/[.*+?^${}()|[\]\\-]/g, "\\$&")
}
