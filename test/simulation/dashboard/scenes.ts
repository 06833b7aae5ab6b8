import { updateHealth } from "../../../node-agent/core/step/step.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { calmRing, calmVotes } from "../../support/calm.ts"
import {
  accepted,
  oneSite,
  type Plain,
  parse,
  service,
  sitesOf,
  witness,
} from "../../support/config-builder.ts"
import { ipService, selfLease } from "../../support/layouts.ts"
import { answerWith, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const address = (last: number) => ({ kind: "ip", name: `ip${last}`, address: `10.9.0.${last}/24` })
const web = service("web", { resource: [address(50)] })
const api = (more: Plain = {}) => service("api", { ...selfLease, ...more })
const db = (more: Plain = {}) =>
  service("db", {
    ...{ ...selfLease, replicas: true, ...more },
    resource: [{ kind: "postgresql", name: "data", data: "/srv/db" }, address(62)],
  })
const many = Array.from({ length: 32 }, (_, index) =>
  service(`app-${index + 1}`, { resource: [address(index + 100)] }),
)

const pair = { ...oneSite(2), witness, service: [web] }
const trio = { ...oneSite(3), service: [web, api()] }
const twoSites = { ...sitesOf({ north: 2, south: 2 }), witness, service: [web, db()] }
const twoTickets = {
  ...twoSites,
  ticket: [
    { name: "shop", sites: ["north", "south"] },
    { name: "office", sites: ["south", "north"] },
  ],
  service: [{ ...web, ticket: "shop" }, api({ ticket: "office" })],
}
const nginx = { kind: "systemd", name: "unit", unit: "nginx.service" }
const webServer = service("web", { proof: "gate", resource: [...ipService.resource, nginx] })
const nginxPair = { ...pair, service: [webServer] }
const nginxSites = { ...twoSites, service: [webServer] }
const apiPair = { ...pair, service: [api()] }
const apiTrio = { ...trio, service: [api()] }
const apiSites = { ...twoSites, service: [api()] }
const database = { ...pair, service: [db()] }
const singles = sitesOf({ north: 1, south: 1 })

interface Scene {
  readonly file: Plain
  /** Done once everything runs. */
  readonly done?: (world: World) => void
  /** Time in ms from then until the status is read. The default lets the cluster settle. */
  readonly wait?: number
  /** The node that is asked, and the age of its status. */
  readonly at?: number
  readonly age?: number
}

const withoutWitness = (world: World): void => {
  world.witness.up = false
  for (const id of world.hosts.keys()) world.event(id, { kind: "uplink-checked", problem: "timeout" })
}
const standby =
  (...ids: readonly number[]) =>
  (world: World) => {
    for (const id of ids) world.command(id, { kind: "node-standby", node: nodeId(id) })
  }
const cutWan = (world: World) => world.cut("north", "south")
const stopApi = (world: World) => world.command(1, { kind: "service-stop", service: serviceName("api") })
const loseNorthAndWitness = (world: World): void => {
  world.witness.up = false
  world.powerOff(1, 2)
}
const failingCheck = (key: "prefer" | "require"): Scene => ({
  file: {
    ...pair,
    check: [{ name: "proxy", run: ["/usr/bin/check"] }],
    service: [api({ [key]: ["proxy"] })],
  },
  done: (world) => world.services.checks.troubles.set("2:proxy", "fails"),
  wait: 30_000,
})

const scenes = {
  pair: { file: pair },
  "pair without its spare": { file: pair, done: (world) => world.powerOff(2) },
  "pair without the witness": { file: pair, done: withoutWitness },
  "forced pair": {
    file: pair,
    done(world) {
      withoutWitness(world)
      world.powerOff(2)
      world.run(20_000)
      world.command(1, { kind: "quorum-force", off: [nodeId(2)] })
    },
  },
  "pair with a hung agent": { file: pair, age: 9_000 },
  "pair with nginx": { file: nginxPair },
  "pair without its owner": { file: nginxPair, done: (world) => world.powerOff(1), at: 2 },
  "successor in standby": { file: nginxPair, done: standby(2) },
  "successor fails a preferred check": failingCheck("prefer"),
  "successor fails a required check": failingCheck("require"),
  "successor unsure of the witness": {
    file: apiPair,
    done: (world) => updateHealth(world.core(2), { uplink: "unknown" }),
    wait: 0,
    at: 2,
  },
  database: { file: database },
  "database without its replica": { file: database, done: (world) => world.powerOff(2) },
  blocked: {
    file: {
      ...pair,
      service: [web, api({ proof: "operator", self_lease_margin_ms: undefined, nodes: ["n1", "n2"] })],
    },
    done: (world) => world.powerOff(1),
    at: 2,
  },
  "single node": { file: { ...oneSite(1), service: [web] } },
  "no services": { file: { ...oneSite(2), witness } },
  "three nodes": { file: trio },
  "no quorum": { file: trio, done: (world) => world.powerOff(2, 3) },
  down: { file: trio, done: standby(1, 2, 3) },
  maintenance: {
    file: trio,
    done: (world) => world.command(1, { kind: "maintenance-on", service: undefined }),
  },
  stopped: {
    file: trio,
    done: stopApi,
  },
  "all stopped": { file: apiTrio, done: stopApi },
  "down in maintenance": {
    file: apiTrio,
    done: (world) => {
      world.command(1, { kind: "maintenance-on", service: undefined })
      world.run(1_000)
      world.powerOff(1)
    },
    at: 2,
  },
  clones: { file: { ...trio, service: [service("proxy", { clone: true }), web] } },
  "32 services": { file: { ...pair, service: many } },
  "30 nodes": {
    file: { ...oneSite(30), witness, service: [web, api()] },
    done: (world) => world.powerOff(7),
  },
  "two sites": { file: twoSites },
  "standby site": { file: twoSites, at: 3 },
  "standby site that is not ready": { file: twoSites, done: standby(3, 4), at: 3 },
  "standby site without the witness and north": {
    file: twoSites,
    done: (world) => [withoutWitness(world), world.powerOff(1, 2)],
    at: 3,
  },
  "WAN cut": { file: twoSites, done: cutWan },
  "WAN cut, seen from the standby site": {
    file: twoSites,
    done: cutWan,
    at: 3,
  },
  "WAN cut, seen from a node that does not post": { file: apiSites, done: cutWan, wait: 18_000, at: 4 },
  "WAN cut between single nodes": { file: { ...nginxSites, ...singles }, done: cutWan, at: 2 },
  "ready standby site": { file: nginxSites, at: 4 },
  "standby site of one node in standby": { file: { ...apiSites, ...singles }, done: standby(2), at: 2 },
  "stopped at the other site": { file: apiSites, done: stopApi, at: 4 },
  "down at the other site": { file: apiSites, done: standby(1, 2), at: 4 },
  "north and the witness lost, seen from n3": { file: apiSites, done: loseNorthAndWitness, at: 3 },
  "north and the witness lost, seen from n4": { file: apiSites, done: loseNorthAndWitness, at: 4 },
  "two tickets": { file: twoTickets },
  "three sites": {
    file: { ...twoSites, service: [web], ...sitesOf({ north: 5, south: 1, east: 1 }) },
    done: (world) => world.powerOff(5),
  },
  "five sites": {
    file: { ...sitesOf({ north: 1, south: 1, east: 1, west: 1, cloud: 1 }), witness, service: [web] },
    done: (world) => world.powerOff(4),
  },
} satisfies Readonly<Record<string, Scene>>

export type SceneName = keyof typeof scenes

export const sceneNames = Object.keys(scenes) as readonly SceneName[]

export interface Seen {
  readonly answer: StatusAnswer
  readonly config: ClusterConfig
}

const results = new Map<SceneName, Seen>()

/** Plays each scene only once. */
export function seen(name: SceneName): Seen {
  const result = results.get(name) ?? played(name)
  results.set(name, result)
  return result
}

export function played(
  name: SceneName,
  prepare?: (world: World) => void,
  /** Done after what the scene does. */
  more?: (world: World) => void,
): Seen {
  const { file, done, wait, at = 1, age = 0 }: Scene = scenes[name]
  const config = accepted(
    parse(JSON.parse(JSON.stringify({ ...file, timings: { ...calmRing, ...calmVotes } }))),
  )
  const world = new World(config, { seed: 3 })
  prepare?.(world)
  world.start()
  if (!world.runUntil(() => config.services.every((each) => world.active(each.name).length > 0), 60_000))
    throw new Error(`the services of "${name}" did not start`)
  if (config.witness !== undefined)
    for (const id of world.hosts.keys()) world.event(id, { kind: "uplink-checked", problem: undefined })
  world.run(config.sites.length > 1 ? 20_000 : 5_000)
  for (const act of [done, more]) {
    if (act === undefined) continue
    act(world)
    world.run(wait ?? (config.sites.length > 1 ? 30_000 : 8_000))
  }
  return { answer: answerWith(statusAt(world, at), age), config }
}
