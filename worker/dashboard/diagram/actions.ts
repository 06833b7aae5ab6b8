/** What an operator can do on the overview: commands of the local API, which the agent's pages forward. */
import type { Ballot, NodeRow, ServiceRow } from "../overview.ts"
import type { Action } from "../pages/parts.ts"

const command = (body: object): Action["request"] => ({ method: "POST", path: "commands", body })

export function nodeActions({ id, name, state, standby, isHere }: NodeRow): readonly Action[] {
  if (!isHere) return []
  if (standby) return [{ label: "Online", about: name, request: command({ kind: "node-online", node: id }) }]
  if (state !== "up") return []
  const request = command({ kind: "node-standby", node: id })
  return [{ label: "Standby", about: name, request, confirm: `Move all services away from ${name}?` }]
}

export function confirmOff({ id, name }: NodeRow): Action {
  return {
    ...{ label: "Confirm that it is off", about: name, isDangerous: true },
    request: command({ kind: "fence-confirm", node: id }),
    confirm: `Is ${name} off? If it is still running a service, that service will run on two nodes.`,
  }
}

export function ticketMoves({ move }: Ballot): readonly Action[] {
  if (move === undefined) return []
  const { ticket, targets } = move
  return targets.map((site) => ({
    ...{ label: `Move to ${site}`, about: `ticket ${ticket}` },
    request: command({ kind: "ticket-move", ticket, to: site }),
    confirm: `Move all services of ticket ${ticket} to site ${site}? They stop here first.`,
  }))
}

export function siteMaintenance(isOn: boolean): Action {
  const about = "everything at this site"
  if (isOn) return { label: "End maintenance", about, request: command({ kind: "maintenance-off" }) }
  return {
    ...{ label: "Site maintenance", about, request: command({ kind: "maintenance-on" }) },
    confirm: "Start maintenance? There is no failover until it ends.",
  }
}

/** `first` gets a button of its own, and the others go into the menu. */
export function serviceActions({ name, controls }: ServiceRow): {
  readonly first: Action | undefined
  readonly others: readonly Action[]
} {
  if (controls === undefined) return { first: undefined, others: [] }
  const { targets, isOurs, isStopped, maintenance } = controls
  const action = (label: string, kind: string, more: object = {}): Action => ({
    ...{ label, about: name },
    request: command({ kind, service: name, ...more }),
  })
  const upkeep = maintenance
    ? action("End maintenance", "maintenance-off")
    : action("Maintenance", "maintenance-on")
  if (!isOurs) return { first: undefined, others: [upkeep] }
  if (isStopped) return { first: action("Start", "service-start"), others: [upkeep] }
  const [first, ...moves] = targets.map(({ id, name: node }) => ({
    ...action(`Move to ${node}`, "service-move", { to: id, once: true }),
    confirm: `Move ${name} to ${node}? Clients are interrupted during the switchover.`,
  }))
  const stop = {
    ...{ ...action("Stop", "service-stop"), isDangerous: true },
    confirm: `Stop ${name}? It stays stopped until an operator starts it.`,
  }
  return maintenance ? { first: upkeep, others: [stop] } : { first, others: [...moves, upkeep, stop] }
}
