/** SPEC C16, C10: a service with replicas in the file. */
import { expect, test } from "vitest"
import {
  accepted,
  errorsOf,
  oneSite,
  type Plain,
  parse,
  resource,
  service,
  twoSites,
} from "../../../support/config-builder.ts"

const program = ["/usr/local/bin/store"]
const address = { kind: "ip", name: "address", address: "10.0.0.50/24" }
const cluster = (more: Plain, ...resources: readonly Plain[]): Plain => {
  return { ...oneSite(), service: [service("db", { resource: resources, ...more })] }
}
const store = resource("store", { replica: program })
const database = { kind: "postgresql", name: "data", data: "/var/lib/postgresql/15/main" }
const messages = (plain: Plain): readonly string[] => errorsOf(parse(plain)).map(({ message }) => message)

test("[C16] the first resource has the data, and an address goes with the primary", () => {
  const config = accepted(parse(cluster({ replicas: true }, store, address)))
  expect(config.services[0]).toMatchObject({
    replicas: true,
    resources: [{ replica: program }, { kind: "ip" }],
  })
})

test.each([
  ["no program for replicas", cluster({ replicas: true }, resource("store")), "expected a first resource"],
  ["an address first", cluster({ replicas: true }, address, resource("store")), "expected a first resource"],
  [
    "an OCF agent whose replicas cannot be told apart",
    cluster({ replicas: true }, { kind: "ocf", name: "db", agent: "ocf:heartbeat:mysql" }),
    '"ocf" with the agent ocf:heartbeat:redis',
  ],
  [
    "a second store",
    cluster({ replicas: true }, store, resource("other", { replica: program })),
    "first resource",
  ],
  ["no replicas", cluster({}, store), "with replicas = true"],
  [
    "writes that wait for no replicas",
    cluster({ synchronous: 1 }, resource("store")),
    "with replicas = true",
  ],
  [
    "writes that wait for replicas of other software",
    cluster({ replicas: true, alone: "wait" }, store),
    'expected a first resource of kind "postgresql"',
  ],
  [
    "writes that would wait for ever",
    cluster({ replicas: true, alone: "wait", nodes: ["n1"] }, database),
    'found "wait" with 1 node at site north, expected at least 2 nodes',
  ],
  ["a database without replicas", cluster({}, database), "with replicas = true"],
  ["a database after a store", cluster({ replicas: true }, store, database), "with replicas = true"],
])("[C16] refused: %s", (_, plain, expected) => {
  const found = messages(plain)
  expect(found).toHaveLength(1)
  expect(found[0]).toMatch(/\[C16\]$/)
  expect(found[0]).toContain(expected)
})

test("[C16] a service with replicas may run at several sites", () => {
  const plain = { ...twoSites(), service: [service("db", { replicas: true, resource: [store] })] }
  expect(accepted(parse(plain)).services[0]?.nodes).toEqual([1, 2, 3, 4])
})

test("[C16] Redis has replicas if its service says so", () => {
  const redis = { kind: "ocf", name: "redis", agent: "ocf:heartbeat:redis" }
  expect(messages(cluster({ replicas: true, proof: "gate" }, redis, address))).toEqual([])
  expect(messages(cluster({}, redis))).toEqual([])
  const [refusal] = messages({
    ...twoSites(),
    service: [service("db", { replicas: true, resource: [redis] })],
  })
  expect(refusal).toContain("expected a ticket of one site")
})

test("[C16] DRBD has replicas on two nodes, with any fencing", () => {
  const disk = { kind: "ocf", name: "disk", agent: "ocf:linbit:drbd" }
  const two = { replicas: true, nodes: ["n1", "n2"] }
  expect(messages(cluster({ ...two, proof: "gate" }, disk, address))).toEqual([])
  expect(messages(cluster({ ...two, nodes: ["n1"], proof: "gate" }, disk, address))).toEqual([
    "found 1, expected 2, because DRBD 8.4 has two nodes [C16]",
  ])
  expect(messages(cluster({ ...two, proof: "operator" }, disk, address))).toEqual([])
})

test("[C16] a mirror has at most two nodes, and no directory that a node needs for itself", () => {
  const keys = { images: "/var/lib/quorumbeat-mirrors/db", size_mb: 64, port: 7789, minor: 100 }
  const errors = (nodes: readonly string[], ...paths: readonly string[]) =>
    messages(cluster({ replicas: true, nodes }, { kind: "directory", name: "data", paths, ...keys })).join()
  expect(errors(["n1", "n2"], "/var/lib/mysql", "/var/lib/mysql-files")).toBe("")
  expect(errors(["n1", "n2", "n3"], "/srv/shop")).toContain("found 3, expected 2")
  expect(errors(["n1", "n2"], "/srv/shop", "/srv/shop/logs")).toContain("/srv/shop/logs overlaps /srv/shop")
  expect(errors(["n1", "n2"], "/var/lib")).toContain("where the mirror keeps its images")
  expect(errors(["n1", "n2"], "/etc")).toContain("which each node needs for itself")
  expect(errors(["n1", "n2"], "/srv/../etc")).not.toBe("")
})

test("[C16] a database with its address needs no more keys", () => {
  const db = { name: "db", replicas: true, resource: [database, address] }
  const config = accepted(parse({ ...oneSite(), service: [db] }))
  expect(config.services[0]).toMatchObject({
    proof: { kind: "gate" },
    resources: [{ port: 5432, settings: {}, monitorInterval: 1_000 }, { kind: "ip" }],
  })
})

test("[C17] a setting that loses writes is refused at its resource", () => {
  const [error] = errorsOf(
    parse(cluster({ replicas: true }, { ...database, settings: { fsync: "off", work_mem: "8MB" } })),
  )
  expect(error?.path).toEqual(["service", 0, "resource", 0, "settings"])
  expect(error?.message).toMatch(/^fsync is "off".* \[C17\]$/)
})

test("[C10] a default that is written out changes no checksum", () => {
  const plain = (more: Plain): Plain => cluster(more, resource("store"))
  expect(accepted(parse(plain({ replicas: false }))).checksum).toBe(accepted(parse(plain({}))).checksum)
  const checksum = (more: Plain) => accepted(parse(cluster({ replicas: true, ...more }, database))).checksum
  expect(checksum({ alone: "go-on" })).toBe(checksum({}))
  expect(checksum({ alone: "wait" })).not.toBe(checksum({}))
})
