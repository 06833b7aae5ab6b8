/** Recognizes DHCP servers by name, so that none starts with the gate as its fencing (SPEC GB1). */
import type { ClusterConfig } from "../cluster.ts"
import type { Kinds } from "../kind.ts"
import type { Hazard } from "./hazards.ts"

/** Kea and dnsmasq are not listed, because their own configuration decides which sockets they open. */
const dhcpServer = /^(u?dhcpd[46]?|dhcrelay|isc-dhcp-(server|relay)6?)(@.*|\.service)?$/

export function dhcpServerHazards({ services }: ClusterConfig, kinds: Kinds): readonly Hazard[] {
  return services.flatMap(({ name, proof, resources }): readonly Hazard[] => {
    if (proof.kind !== "gate") return []
    const server = resources
      .flatMap((resource) => kinds[resource.kind]?.software?.(resource) ?? [])
      .flatMap(({ programs, units }) => [...programs, ...units])
      .find((each) => dhcpServer.test(each))
    if (server === undefined) return []
    return [
      {
        message: `service ${name}: proof = "gate" cannot fence ${server}, because a DHCP server answers broadcasts and uses packet sockets. Set proof = "watchdog", or "operator" with a fence device`,
        disables: {
          kind: "service",
          name,
          reason: 'the gate cannot fence a DHCP server; set proof = "watchdog"',
        },
      },
    ]
  })
}
