/** Recognizes guests on a replicated disk that have only the gate as their fencing (SPEC GB1.1). */
import type { ClusterConfig } from "../cluster.ts"
import type { Kinds } from "../kind.ts"
import type { Hazard } from "./hazards.ts"

/** OCF agents, programs and units that run a machine with addresses of its own. */
const guest =
  /^(VirtualDomain|Xen|ManageVE|vmware|lxc|virsh|qemu-system-\w+|lxc-start|(lxc|systemd-nspawn)@.*)$/

export function guestHazards({ services }: ClusterConfig, kinds: Kinds): readonly Hazard[] {
  return services.flatMap(({ name, proof, replicas, resources }) =>
    resources.flatMap((resource): readonly Hazard[] => {
      const { programs = [], units = [] } = kinds[resource.kind]?.software?.(resource) ?? {}
      const isGuest = [...programs, ...units].some((each) => guest.test(each))
      if (!isGuest || proof.kind !== "gate" || replicas !== true) return []
      return [
        {
          message: `service ${name}: proof = "gate" cannot fence the guest ${resource.name}, which has addresses of its own and may run on two nodes at once. Set proof = "watchdog", or "operator" with a fence device`,
        },
      ]
    }),
  )
}
