/** Recognizes guests that have only the gate as their fencing (SPEC GB1.1). */
import type { ClusterConfig } from "../cluster.ts"
import type { Kinds, Software } from "../kind.ts"
import type { Hazard } from "./hazards.ts"
import { guestTool } from "./software.ts"

/** OCF agents, programs and units that run a machine with addresses of its own. */
const guest =
  /^(VirtualDomain|Xen|ManageVE|vmware|qemu-system-\w+|qemu-kvm|lxc-start|systemd-nspawn|(lxc|systemd-nspawn|pve-container)@.*|(libvirt-guests|pve-guests|xendomains)\.service)$/

/** Returns the name of the program or unit that starts a guest. */
export function guestIn({ programs, units }: Software): string | undefined {
  return [...programs, ...units].find((name) => guest.test(name) || guestTool.test(name))
}

export function guestHazards({ services }: ClusterConfig, kinds: Kinds): readonly Hazard[] {
  return services.flatMap(({ name, proof, resources }) =>
    resources.flatMap((resource): readonly Hazard[] => {
      const software = kinds[resource.kind]?.software?.(resource)
      if (proof.kind !== "gate" || software === undefined || guestIn(software) === undefined) return []
      return [
        {
          message: `service ${name}: proof = "gate" cannot fence the guest ${resource.name}, which has addresses of its own and may run on two nodes at once. Set proof = "watchdog", or "operator" with a fence device`,
        },
      ]
    }),
  )
}
