/** What an action on the overview will do, from the data that the diagram shows. */
import type { NodeRow, ServiceRow, Topology } from "../overview.ts"
import type { Action } from "../pages/parts.ts"

type Question = Required<Pick<Action, "confirm" | "isDangerous">>

interface Effect {
  readonly text: string
  /** A service stops, or may stop, for longer than a switchover. */
  readonly stops?: boolean
}

function asked(question: string, effects: readonly Effect[]): Question {
  const sorted = effects.toSorted((a, b) => Number(b.stops === true) - Number(a.stops === true))
  return {
    confirm: [question, ...sorted.map(({ text }) => text)].join(" "),
    isDangerous: effects.some(({ stops }) => stops),
  }
}

const isActive = ({ state }: ServiceRow): boolean => state === "running" || state === "starting"

/** What becomes of a service when its node goes into standby. */
function eviction({ name, controls, successors = [] }: ServiceRow): Effect {
  const targets = controls?.targets ?? []
  const next = successors.find(({ node, answer }) => node !== undefined && answer === "yes")?.node
  if (targets.length === 0 && controls?.canSwitchOver !== true) {
    const site = successors.find((each) => each.site !== undefined)?.site
    const unless = site === undefined ? "" : `, unless site ${site} takes over`
    return { text: `${name} stops${unless}: no other node of its site can run it.`, stops: true }
  }
  if (next === undefined && controls?.canSwitchOver === true)
    return { text: `${name} moves to another node.` }
  return next === undefined || controls?.canSwitchOver === false
    ? { text: `${name} may stop: no other node is known to be ready for it.`, stops: true }
    : { text: `${name} moves to ${next}.` }
}

export function standbyQuestion({ name: node }: NodeRow, { services }: Topology): Question {
  const effects = services.flatMap((service): readonly Effect[] => {
    const { name, owner, instances, maintenance, controls } = service
    if (instances !== undefined) {
      const running = instances.filter(({ runs }) => runs)
      if (!running.some((each) => each.node === node)) return []
      return running.length === 1
        ? [{ text: `${name} stops: it runs on no other node.`, stops: true }]
        : [{ text: `${name} stops on ${node} only.` }]
    }
    if (!isActive(service)) return []
    if (owner !== node) {
      const isLast = controls?.targets.length === 1 && controls.targets[0]?.name === node
      return isLast ? [{ text: `${name} then has no node of its site to fail over to.` }] : []
    }
    const effect = eviction(service)
    return [maintenance ? { ...effect, text: `When maintenance ends, ${effect.text}` } : effect]
  })
  return asked(`Put ${node} in standby?`, effects.length > 0 ? effects : [{ text: "No service runs on it." }])
}

export function moveQuestion(service: ServiceRow, node: string): Question {
  const { name, replicas, maintenance } = service
  const lags = replicas.length > 0 && !replicas.some((each) => each.node === node && each.inSync)
  return asked(`Move ${name} to ${node}?`, [
    ...(maintenance ? [{ text: "It moves only when maintenance ends." }] : []),
    { text: isActive(service) ? "Clients are interrupted during the switchover." : "It does not run now." },
    ...(lags ? [{ text: `${node} has no replica in sync, and cannot take over until it has.` }] : []),
  ])
}

export function stopQuestion({ name, maintenance }: ServiceRow): Question {
  const text = `It ${maintenance ? "stops when maintenance ends, and " : ""}stays stopped until an operator starts it.`
  return asked(`Stop ${name}?`, [{ text, stops: true }])
}

export function ticketQuestion(ticket: string, site: string, { sites }: Topology): Question {
  const state = sites.find(({ name }) => name === site)?.state
  const doubt = `Site ${site} is not ${state === "not-ready" ? "" : "known to be "}ready to take over`
  return asked(`Move all services of ticket ${ticket} to site ${site}?`, [
    state === "ready"
      ? { text: "They stop first, and then start there." }
      : { text: `${doubt}: unless the move is refused, they stop and may stay down.`, stops: true },
  ])
}

/** Stops and standbys that were ordered during the maintenance of these services take effect at its end. */
export function resumeQuestion(services: readonly ServiceRow[], { nodes }: Topology): Question {
  const isStandby = (node: string | undefined) => nodes.some(({ name, standby }) => standby && name === node)
  const effects = services.flatMap((service): readonly Effect[] => {
    const { name, owner, instances, controls } = service
    if (!isActive(service)) return []
    if (instances?.every(({ node, runs }) => !runs || isStandby(node)) === true)
      return [{ text: `${name} stops: it runs only on nodes in standby.`, stops: true }]
    if (controls?.isStopped === true) return [{ text: `${name} stops, as an operator ordered.`, stops: true }]
    return controls !== undefined && isStandby(owner) ? [eviction(service)] : []
  })
  const rest = "The cluster acts again on failures, and on commands that were given during maintenance."
  return asked("End maintenance?", [...effects, { text: rest }])
}
