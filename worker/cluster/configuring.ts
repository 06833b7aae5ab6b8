/** Whether a registration replaces the stored configuration, and with what. Pure. */
import type { Summary } from "../../protocol/witness/summaries.ts"
import type { RequestReason } from "../common/errors.ts"
import type { WitnessConfiguration } from "../portable/arbiter/configuration.ts"

/**
 * The configuration to store. If an operator registers the same version again, the document of the live
 * change that created this version is kept. Only a node can store a document (SPEC W27.4).
 */
export function keepingDocument(
  stored: WitnessConfiguration | undefined,
  next: WitnessConfiguration,
): string {
  const same = stored?.version === next.version ? stored : undefined
  return JSON.stringify({ ...next, document: same?.document, simulated: next.simulated || same?.simulated })
}

/** The configuration with the outline that a node has posted for it; `undefined` if nothing changes. */
export function withPostedOutline(
  configuration: WitnessConfiguration,
  summaries: readonly Summary[],
): WitnessConfiguration | undefined {
  const text = summaries.find(({ outline }) => outline?.checksum === configuration.checksum)?.outline?.text
  return text === undefined || text === configuration.simulated
    ? undefined
    : { ...configuration, simulated: text }
}

export function refuseConfiguration(
  stored: WitnessConfiguration,
  next: WitnessConfiguration,
): RequestReason | undefined {
  if (next.version < stored.version) return "configuration-older"
  return next.version === stored.version && next.checksum !== stored.checksum
    ? "configuration-conflict"
    : undefined
}

/** What the witness remembers of a deleted cluster's last configuration (SPEC W24). */
export interface DeletedCluster {
  readonly version: number
  readonly keys: readonly string[]
}

export function deletedCluster({ version, nodes }: WitnessConfiguration): DeletedCluster {
  return { version, keys: nodes.map((node) => node.public_key) }
}

/** Why `next` is an outdated file of the deleted cluster. Another cluster of that name shares no node key. */
export function whyOutdated(
  deleted: DeletedCluster | undefined,
  next: WitnessConfiguration,
): string | undefined {
  if (deleted === undefined || next.version >= deleted.version) return undefined
  if (!next.nodes.some((node) => deleted.keys.includes(node.public_key))) return undefined
  return (
    `this file has version ${next.version}, but the cluster had version ${deleted.version} when it was deleted ` +
    "here. Other nodes may be running the services under the newer version: reconnect this node to them. " +
    "A new cluster with this name needs new node keys"
  )
}
