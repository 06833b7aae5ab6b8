/** The faults of pointers at all sites, for heartbeats and the status (SPEC PT7, PT8). */
import type { ServiceName } from "../../../../protocol/units.ts"
import type { SiteMessage } from "../../link/site-messages.ts"
import { markOf } from "../../ring/marks.ts"
import type { PointerEntry, PointerFault } from "../../step/pointer.ts"
import { nameOf } from "../../step/step.ts"
import { isHeard } from "../../ticket/in-sync-sites.ts"
import type { RemoteSite } from "../../ticket/state.ts"
import type { ServiceState } from "../state.ts"

export type PointerFaultStatus = PointerFault & { readonly node: string }

/** For the coordinator's heartbeat. Wrong pointers come first, because entries may be dropped. */
export function pointerEntries({ config, view }: ServiceState): readonly PointerEntry[] {
  if (view?.pointers === undefined) return []
  return config.services
    .flatMap(({ name }, of) =>
      [...(view.pointers?.get(name) ?? [])].map(([node, fault]) => ({ of, node, ...fault })),
    )
    .sort((a, b) => Number(b.state === "wrong") - Number(a.state === "wrong"))
}

/** Positions in another configuration may mean other services. */
export function pointersIn(
  node: ServiceState,
  { pointers, checksum }: SiteMessage & { readonly kind: "heartbeat" },
): RemoteSite["pointers"] {
  if (!Array.isArray(pointers) || checksum !== markOf(node).checksum) return undefined
  return pointers.flatMap(({ of, ...fault }: PointerEntry) => {
    const service = node.config.services[of]?.name
    return service === undefined ? [] : [{ service, ...fault }]
  })
}

/** Undefined if the service has no pointers. A node reports one fault at a time. */
export function pointerFaults(
  node: ServiceState,
  name: ServiceName,
): readonly PointerFaultStatus[] | undefined {
  if (node.config.services.find((each) => each.name === name)?.pointers === undefined) return undefined
  const here = [...(node.view?.pointers?.get(name) ?? [])].map(([id, fault]) => ({ node: id, ...fault }))
  const elsewhere = [...node.sites].flatMap(([site, { pointers = [] }]) =>
    isHeard(node, site) ? pointers.filter(({ service }) => service === name) : [],
  )
  return [...here, ...elsewhere].map(({ node: id, state, pointer, reason }) => ({
    node: nameOf(node, id),
    state,
    pointer,
    reason,
  }))
}
