/** Forwards an operator's command to the cluster's object. */
import type { ClusterWitness, ObjectAnswer } from "../cluster/cluster.ts"
import type { SessionId } from "../cluster/dashboard/sessions.ts"
import type { Environment } from "../common/environment.ts"
import type { ApiCommand } from "./api.ts"
import { askCluster, lookUp } from "./clusters.ts"

/** `by` is recorded in the audit log. Returns `undefined` if there is no such cluster. */
export async function runCommand(
  environment: Environment<ClusterWitness>,
  cluster: string,
  { to, command }: ApiCommand,
  by: string,
  session?: SessionId,
): Promise<ObjectAnswer | undefined> {
  const answer = await askCluster(environment, cluster, async (object) =>
    to === "alerts"
      ? await object.alerts(command, by, session)
      : await object.administer(command, by, session),
  )
  if (command.kind === "create-credential") await lookUp(environment, cluster)
  return answer
}
