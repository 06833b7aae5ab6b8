/** What an operator can do on the overview: commands of the local API, which the agent's pages forward. */
import type { Ballot, NodeRow, ServiceRow, Topology } from "../overview.ts"
import type { Action } from "../pages/parts.ts"
import { moveQuestion, resumeQuestion, standbyQuestion, stopQuestion, ticketQuestion } from "./questions.ts"

const command = (body: object): Action["request"] => ({ method: "POST", path: "commands", body })

export function nodeActions(node: NodeRow, topology: Topology): readonly Action[] {
  const { id, name, state, standby, isHere, ifStandby } = node
  if (!isHere && ifStandby === undefined) return []
  if (standby) return [{ label: "Online", about: name, request: command({ kind: "node-online", node: id }) }]
  if (state !== "up") return []
  const request = command({ kind: "node-standby", node: id })
  return [{ label: "Standby", about: name, request, ...(ifStandby ?? standbyQuestion(node, topology)) }]
}

export function confirmOff({ id, name, lostIn }: NodeRow): Action {
  return {
    label: "Confirm that it is off",
    about: name,
    isDangerous: true,
    request: command({ kind: "fence-confirm", node: id }),
    confirm: `Is ${name} off? If it is still running a service, that service will run on two nodes.`,
    basis: lostIn,
  }
}

export function ticketMoves({ move }: Ballot, topology: Topology): readonly Action[] {
  if (move === undefined) return []
  const { ticket, targets } = move
  return targets.map((site) => ({
    label: `Move to ${site}`,
    about: `ticket ${ticket}`,
    request: command({ kind: "ticket-move", ticket, to: site }),
    ...ticketQuestion(ticket, site, topology),
  }))
}

export function siteMaintenance(isOn: boolean, topology: Topology): Action {
  const about = "everything in this cluster"
  const resumed = topology.services.filter(({ controls }) => controls?.maintenance !== true)
  const end = { label: "End maintenance", about, request: command({ kind: "maintenance-off" }) }
  if (isOn) return { ...end, ...resumeQuestion(resumed, topology) }
  return {
    label: "Cluster maintenance",
    about,
    request: command({ kind: "maintenance-on" }),
    confirm: "Start maintenance? Services keep running, but none is restarted or failed over until it ends.",
  }
}

/** `first` gets a button of its own, and the others go into the menu. */
export function serviceActions(
  service: ServiceRow,
  topology: Topology,
): {
  readonly first: Action | undefined
  readonly others: readonly Action[]
} {
  const { name, controls } = service
  if (controls === undefined) return { first: undefined, others: [] }
  const { targets, isOurs, isStopped, maintenance } = controls
  const action = (label: string, kind: string, more: object = {}): Action => ({
    label,
    about: name,
    request: command({ kind, service: name, ...more }),
  })
  const upkeep = maintenance
    ? { ...action("End maintenance", "maintenance-off"), ...resumeQuestion([service], topology) }
    : action("Maintenance", "maintenance-on")
  if (!isOurs) return { first: undefined, others: [upkeep] }
  if (isStopped) return { first: action("Start", "service-start"), others: [upkeep] }
  const [first, ...moves] = targets.map(({ id, name: node }) => ({
    ...action(`Move to ${node}`, "service-move", { to: id, once: true }),
    ...moveQuestion(service, node),
  }))
  const stop = { ...action("Stop", "service-stop"), ...stopQuestion(service) }
  return maintenance ? { first: upkeep, others: [stop] } : { first, others: [...moves, upkeep, stop] }
}
