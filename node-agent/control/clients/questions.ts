/**
 * The questions about a service's ports, and those with which a rehearsal makes this node a client. It sends
 * packets only to addresses that its own configuration has for the service (SPEC LN13.8).
 */

import { lookup } from "node:dns/promises"
import { isIPv6 } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { type Knock, knock } from "../../host/kernel/knock.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { realtimePid } from "../../host/programs/processes.ts"
import { type Ruleset, readOwnRuleset } from "../firewall/ruleset.ts"
import { allEntrances, entrancesOn } from "./addresses.ts"
import { type Admission, admissionAt } from "./admission.ts"
import { converse } from "./answers/conversation.ts"
import { protocolSchema } from "./answers/protocols.ts"
import { connectionsWith, ownAddresses } from "./connections.ts"
import { queryServer } from "./dns-query.ts"
import { closedText, type Door, doorsOf, firewallAt, type Place, servingSockets } from "./doors.ts"
import { GapWatch } from "./gap-watch.ts"
import { defaultGateways, type Gateway } from "./gateways.ts"
import { secondaryFindings } from "./name-servers.ts"
import type { PortWatch } from "./port-watch.ts"
import { readRoutes, type TableRoute } from "./route-table.ts"
import { type Routing, routingAt } from "./routing.ts"
import { configurationOf } from "./servers/configuration.ts"
import { type Configuration, hostName } from "./servers/server.ts"
import { isSamePort, networkId, type Socket, socketsIn } from "./sockets.ts"

/** As many as fit into a question. */
export const targetsMax = 12

const service = v.string()
const port = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(65_535))
const target = v.tuple([v.string(), port])
const targets = v.pipe(v.array(target), v.maxLength(targetsMax))
/** An address and a TCP port. Port 0 stands for a ping. */
export type Target = v.InferOutput<typeof target>

export const clientQuestion = v.variant("kind", [
  // What this node knows about the ports of its services.
  v.object({ kind: v.literal("service-ports") }),
  // Pairs of a service and its `PortFindings`.
  v.object({ kind: v.literal("port-findings") }),
  // An `Inspection`.
  v.object({ kind: v.literal("client-inspect"), service }),
  // A `Knock` for each target.
  v.object({ kind: v.literal("client-knock"), service, targets }),
  // Sends DNS queries over UDP, and returns the `QueryOutcome`.
  v.object({ kind: v.literal("client-query"), service, address: v.string() }),
  // Makes one connection, and returns the `Answer`.
  v.object({
    kind: v.literal("client-call"),
    service,
    address: v.string(),
    port,
    name: v.optional(v.pipe(v.string(), v.regex(hostName))),
    ...protocolSchema.entries,
  }),
  // The `Configuration` of the service's web servers and proxies.
  v.object({ kind: v.literal("client-servers"), service }),
  // Each `Connection` between this machine and these hosts. It sends nothing to them.
  v.object({ kind: v.literal("client-connections"), service, hosts: v.array(v.string()) }),
  // Begins to measure a gap, during which none of the targets answers.
  v.object({ kind: v.literal("client-watch"), service, targets }),
  // Ends that, and returns `gap_ms`.
  v.object({ kind: v.literal("client-gap"), service }),
  // A `CopyFinding` for each secondary name server that lags or is silent.
  v.object({ kind: v.literal("client-name-servers"), service }),
  // The addresses that this machine's resolver has for a name of the service.
  v.object({ kind: v.literal("client-resolve"), service, record: v.string() }),
])
export type ClientQuestion = v.InferOutput<typeof clientQuestion>

/** A service as seen from inside a node. */
export interface Inspection extends Pick<Ruleset, "limited" | "redirects"> {
  readonly network: string
  /** The machine's own, without virtual IPs. */
  readonly addresses: readonly string[]
  readonly sockets: readonly Socket[]
  /** All listeners but those of the agent and of other services. */
  readonly others: readonly Socket[]
  /** Those of their doors that the firewall narrows. Undefined if it cannot be read. */
  readonly doors: readonly JudgedDoor[] | undefined
  /** Undefined if the firewall cannot be read. */
  readonly admission?: Admission | undefined
  readonly routing: readonly Routing[]
  readonly routes: readonly TableRoute[] | undefined
  readonly gateways: readonly Gateway[]
}

interface JudgedDoor extends Door {
  /** Says what drops the packets of every host that is not a node. */
  readonly closed?: string | undefined
  /** Only certain networks are admitted. */
  readonly isRestricted?: boolean | undefined
}

/** In ms. HAProxy tries a backend that refuses for 3 s before it closes the connection. */
const timeouts = { knock: 800, recursion: 2_000, call: 4_000, lookup: 5_000 }

export function clientAnswers(
  config: () => ClusterConfig,
  ports: PortWatch,
): (question: ClientQuestion) => Promise<object> {
  const watches = new Map<string, GapWatch>()
  const answer = async (question: ClientQuestion): Promise<object> => {
    if (question.kind === "service-ports") return ports.answer
    if (question.kind === "port-findings") return [...(await ports.check())]
    const { service: name } = question
    if (question.kind === "client-inspect") return inspect(name, ports)
    if (question.kind === "client-name-servers") return secondaryFindings(placeOf(name, ports).service)
    if (question.kind === "client-resolve") return resolve(config(), name, question.record)
    if (question.kind === "client-knock") return Promise.all(await knockAt(config(), name, question.targets))
    if (question.kind === "client-servers") return serversOf(placeOf(name, ports), ports)
    if (question.kind === "client-connections")
      return connectionsWith(placeOf(name, ports), question.hosts, await ports.table())
    if (question.kind === "client-call") {
      requireAddresses(config(), name, [question.address])
      return converse(question, timeouts.call)
    }
    if (question.kind === "client-query") {
      requireAddresses(config(), name, [question.address])
      return queryServer(question.address, { local: timeouts.knock, recursive: timeouts.recursion })
    }
    const earlier = watches.get(name)
    watches.delete(name)
    if (question.kind === "client-gap") return { gap_ms: await earlier?.end() }
    earlier?.cancel()
    const watch = new GapWatch(async () => {
      const knocks = await knockAt(config(), name, question.targets)
      return Promise.any(knocks.map(async (each) => (await each).outcome === "answered" || Promise.reject()))
    })
    watches.set(name, watch)
    if (await watch.attempt()) return {}
    watch.cancel()
    return { error: `${name} does not answer` }
  }
  return (question) => answer(question).catch((cause) => ({ error: reasonOf(cause) }))
}

function requireAddresses(config: ClusterConfig, name: string, wanted: readonly string[]): void {
  const allowed = allEntrances(config, name).flatMap(({ addresses }) => addresses)
  for (const address of wanted)
    if (!allowed.includes(address)) throw new Error(`${address} is not an address of service ${name}`)
}

async function knockAt(
  config: ClusterConfig,
  name: string,
  wanted: readonly Target[],
): Promise<readonly Promise<Knock>[]> {
  requireAddresses(
    config,
    name,
    wanted.map(([address]) => address),
  )
  const native = await loadNative()
  if (native.kind === "error") throw new Error(native.error)
  return wanted.map(([address, port]) => knock(native.value, address, port, timeouts.knock))
}

async function resolve(config: ClusterConfig, name: string, record: string): Promise<readonly string[]> {
  if (!allEntrances(config, name).some(({ names }) => names.some((each) => each.record === record)))
    throw new Error(`${record} is not a name of service ${name}`)
  const found = await Promise.race([
    lookup(record, { all: true }).catch(() => []),
    sleep(timeouts.lookup, [], { ref: false }),
  ])
  return found.map(({ address }) => address)
}

function placeOf(name: string, ports: PortWatch): Place {
  const place = ports.places.find((each) => each.service.name === name)
  if (place === undefined) throw new Error(`this node has no service ${name}`)
  return place
}

/** The clients of a bare virtual IP use whatever listens on the machine. */
async function serversOf(place: Place, ports: PortWatch): Promise<Configuration> {
  const table = await ports.table()
  const sockets = await servingSockets(place, table)
  const isBare = sockets.length === 0 && entrancesOn(place.service, place.node).isVirtual
  return configurationOf(
    table.all.filter((each) => isBare || sockets.some((socket) => isSamePort(socket, each))),
  )
}

async function inspect(name: string, ports: PortWatch): Promise<Inspection> {
  const place = placeOf(name, ports)
  const [table, ruleset, gateways] = await Promise.all([
    ports.table(),
    readOwnRuleset(),
    defaultGateways(place),
  ])
  const sockets = await servingSockets(place, table)
  const foreign = await table.foreignTo(
    viewOf(place.config, place.node.id).services.filter((each) => each.name !== name),
  )
  const agent = [process.pid, realtimePid()]
  const others = socketsIn(foreign.filter(({ lineage }) => !agent.includes(lineage[0]?.pid ?? 0)))
  const blockOf = ruleset && firewallAt(place, ruleset)
  const doors =
    blockOf &&
    doorsOf(place, [...sockets, ...others]).flatMap((door) => {
      const block = blockOf(door)
      // These addresses are reserved for documentation, so no rule admits them by name.
      const isRestricted = blockOf(door, isIPv6(door.address) ? "3fff::1" : "198.51.100.1") !== undefined
      return isRestricted ? [{ ...door, closed: block && closedText(door, block), isRestricted }] : []
    })
  return {
    network: networkId(),
    addresses: ownAddresses(place),
    sockets,
    others,
    doors,
    admission: ruleset && (await admissionAt(place, ruleset, doorsOf(place, [...sockets, ...others]))),
    routing: await routingAt(place, ruleset?.translations ?? [], "virtual-ip"),
    routes: await readRoutes(),
    gateways,
    limited: ruleset?.limited ?? [],
    redirects: ruleset?.redirects ?? true,
  }
}
