/** Forwards an operator's command to the cluster's object. */
import type { ClusterWitness, ObjectAnswer } from "../cluster/cluster.ts"
import type { Environment } from "../common/environment.ts"
import type { ApiCommand } from "./api.ts"
import { askCluster } from "./clusters.ts"

/** `by` is recorded in the audit log. Returns `undefined` if there is no such cluster. */
export function runCommand(
  environment: Environment<ClusterWitness>,
  cluster: string,
  { to, command }: ApiCommand,
  by: string,
): Promise<ObjectAnswer | undefined> {
  return askCluster(environment, cluster, async (object) =>
    to === "alerts" ? await object.alerts(command, by) : await object.administer(command, by),
  )
}
