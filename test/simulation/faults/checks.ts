/** Health checks in a random run: they fail, hang and recover beside the other faults (SPEC CK). */
import { isHeldByManualMode } from "../../../node-agent/core/service/coordinator/candidates.ts"
import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import type { World } from "../world/world.ts"
import { readTables, type Tables } from "./documents.ts"

const names = ["proxy", "uplink"] as const
const uses = [{ prefer: names }, { prefer: ["proxy"], require: ["uplink"] }, { require: ["uplink"] }, {}]

/** In simulated ms: for results to arrive and settle, and for services in order to follow each other. */
const movedWithin = 30_000

const pick = <T>(random: Random, from: readonly T[]): T | undefined =>
  from[Math.floor(draw(random) * from.length)]

/** The same cluster with checks. Its first service uses at least one. */
export function withChecks(random: Random, plain: Tables): { config: ClusterConfig; tables: Tables } {
  const check = names.map((name) => ({
    ...{ name, run: ["/usr/bin/check"], interval_ms: pick(random, [200, 1000]) },
    ...{ fall: pick(random, [1, 3]), rise: pick(random, [1, 2]) },
  }))
  const service = (plain.service as readonly Tables[]).map((each, index) =>
    each.clone === true ? each : { ...each, ...pick(random, index === 0 ? uses.slice(0, -1) : uses) },
  )
  const tables = { ...plain, check, service }
  const config = readTables(tables)
  if (config === undefined) throw new Error("expected a valid configuration")
  return { config, tables }
}

/** Changes the results of one check, on one node or on all. */
export function upsetChecks(world: World, random: Random): void {
  const all = [...world.hosts.keys()]
  const name = pick(random, names)
  const trouble = pick(random, ["fails", "hangs", undefined, undefined, undefined] as const)
  for (const id of draw(random) < 0.25 ? all : [pick(random, all)]) {
    if (trouble === undefined) world.services.checks.troubles.delete(`${id}:${name}`)
    else world.services.checks.troubles.set(`${id}:${name}`, trouble)
  }
}

/**
 * Liveness (SPEC CK4 to CK6), for a cluster that has recovered: a check fails for good on the owners and
 * perhaps on other nodes. The services then leave as their checks demand, and come to rest. Returns what is
 * wrong.
 */
export function misplacedByChecks(world: World, random: Random): string | undefined {
  endRestrictions(world)
  const { troubles } = world.services.checks
  const { services } = world.config
  const running = services.filter(({ name }) => world.active(name).length === 1)
  const owners = running.flatMap(({ name }) => world.active(name))
  const check = pick(random, names)
  for (const id of world.hosts.keys())
    if (owners.includes(id) || draw(random) < 0.3) troubles.set(`${id}:${check}`, "fails")
  world.run(movedWithin)
  awaitFencing(world)
  const places = () =>
    running.map(({ name }) => world.active(name).map((id) => world.epochOf(id, name))).join()
  const before = places()
  const wrong = running.flatMap((service) => misplacement(world, service, check ?? "") ?? [])
  world.run(movedWithin / 3)
  troubles.clear()
  return wrong[0] ?? (places() === before ? undefined : `services keep moving while ${check} is stable`)
}

/** A move may have to wait for a long watchdog (SPEC S2, S27). It gets the time that the status promises. */
function awaitFencing(world: World): void {
  const promised = [...world.hosts.values()]
    .flatMap((host) => (host.node ? statusOf(host.node, localTime(host, world.now)).services : []))
    .filter(({ reason_code }) => reason_code === "awaiting-lease-expiry")
    .map(({ safety }) => safety?.site_takeover_ms ?? safety?.takeover_ms ?? 0)
  const rest = Math.max(...promised) - movedWithin
  if (rest > 0) world.run(rest)
}

/** Standby, maintenance and counted failures outlast a recovery that needed no operator, and prevent moves. */
function endRestrictions(world: World): void {
  for (const { id } of world.hosts.values()) {
    world.command(id, { kind: "node-online", node: id })
    world.command(id, { kind: "maintenance-off", service: undefined })
    for (const { name: service } of world.config.services) {
      world.command(id, { kind: "maintenance-off", service })
      world.command(id, { kind: "service-cleanup", service })
    }
  }
  world.run(5_000)
}

function misplacement(world: World, service: ServiceConfig, check: string): string | undefined {
  const { name, require = [], prefer = [] } = service
  const fails = (id: number) => world.services.checks.troubles.has(`${id}:${check}`)
  const [owner] = world.active(name)
  const isFree = [service.replicas, service.onlyWith, service.after].every((key) => key === undefined)
  if (owner === undefined)
    return isFree && !require.includes(check)
      ? `${name} stopped, although it does not require ${check}`
      : undefined
  if (!fails(owner)) return undefined
  if (require.includes(check)) return `${name} runs on ${owner}, which fails ${check}`
  // A live change may have taken nodes away from the service.
  const { nodes } = world.core(owner).config.services.find((each) => each.name === name) ?? service
  const better = world.core(owner).view?.members.find((id) => nodes.includes(id) && !fails(id))
  return isFree &&
    !isHeldByManualMode(world.core(owner), name) &&
    prefer.includes(check) &&
    better !== undefined
    ? `${name} stays on ${owner}, although ${better} passes ${check}`
    : undefined
}
