/**
 * Services that must stop for a change while a node that may still run them is down (SPEC LC8): whether the
 * agent would accept the change, and whether the service restarts afterwards.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { ServiceName } from "../../../protocol/units.ts"
import { failure, print } from "../../host/output.ts"
import type { UnprovedStop } from "../../status/report/answer.ts"
import { fetchStatus } from "../agent-client.ts"

/** Time in ms for the status to reflect the last command. */
const timeout = 2_000

/** Fails if an absent node may still run one of the services. Agents of 0.1.0 do not report this. */
export async function refuseAbsentOwners(
  runtimeDirectory: string,
  services: readonly ServiceName[],
): Promise<void> {
  const deadline = performance.now() + timeout
  while (services.length > 0) {
    const { unproved_stops = [] } = await fetchStatus(runtimeDirectory, "often")
    const open = unproved_stops.filter(({ service }) => services.some((name) => name === service))
    if (open.length === 0) return
    if (performance.now() > deadline) throw failure(open.map(obstacle).join("\n"))
    await sleep(200)
  }
}

function obstacle({ service, nodes }: UnprovedStop): string {
  const names = nodes.join(" and ")
  const commands = nodes.map((name) => `quorumbeat fence confirm ${name} --yes`).join("; ")
  return (
    `service ${service} cannot be changed or removed while ${names} ${nodes.length === 1 ? "is" : "are"} absent, because it may ` +
    `still be running there. Start the agent of ${names}. If that is not possible, make sure that the machine is off, run ` +
    `${commands}, and repeat this command. The service may need the same confirmation again to start after the change`
  )
}

/** Lists blocked services. A confirmation is valid for one membership, and the change starts a new one. */
export async function nameBlocked(runtimeDirectory: string, services: readonly ServiceName[]): Promise<void> {
  const deadline = performance.now() + timeout
  while (services.length > 0 && performance.now() < deadline) {
    const { status } = await fetchStatus(runtimeDirectory, "often")
    const started = status.services.filter(({ name }) => services.some((each) => each === name))
    if (started.every(({ state, expected }) => state !== "stopped" || expected === false)) {
      for (const { name, state, reason } of started)
        if (state === "blocked") print(`service ${name} is blocked: ${reason}`)
      return
    }
    await sleep(200)
  }
}
