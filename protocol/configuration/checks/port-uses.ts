/** A gated port, a health port or the port of a mirror has one use on each node (SPEC C24). */
import { dotted } from "../errors.ts"
import type { Draft, NodeDraft } from "../keys.ts"
import { type Kinds, kindNamedBy } from "../kind.ts"
import { discoveryPort, invitePort, metricsPort, type ServicePort } from "../ports.ts"
import { refuse, type Table } from "../schema.ts"
import { appliesTo } from "../scope.ts"
import { nodesOfService } from "./scopes.ts"

interface Use extends ServicePort {
  readonly table: Table
  readonly key: string
  readonly nodes: readonly NodeDraft[]
  /** Earlier releases accepted any port for a database, so only a conflict with a newer use is an error. */
  readonly isDatabase: boolean
}

export function checkPortUses(draft: Draft, kinds: Kinds): void {
  const uses = draft.services.flatMap((service) => usesOf(draft, service, kinds))
  for (const [index, use] of uses.entries()) {
    if (use.isDatabase) continue
    const others = uses.filter((other, at) => (other.isDatabase || at < index) && isSame(use, other))
    const rivals = use.nodes.flatMap((node) => {
      const other = others.find(({ nodes }) => nodes.includes(node))
      const user = other ? dotted([...other.table.path, other.key]) : agentUseOf(node, use)
      return user === undefined ? [] : [`${user} on node ${node.name}`]
    })
    if (rivals.length === 0) continue
    const found = `found ${use.protocol.toUpperCase()} port ${use.port}, which is already used by ${rivals[0]}`
    refuse(use.table, use.key, `${found}, expected another port [C24]`)
  }
}

function usesOf(draft: Draft, service: Draft["services"][number], kinds: Kinds): readonly Use[] {
  const { table, healthPort, resources, clone } = service
  // In a clone, both have an error of their own.
  if (clone === true) return []
  const nodes = nodesOfService(draft, service)
  const gated = resources.flatMap((resource): readonly Use[] => {
    const kind = kindNamedBy(resource, kinds)
    const peerPort = kind?.peerPort?.(resource)
    if (peerPort !== undefined)
      return [
        { protocol: "tcp", port: peerPort, table: resource.table, key: "port", nodes, isDatabase: false },
      ]
    const port = kind?.endsWith === "gate" ? kind.portOf(resource) : undefined
    if (port === undefined) return []
    const own = nodes.filter((node) => appliesTo(resource, node))
    return [
      { ...port, table: resource.table, key: "port", nodes: own, isDatabase: kind?.replicas !== undefined },
    ]
  })
  if (healthPort === undefined) return gated
  return [
    ...gated,
    { protocol: "tcp", port: healthPort, table, key: "health_port", nodes, isDatabase: false },
  ]
}

function isSame(a: ServicePort, b: ServicePort): boolean {
  return a.protocol === b.protocol && a.port === b.port
}

function agentUseOf(
  { links = [], wan, wanBind }: NodeDraft,
  { protocol, port }: ServicePort,
): string | undefined {
  if (protocol === "tcp") {
    if (port === invitePort) return "`quorumbeat invite`"
    return port === metricsPort ? "the agent's metrics" : undefined
  }
  if (links.some((link) => link !== undefined && "port" in link && link.port === port)) return "a ring link"
  if ((wanBind ?? wan)?.port === port) return "the link to other sites"
  return port === discoveryPort ? "`quorumbeat discover`" : undefined
}
