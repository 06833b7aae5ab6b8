/** One service with a virtual IP for each site, or for each node of a single site. Clients ask all of them. */
import { probePort } from "../../support/virtual-ips/ports.ts"
import { atVirtualIp } from "../clients/way.ts"
import { hasSites, type Plan } from "../plan.ts"
import { answeringAt } from "./address.ts"
import type { Service } from "./service.ts"

function addressesIn(plan: Plan) {
  return plan.sites.flatMap(({ name: site, nodes }, index) =>
    hasSites(plan)
      ? [{ site, key: "sites", name: site, address: `10.98.${index + 1}.140` }]
      : nodes.map((name, number) => ({ site, key: "nodes", name, address: `10.98.0.${140 + number}` })),
  )
}

export const siteAddresses: Service = {
  name: "site-addresses",
  hasAddresses: true,
  keys: () => ({}),
  resources: (plan) =>
    addressesIn(plan).map(({ key, name, address }) => ({
      kind: "ip",
      name,
      address: `${address}/24`,
      [key]: [name],
    })),
  boot: (plan) => answeringAt(addressesIn(plan).map(({ address }) => address)),
  ways: (plan, machines) =>
    addressesIn(plan).flatMap(({ site, address }) =>
      atVirtualIp("echo", address, probePort, machines.at(site)),
    ),
}
