/** The list of clusters. It comes from the registry alone, in one request. */
import type { ClusterWitness } from "../../cluster/cluster.ts"
import type { SessionId } from "../../cluster/dashboard/sessions.ts"
import type { Environment } from "../../common/environment.ts"
import { registryOf } from "../clusters.ts"
import { type PageQuery, polled } from "./views.ts"

/** `only` is the cluster of a user who may see no other. `undefined` if the session has ended. */
export async function clustersBody(
  environment: Environment<ClusterWitness>,
  session: SessionId | undefined,
  only: string | undefined,
  asked: PageQuery,
): Promise<string | undefined> {
  const { from } = asked.query
  const path = from === undefined ? "./?data" : `./?data&${new URLSearchParams({ from })}`
  return await registryOf(environment).clustersPage(polled(path, asked), session, only)
}
