/**
 * The marker, a TXT record beside the name that says which activation wrote last. A name server can test a
 * record for equality but not for "lower than". So the owner compares the epochs itself, and makes its update
 * conditional on the marker that it read.
 */

import { epochLeap } from "../../core/quorum/force-rules.ts"
import { compareActivations, isActivationEpoch } from "../../core/replicated/activation-epoch.ts"
import { markerName } from "./description.ts"

export interface Marker {
  readonly cluster: string
  readonly service: string
  readonly epoch: string
}

/** With quotes, as in a zone file. */
export function markerText({ cluster, service, epoch }: Marker): string {
  return `"cluster=${cluster} service=${service} epoch=${epoch}"`
}

/** Accepts no character that is special to `nsupdate`, because markers go back into its input. */
export function parseMarker(text: string): Marker | undefined {
  const [, cluster, service, epoch = ""] =
    /^"cluster=([a-z0-9-]{1,63}) service=([\w.-]{1,31}) epoch=([\d.]+)"$/.exec(text) ?? []
  if (cluster === undefined || service === undefined || !isActivationEpoch(epoch)) return undefined
  return { cluster, service, epoch }
}

export function strayProblem(record: string): string {
  return `${markerName(record)} has a record that is not a marker; delete it`
}

/** Only a forced quorum takes the epoch of a ticket or of a quorum this far at once (SPEC FQ3). */
export function mayBeForced({ epoch }: Marker): boolean {
  return epoch.split(".", 2).some((part) => Number(part) >= epochLeap)
}

/** Why `record` must be left alone, if it must. Without an epoch, only cluster and service are compared. */
export function objection(
  record: string,
  found: readonly Marker[],
  own: Omit<Marker, "epoch"> & { readonly epoch?: string },
): string | undefined {
  const remedy = `delete the TXT record ${markerName(record)}`
  const foreign = found.find(({ cluster, service }) => cluster !== own.cluster || service !== own.service)
  if (foreign !== undefined)
    return `${record} belongs to service ${foreign.service} of cluster ${foreign.cluster}; to take it over, ${remedy}`
  const later = found.find(({ epoch }) => compareActivations(epoch, own.epoch ?? epoch) > 0)
  if (later === undefined) return undefined
  const cause = mayBeForced(later)
    ? "after a forced quorum it follows once all nodes are back; if they stay off"
    : "if the cluster has lost its state"
  return `${record} was set at epoch ${later.epoch}, which is above this node's ${own.epoch}; ${cause}, ${remedy}`
}
