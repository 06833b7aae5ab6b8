/** The list of clusters. It comes from the registry alone, in one request. */
import type { ClusterWitness } from "../../cluster/cluster.ts"
import type { SessionId } from "../../cluster/dashboard/sessions.ts"
import { readClock } from "../../common/clock.ts"
import type { Environment } from "../../common/environment.ts"
import { type ClusterList, worstWord } from "../../dashboard/pages/clusters.ts"
import type { View } from "../../dashboard/view.ts"
import { registryOf } from "../clusters.ts"
import { polled, staleAfter } from "./views.ts"

/** `only` is the cluster of a user who may see no other. `undefined` if the session has ended. */
export async function clustersView(
  environment: Environment<ClusterWitness>,
  session: SessionId | undefined,
  only: string | undefined,
): Promise<View | undefined> {
  const text = await registryOf(environment).listClusters(session, only)
  if (text === undefined) return undefined
  const list: ClusterList = JSON.parse(text)
  const page = { kind: "clusters", list } as const
  return { page, now: readClock(), age: 0, staleAfter, live: polled("./?data"), state: worstWord(list) }
}
