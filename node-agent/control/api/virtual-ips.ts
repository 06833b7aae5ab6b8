/** The current virtual IPs of running services whose addresses depend on the node (SPEC C23). */

import { zoned } from "../../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { isScoped, serviceOn } from "../../../protocol/configuration/scope.ts"
import { kinds } from "../../resources/kinds.ts"
import type { ActiveVirtualIps } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"

/** Another site does not report its owner, so only addresses that all its nodes have in common are listed. */
export function activeVirtualIps(
  { services, nodes }: ClusterConfig,
  status: Pick<NodeStatus, "services">,
): readonly ActiveVirtualIps[] {
  return services.flatMap((service) => {
    if (virtualIpsOf({ resources: service.resources.filter(isScoped) }, kinds).length === 0) return []
    const { state, owner, active_site } = status.services.find(({ name }) => name === service.name) ?? {}
    const mayBeOwner = ({ id, name, site }: NodeConfig) =>
      service.nodes.includes(id) && (state === "running" ? name === owner : site === active_site)
    const [first = [], ...others] = nodes
      .filter(mayBeOwner)
      .map((node) => virtualIpsOf(serviceOn(service, [node]), kinds).map(zoned))
    const addresses = first.filter((address) => others.every((each) => each.includes(address)))
    return addresses.length === 0 ? [] : [{ service: service.name, addresses }]
  })
}
