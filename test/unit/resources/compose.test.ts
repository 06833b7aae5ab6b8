// What the agent reads in a Compose file, and what `service add --compose` makes of the nodes' answers.

import { expect, it } from "vitest"
import { type AskStack, planStack, withStack } from "../../../node-agent/cli/operator/adding/compose.ts"
import type { StackRequest } from "../../../node-agent/resources/compose/questions.ts"
import { bypassesOf, refusalsOf } from "../../../node-agent/resources/compose/refusals.ts"
import { stackOf, stopOrder } from "../../../node-agent/resources/compose/stack.ts"
import type { StackSurvey } from "../../../node-agent/resources/compose/survey.ts"
import { ok } from "../../../protocol/result.ts"

const stackWith = (web: object, more: object = {}) =>
  stackOf({ services: { web: { image: "web", ...web } }, ...more }, "/srv/My.Wiki")

it("reads the short and the long syntax alike", () => {
  const volumes = { db: null, unused: null, old: { external: true } }
  const short = stackWith(
    {
      volumes: ["./data:/data/:z", "db:/db", "old:/old:ro,z"],
      ports: ["80:8080", "[::1]:53-54:53-54/udp", 9],
    },
    { volumes },
  )
  const long = stackWith(
    {
      volumes: [
        { type: "bind", source: "/srv/My.Wiki/data", target: "/data" },
        { type: "volume", source: "db", target: "/db" },
        { type: "volume", source: "old", target: "/old", read_only: true },
      ],
      ports: [
        { host_ip: "0.0.0.0", published: "80", target: 8080 },
        { host_ip: "::1", published: "53-54", protocol: "udp" },
        { target: 9 },
      ],
    },
    { volumes },
  )
  expect(short.services[0]?.mounts).toEqual(long.services[0]?.mounts)
  expect(short.services[0]?.ports).toEqual(long.services[0]?.ports)
  expect(short.services[0]?.ports.map(({ port }) => port)).toEqual([80, 53, 54, undefined])
  expect(short.volumes.map(({ name }) => name)).toEqual(["mywiki_db", "old"])
})

it("[CT3] dependents stop first, each within its grace period", () => {
  const services = {
    db: { stop_grace_period: "1m30s" },
    app: { depends_on: { db: {} } },
    web: { depends_on: ["app"] },
  }
  const order = stopOrder(stackOf({ services }, "/srv").services)
  expect(order.map((turn) => turn.map(({ name, grace }) => `${name} ${grace}`))).toEqual([
    ["web 10000"],
    ["app 10000"],
    ["db 90000"],
  ])
})

it.each([
  [{ volumes: ["/cache"] }, {}, "anonymous volume at /cache"],
  [{ tmpfs: [] }, {}, "anonymous volume at /db, which its image declares"],
  [{ volumes: ["v:/v"] }, { volumes: { v: { driver_opts: { type: "nfs" } } } }, "driver or driver options"],
  [{ image: undefined, build: "." }, {}, "has no image name"],
  [{ volumes_from: ["db"] }, {}, "volumes_from"],
  [{ cgroup_parent: "own" }, {}, "cgroup_parent"],
])("[CT6] refuses %j", (web, more, reason) => {
  const images = new Map([["web", { id: "1", content: "1", digests: [], volumes: ["/db/"] }]])
  expect(refusalsOf(stackWith({ tmpfs: "/db:size=1m" }), images)).toEqual([])
  expect(refusalsOf(stackWith({ tmpfs: "/db", ...web }, more), images)).toEqual([
    expect.stringContaining(reason),
  ])
})

it.each([
  [{ network_mode: "host" }, {}],
  [{ network_mode: "container:other" }, {}],
  [{ privileged: true }, {}],
  [{}, { networks: { lan: { driver: "macvlan" } } }],
  [{}, { networks: { outer: { external: true } } }],
])("[CT7] the gate cannot fence %j %j", (web, more) => {
  const drivers = new Map([["outer", "ipvlan"]])
  expect(bypassesOf(stackWith({ network_mode: "service:db" }, { networks: { own: null } }), drivers)).toEqual(
    [],
  )
  expect(bypassesOf(stackWith(web, more), drivers)).toHaveLength(1)
})

const digest = `sha256:${"a".repeat(64)}`
const image = { id: "1", content: "1", digests: [digest], volumes: [] }
const survey: StackSurvey = {
  project: "wiki",
  isRunning: false,
  directories: ["/srv/wiki/data"],
  contents: { "/srv/wiki/.env": "1" },
  digest: "0123456789abcdef",
  images: { web: image },
  grace: 10_000,
  writableFiles: [],
  uncompared: [],
  shared: [],
  definitions: [],
  refusals: [],
  bypasses: [],
  dangers: [],
  warnings: [],
  missingImages: [],
  missingVolumes: [],
  ports: [],
}

/** a2 has `difference` until it has pulled something. */
function plan(difference: Partial<StackSurvey>, pulls: StackRequest[] = []) {
  const ask = async (node: string, request: StackRequest) => {
    if (request.verb === "engines") return ok({ engines: [{ engine: "docker", projects: [] }] })
    if (request.verb === "pull") pulls.push(request)
    return ok({ ...survey, ...(node === "a2" && pulls.length === 0 && difference) })
  }
  const wanted = { name: "wiki", file: "/srv/wiki/compose.yaml", nodes: ["a1", "a2"], isForced: false }
  return planStack({ ...wanted, engine: undefined, existing: undefined }, ask as AskStack)
}

it.each([
  [{ images: { web: { ...image, content: "2" } } }, "web is a different image on a1 and a2"],
  [{ contents: { "/srv/wiki/.env": "2" } }, "/srv/wiki/.env differs between the nodes"],
  [{ contents: {} }, "/srv/wiki/.env is missing on a2"],
  [{ directories: ["/mnt/data"] }, "the volumes must have the same paths"],
  [{ digest: "0000000000000000" }, "the nodes resolve /srv/wiki/compose.yaml differently"],
  [{ dangers: ["web has the engine's socket"] }, "on a2: web has the engine's socket"],
])("[CT8] service add refuses a node with %j", async (difference, reason) => {
  await expect(plan(difference)).rejects.toThrow(reason)
})

it("[CT8] a node pulls the version of an image that the other one has", async () => {
  const pulls: StackRequest[] = []
  expect((await plan({ images: {}, missingImages: ["web"] }, pulls)).paths).toEqual(["/srv/wiki/data"])
  expect(pulls).toMatchObject([{ image: "web", digest }])
})

it("[CT7] under the gate, a port that is published on the node's own addresses gets a port resource", async () => {
  const stack = await plan({})
  const resourcesWith = (proof: string, ...published: readonly string[]) => {
    const ports = stackWith({ ports: published }).services[0]?.ports ?? []
    const resources = [{ kind: "ip", name: "address", address: "10.0.0.51/24" }]
    return withStack({ name: "wiki", keys: { proof }, resources }, { ...stack, ports }).resources.map(
      ({ name }) => name,
    )
  }
  const ports = ["80:80", "[::]:80:80", "53:53/udp", "10.0.0.51:443:443", "127.0.0.1:5432:5432"]
  expect(resourcesWith("gate", ...ports)).toEqual(["address", "tcp-80", "udp-53", "containers"])
  expect(resourcesWith("watchdog", ...ports, "81")).toEqual(["address", "containers"])
  expect(() => resourcesWith("gate", "81")).toThrow("not a fixed TCP or UDP port")
  expect(() => resourcesWith("gate", "8000-8100:8000-8100")).toThrow("101 ports are published")
})
