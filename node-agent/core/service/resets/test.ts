/** An operator lets the watchdog of an idle node fire, to prove that it resets the machine (SPEC WD9). */
import { winsTicket } from "../../../../protocol/configuration/votes.ts"
import { type Refusal, refused } from "../../step/effects.ts"
import type { OperatorCommand } from "../../step/events.ts"
import { answer } from "../../step/step.ts"
import { isHeard } from "../../ticket/in-sync-sites.ts"
import { keepsQuorumWithout } from "../coordinator/unstoppable.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { startWatchdogTest } from "../watchdog.ts"

type Command = OperatorCommand & { readonly kind: "watchdog-test" }

export function onTestCommand(step: ServiceStep, request: number, command: Command): void {
  const refusal = refusalOf(step.node, command)
  if (refusal !== undefined) return answer(step, request, refusal)
  if (command.isTrial) return answer(step, request, { kind: "done", message: "the watchdog can be tested" })
  startWatchdogTest(step)
  answer(step, request, { kind: "done", message: "the watchdog is no longer fed" })
}

function refusalOf(node: ServiceState, { isTrial, isForced }: Command): Refusal | undefined {
  const { self, watchdog, activations } = node
  if (self.watchdog === undefined) return refused("unable", `${self.name} has no watchdog in cluster.toml`)
  if (watchdog.kind !== "armed" || watchdog.isReplaced || watchdog.failedAt !== undefined)
    return refused("unable", `the watchdog of ${self.name} is not armed: see quorumbeat status --all`)
  if (watchdog.isTesting) return refused("unable", "the watchdog is already being tested")
  if (!isForced && isNeededByOthers(node))
    return refused(
      "unable",
      `the other nodes need the vote of ${self.name}, so their services would stop until it is back; ` +
        "start the missing nodes or the witness, or add --force",
    )
  if (isTrial) return undefined
  const active = [...activations.values()].find(
    ({ phase, epoch }) => phase !== "stopped" || epoch !== undefined,
  )
  const service = active?.service ?? (node.hasLeftovers && "a changed or removed service")
  return service && refused("still-here", `${service} has not stopped on ${self.name}`)
}

function isNeededByOthers(node: ServiceState): boolean {
  const { view, self, config, health } = node
  if (view === undefined || keepsQuorumWithout(node, view, self.id)) return false
  if (view.members.length > 1) return true
  // The site's votes on tickets go with its only member.
  return config.tickets.some(({ name, sites }) => {
    const others = sites.filter((site) => site !== self.site && isHeard(node, site))
    return (
      sites.includes(self.site) &&
      sites.length > 1 &&
      !winsTicket(config, name, others, health.uplink === "ok")
    )
  })
}
