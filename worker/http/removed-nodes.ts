/** Tells a cluster's object if a removed node's refused post shows a running service (SPEC W33). */

import type { ClusterWitness } from "../cluster/cluster.ts"
import type { VerifiedDocument } from "../cluster/documents.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import type { RemovedNode } from "../portable/arbiter/configuration.ts"
import { strayServices } from "../portable/arbiter/removed-nodes.ts"
import { askCluster, listingOf } from "./clusters.ts"
import { RateLimiter, removedNodeLimit } from "./rate-limit.ts"
import { readHeader, verifySummary } from "./signing.ts"

/** Separate from the limit for posts, so that a removed machine cannot delay the cluster's votes. */
const reports = new RateLimiter()

/** Never throws, because the sender must get its refusal in any case (SPEC LC33). */
export async function reportRemovedNodes(
  environment: Environment<ClusterWitness>,
  cluster: string,
  documents: readonly string[],
): Promise<void> {
  try {
    const removed = (await listingOf(environment, cluster))?.access?.removed ?? []
    for (const document of documents) {
      const signed = await signedByRemoved(removed, cluster, document)
      if (signed === undefined) continue
      const due = strayServices(removed, signed.payload).filter(({ owner }) =>
        reports.allows(`${cluster}/${owner.public_key}`, removedNodeLimit, readClock()),
      )
      if (due.length > 0)
        await askCluster(environment, cluster, async (object) => await object.hearRemovedNode(signed))
    }
  } catch (error) {
    console.error({ message: "a removed node could not be reported", error: String(error) })
  }
}

async function signedByRemoved(
  removed: readonly RemovedNode[],
  cluster: string,
  document: string,
): Promise<VerifiedDocument | undefined> {
  const header = readHeader(document, cluster)
  if (header.kind === "error") return undefined
  for (const { node, public_key: key } of removed.filter((each) => each.node === header.value.node)) {
    const payload = await verifySummary(document, key)
    if (payload.kind === "ok") return { payload: payload.value, node, key }
  }
  return undefined
}
