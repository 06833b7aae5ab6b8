/** What a membership may assign before its `activateAt`, and what it must not forget by doing so (SPEC S33). */
import { compareActivations } from "../../../../node-agent/core/replicated/activation-epoch.ts"
import type { NodeState } from "../../../../node-agent/core/state.ts"
import type { Host } from "../../../../node-agent/simulation/machine.ts"
import type { ServiceName } from "../../../../protocol/units.ts"

type Hosts = ReadonlyMap<number, Host>

export function mayBeAssignedEarly({ view, config }: NodeState, hosts: Hosts): readonly ServiceName[] {
  if (view?.standing.kind !== "majority-alone") return []
  const isOld = (id: number): boolean => {
    const node = hosts.get(id)?.node
    return (
      node !== undefined &&
      node.incarnation === view.incarnations.get(node.self.id) &&
      node.sessions.versions.max < 4
    )
  }
  if (view.members.some(isOld)) return []
  return config.services
    .filter(({ proof, replicas }) => proof.kind === "gate" && !replicas)
    .map(({ name }) => name)
}

/** A membership of one node delivers an assignment in the step that orders it, so only its state shows it. */
export function earlyWithoutMajority({ node }: Host): string | undefined {
  if (node?.view?.standing.kind === "majority-alone") return undefined
  const early = node?.ordered.services.find(({ assignment }) => assignment?.unfenced !== undefined)
  return early && `${early.service} was assigned early without a majority`
}

/** An absent node whose lease file is still valid, and which the state of the assigning membership omits. */
export function forgottenOwner({ node }: Host, hosts: Hosts, now: number): string | undefined {
  if (node?.view === undefined) return undefined
  const { view, ordered } = node
  for (const { service, assignment, unstopped } of ordered.services) {
    if (
      view.standing.kind !== "majority-alone" ||
      assignment?.epoch.split(".")[2] !== `${view.ring.sequence}`
    )
      continue
    for (const { id, leases, exposedUntil, suspendedAt } of hosts.values()) {
      const { until = 0, epoch = "0", isExposed } = leases.get(service) ?? {}
      // A later membership may have assigned the service to that node.
      if (compareActivations(epoch, assignment.epoch) > 0) continue
      if (view.members.includes(id) || unstopped.includes(id) || suspendedAt !== undefined) continue
      if (until > now && until > exposedUntil && exposedUntil <= now && !isExposed)
        return `${service}: node ${node.self.id} forgot node ${id}, which may act until ${until}`
    }
  }
  return undefined
}
