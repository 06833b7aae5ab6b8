/** No node is powered off while it has quorum and runs a service, unless a stop has failed there (SPEC S24). */
import { setTimeout as sleep } from "node:timers/promises"
import { type CheckOf, Finding } from "../check.ts"
import { unstoppedFor } from "../faults/stops.ts"
import { switchTime } from "../fencing/pdu.ts"

/** Time in ms for which a frozen agent may hold up the PDU. */
const statusTimeout = 1_000

export const fencing: CheckOf = ({ plan, clients, pdu }) => {
  let finding: Finding | undefined
  pdu.observers.push(async (target, caller) => {
    const names = plan.services.map(({ name }) => name)
    if (names.some((name) => unstoppedFor(target.machine, name) !== undefined)) return
    const served = names.filter((name) => clients.owner(name) === target.name)
    const answer = await Promise.race([target.status(), sleep(statusTimeout, undefined)])
    // An older status may be from before the loss of the node.
    if (answer === undefined || answer.age_ms > switchTime || !answer.status.rights.voice.held) return
    const { services, ring } = answer.status
    const running = services.find(
      ({ name, state, owner }) => served.includes(name) && state === "running" && owner === target.name,
    )
    if (running !== undefined)
      finding ??= new Finding(`a member is powered off while it runs ${running.name}`, [
        `${caller} had asked for it, and ${target.name} had quorum in a ring of ${ring?.members.join(", ")}`,
      ])
  })
  const look = (): void => {
    if (finding !== undefined) throw finding
  }
  return { watch: look, end: look }
}
