import { expect, it } from "vitest"
import { warningsOf } from "../../../node-agent/cli/config/warnings.ts"
import { gatedServices } from "../../../node-agent/realtime/gated-services.ts"
import { nodeId } from "../../../protocol/units.ts"
import {
  accepted,
  errorsOf,
  type Plain,
  parse,
  resource,
  service,
  twoSites,
} from "../../support/config-builder.ts"

const port = (number: number, more: Plain = {}) => ({ kind: "port", name: "port", port: number, ...more })
const gated = (name: string, each: Plain, more: Plain = {}) => service(name, { resource: [each], ...more })
const read = (...services: readonly Plain[]) => parse({ ...twoSites(), service: services })
const udp = { protocol: "udp" }
const database = (name: string) =>
  gated(name, { kind: "postgresql", name: "data", data: `/srv/${name}` }, { replicas: true })

it.each([
  ["service[0].resource[0].port on node n1", [gated("a", port(443)), gated("b", port(443))]],
  ["service[1].resource[0].port on node n1", [gated("a", port(5432)), database("b")]],
  ["service[0].resource[0].port on node n1", [gated("a", port(443), { health_port: 443 })]],
  [
    "service[0].health_port on node n1",
    [service("a", { health_port: 80 }), service("b", { health_port: 80 })],
  ],
  ["a ring link", [gated("a", port(5405, udp))]],
  ["the link to other sites", [gated("a", port(5407, udp))]],
  ["`quorumbeat invite`", [gated("a", port(5408))]],
  ["`quorumbeat discover`", [gated("a", port(5409, udp))]],
  ["the agent's metrics", [service("a", { health_port: 9405 })]],
])("[C24] refuses a port that is used by %s", (user, services) => {
  expect(errorsOf(read(...services)).map(({ message }) => message)).toEqual([
    expect.stringContaining(`already used by ${user}`),
  ])
})

it("[C24] a port may be used again with the other protocol, on other nodes, and by a second database", () => {
  accepted(read(gated("a", port(53)), gated("b", port(53, udp)), gated("c", port(5405))))
  accepted(read(gated("a", port(53), { nodes: ["n1"] }), gated("b", port(53), { nodes: ["n2"] })))
  accepted(read(database("a"), database("b")))
})

it("[G11] a port makes the gate the default proof, and is gated where it applies", () => {
  const ports = [port(443, { sites: ["north"] }), port(8443, { name: "other", sites: ["south"] })]
  const config = accepted(read(service("web", { resource: ports })))
  expect(config.services[0]?.proof).toEqual({ kind: "gate" })
  expect([...gatedServices(config, nodeId(3)).servicePorts]).toEqual([
    ["web", [{ protocol: "tcp", port: 8443 }]],
  ])
})

const pgsql = { kind: "ocf", name: "data", agent: "ocf:heartbeat:pgsql" }

it.each([
  [/locks you out/, gated("a", port(22))],
  [/UDP port 40000 is an ephemeral port/, gated("a", port(40_000, udp))],
  [/may still write the data/, service("a", { proof: "gate", resource: [port(5432), pgsql] })],
  [/health_port is not fencing/, service("a", { health_port: 8008 })],
])("`config check` warns: %s", (warning, each) => {
  expect(warningsOf(accepted(read(each)))).toEqual([expect.stringMatching(warning)])
})

it("`config check` does not warn of a health port with a gate or a self-lease", () => {
  const withGate = service("a", { health_port: 8008, resource: [port(443), resource("server")] })
  const selfLease = service("b", { health_port: 8009, proof: "self-lease", self_lease_margin_ms: 50 })
  expect(warningsOf(accepted(read(withGate, selfLease)))).toEqual([])
})
