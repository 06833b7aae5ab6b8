/** One trial of the forecast: a cluster gets a random past, its forecast is read, and one of its failures is caused. */

import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { type NodeId, nodeId, siteId, ticketName } from "../../../protocol/units.ts"
import type { FailureForecast, ServiceForecast } from "../../../protocol/verdict.ts"
import { calmRing } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, ipService, type LayoutName, layoutNames, selfLease } from "../../support/layouts.ts"
import { replicated } from "../replicas/chaos.ts"
import { World } from "../world/world.ts"

const timings = { ...calmRing, mandate_ttl_ms: 4_000, wan_silent_ms: 3_000, voice_ttl_ms: 10_000 }
/** Longer than any lease, so that a service that runs only on what is left of one is noticed. */
const aftermath = 11_000
/** The forecast leaves out the service's own stop and start, and the promotion of a replica. */
const startTime = 100

/** Until then a repair may complete after the forecast, and save a service that it gave up. */
const settledAfter = 6_000

interface Trial {
  readonly story: string
  readonly failure: FailureForecast
  /** How the cluster differed from the forecast. */
  readonly errors: readonly string[]
}

type Pick = <T>(from: readonly T[]) => T

const nodesAt = ({ config }: World, site: string | undefined) =>
  config.nodes.flatMap((each) => (each.site === site ? [each.id] : []))
const live = ({ hosts }: World) => [...hosts.values()].flatMap(({ id, node }) => (node ? [id] : []))

/** The simulator has no control process that tests the path to the witness (SPEC W17). */
export function probeUplinks(world: World): void {
  for (const id of live(world)) {
    const isCut = !world.witnessUp || world.cuts.has(`${id}>@witness`)
    world.event(id, { kind: "uplink-checked", problem: isCut ? "timeout" : undefined })
  }
}

export const virtualIp = "10.0.0.100"
/** An address of the node that is not in the configuration. */
export const lanAddress = (id: number): string => `192.168.7.${id}`

/** Gives each node its gateway to the witness, and reports it as the control process would (SPEC W25). */
export function routeThrough(world: World, gatewayOf: (id: NodeId) => "router" | "service" | NodeId): void {
  const gateways = new Map(live(world).map((id) => [id, gatewayOf(id)]))
  world.uplink.isRouted = ({ id }) => {
    const via = gateways.get(id) ?? "router"
    return (
      via === "router" || (via === "service" ? world.active("ledger").length > 0 : live(world).includes(via))
    )
  }
  for (const [id, via] of gateways) {
    const gateway = via === "service" ? virtualIp : lanAddress(via === "router" ? 254 : via)
    world.event(id, {
      kind: "paths-checked",
      report: { paths: [{ to: "witness", gateway }], addresses: [lanAddress(id)] },
    })
  }
  world.run(2_000)
}

function cutSite(world: World, site: string | undefined): void {
  for (const { name } of world.config.sites) if (name !== site) world.cut(name, site ?? "")
}

/** Faults that last are given the time to be noticed, because no forecast knows a fault before that. */
function pastsOf(world: World, pick: Pick): Readonly<Record<string, () => void>> {
  const id = pick(live(world))
  const site = pick(world.config.sites).name
  const restart = (ids: readonly number[], between?: () => void) => {
    world.powerOff(...ids)
    between?.()
    world.run(pick([200, 3_000, 8_000]))
    world.start(...ids)
  }
  const briefly = (cut: () => void) => {
    const before = [...world.cuts]
    cut()
    world.run(pick([1_800, 2_500, 6_000]))
    world.heal()
    for (const each of before) world.cuts.add(each)
  }
  const ticket = ticketName(world.config.tickets[0]?.name ?? "")
  return {
    nothing: () => undefined,
    [`n${id} returned`]: () => restart([id]),
    [`n${id} lost its state`]: () => restart([id], () => world.loseDisk(id)),
    [`${site} returned`]: () => restart(nodesAt(world, site)),
    [`${site} was cut off`]: () => briefly(() => cutSite(world, site)),
    [`n${id} was cut off`]: () => briefly(() => cause(world, { kind: "node-link", name: `n${id}` })),
    [`the ticket moved to ${site}`]: () => {
      world.command(id, { kind: "ticket-move", ticket, to: siteId(site) })
      world.run(2_000)
    },
    [`n${id} is in standby`]: () => {
      world.command(id, { kind: "node-standby", node: id })
      world.run(3_000)
    },
    [`n${id} is down`]: () => {
      world.powerOff(id)
      world.run(6_000)
    },
    [`n${id} has no uplink`]: () => {
      world.cut(id, "@witness")
      probeUplinks(world)
      world.run(6_000)
    },
  }
}

export function cause(
  world: World,
  { kind, name }: { readonly kind: string; readonly name?: string | undefined },
): void {
  const { id = nodeId(0), site } = world.config.nodes.find((each) => each.name === name) ?? {}
  if (kind === "node") world.powerOff(id)
  if (kind === "site") world.powerOff(...nodesAt(world, name))
  if (kind === "witness") world.witnessUp = false
  if (kind === "site-link") cutSite(world, name)
  if (kind === "node-link") for (const other of nodesAt(world, site)) if (other !== id) world.cut(id, other)
}

export function started(layout: LayoutName, kind: string, seed: number): World {
  const leased = { ...selfLease, self_lease_margin_ms: kind === "slow" ? 2_000 : 20 }
  const services = [service("ledger", kind === "address" ? ipService : leased)]
  const plain = configOf(layout, { timings, service: services })
  const base = kind === "replicas" ? replicated(plain) : plain
  const inSync = kind === "replicas" && base.sites.length > 1 ? ({ otherSites: "in-sync" } as const) : {}
  const world = new World(
    { ...base, services: base.services.map((each) => ({ ...each, ...inSync })) },
    { seed, ...(kind === "address" && { healthEvery: 1_000 }) },
  )
  world.start()
  world.runUntil(() => world.active("ledger").length > 0, 30_000)
  return world
}

/** Undefined if no node has a forecast at the drawn instant. */
function trial(seed: number): Trial | undefined {
  const random = createRandom(seed)
  const pick: Pick = <T>(from: readonly T[]) => from[Math.floor(draw(random) * from.length)] as T
  const layout = pick<LayoutName>([
    ...layoutNames.filter((name) => name !== "2x3"),
    "1x2",
    "2x1",
    "2x1",
    "2x2",
  ])
  const kind = pick(["plain", "plain", "slow", "replicas"])
  const world = started(layout, kind, seed)
  const story = [`seed ${seed}`, layout, kind]
  world.run(pick([1_000, 13_000]))
  let wait = 0
  for (let left = pick([1, 1, 2]); left > 0 && live(world).length > 0; left -= 1) {
    const [name, happen] = pick(Object.entries(pastsOf(world, pick)))
    probeUplinks(world)
    happen()
    wait = Math.round(pick([1_500, 4_000, 16_000]) * draw(random))
    world.run(wait)
    story.push(`${name} ${wait} ms ago`)
  }
  if (pick([true, true, false])) probeUplinks(world)
  const forecasts = live(world).flatMap((id) => {
    const {
      forecast = [],
      rights,
      membership,
    } = statusOf(world.core(id), localTime(world.host(id), world.now))
    return rights.voice.held && membership === "operational" && forecast.length > 0 ? [{ id, forecast }] : []
  })
  if (forecasts.length === 0 || world.active("ledger").length === 0) return undefined
  const { id, forecast } = pick(forecasts)
  const wanted = pick([...new Set(forecast.map((each) => each.kind))])
  const failure = pick(forecast.filter((each) => each.kind === wanted))
  cause(world, failure)
  const { errors } = compared(world, failure, wait > settledAfter)
  story.push(`n${id} said ${JSON.stringify(failure)}`)
  return { story: story.join(", "), failure, errors: [...errors, ...world.violations] }
}

export function compared(world: World, { services, within_ms = 0 }: FailureForecast, isSettled: boolean) {
  const from = world.now
  const downUntil = new Map<string, number>()
  const note = (): boolean => {
    for (const { service: name } of services)
      if (world.active(name).length === 0) downUntil.set(name, world.now - from)
    return false
  }
  world.runUntil(note, Math.max(within_ms + 3_000, aftermath + timings.mandate_ttl_ms))
  const errorsOf = ({
    service: name,
    outcome,
    within_ms: within = 0,
    nodes = [],
    sites = [],
  }: ServiceForecast) => {
    const owner = world.config.nodes.find(({ id }) => world.active(name).includes(id))
    const down = downUntil.get(name) ?? 0
    if (outcome === "unknown") return []
    if (outcome === "not-survived")
      return owner === undefined || !isSettled ? [] : [`${name} runs on ${owner.name}`]
    if (owner === undefined) return [`${name} runs nowhere`]
    return [
      ...(down > (within && within + startTime) ? [`${name} was down until ${Math.round(down)} ms`] : []),
      ...(nodes.includes(owner.name) || sites.includes(owner.site) ? [] : [`${name} runs on ${owner.name}`]),
    ]
  }
  return { errors: services.flatMap(errorsOf), took: Math.max(0, ...downUntil.values()) }
}

/** Runs the trials of these seeds. `covered` has each kind of failure with each outcome that occurred. */
export function trials(from: number, count: number) {
  const all = Array.from({ length: count }, (_, index) => trial(from + index) ?? []).flat()
  return {
    wrong: all.flatMap(({ errors, story }) =>
      errors.length === 0 ? [] : [`${errors.join("; ")}: ${story}`],
    ),
    covered: [...new Set(all.map(({ failure }) => `${failure.kind} ${failure.outcome}`))],
  }
}
