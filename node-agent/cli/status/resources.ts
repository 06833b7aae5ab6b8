/** The virtual IPs and other resources of a service, where it runs or would run. */
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { withPointers } from "../../../protocol/configuration/kind.ts"
import { appliesTo } from "../../../protocol/configuration/scope.ts"
import { firstFew } from "../../../protocol/wording.ts"
import { kindOf, kinds } from "../../resources/kinds.ts"
import type { NodeStatus } from "../../status/report/status.ts"

interface Resources {
  readonly addresses: readonly string[]
  readonly others: readonly string[]
}

/** Undefined if the configuration does not have the service, for example while a change removes it. */
export function resourcesOf(
  name: string,
  status: NodeStatus,
  config: ClusterConfig | undefined,
): Resources | undefined {
  const service = [...(config?.services ?? []), ...(config?.clones ?? [])].find((each) => each.name === name)
  if (config === undefined || service === undefined) return undefined
  const { owner, active_site } = status.services.find((each) => each.name === name) ?? {}
  const able = config.nodes.filter(({ id }) => service.nodes.includes(id))
  const likely = able.filter((node) =>
    owner === undefined ? node.site === (active_site ?? status.node.site) : node.name === owner,
  )
  const nodes = likely.length > 0 ? likely : able
  // After a downgrade of the package, the running agent may have kinds that this program does not know.
  const isKnown = ({ kind }: ResourceConfig): boolean => Object.hasOwn(kinds, kind)
  const isAddress = (resource: ResourceConfig): boolean =>
    isKnown(resource) && virtualIpsOf({ resources: [resource] }, kinds).length > 0
  const labelOf = (resource: ResourceConfig): string => {
    const label = isKnown(resource) ? kindOf(resource).label(resource) : resource.name
    const having = nodes.filter((node) => appliesTo(resource, node)).map((node) => node.name)
    return having.length === nodes.length ? label : `${label} (on ${having.join(" ")})`
  }
  const present = withPointers(service).filter((each) => nodes.some((node) => appliesTo(each, node)))
  return {
    addresses: present.filter(isAddress).map(labelOf),
    others: present.filter((each) => !isAddress(each)).map(labelOf),
  }
}

const addressesShown = 3

/** For a table cell. The label of a resource may list many addresses. */
export function firstAddresses(labels: readonly string[]): string {
  const all = labels.flatMap((label) => label.split(", "))
  return all.length <= addressesShown + 1 ? all.join(", ") : firstFew(all, addressesShown)
}
