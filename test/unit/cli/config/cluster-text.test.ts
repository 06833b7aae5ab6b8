import { expect, test } from "vitest"
import {
  newClusterText,
  withLinks,
  withNode,
  withPublicKey,
} from "../../../../node-agent/cli/config/text/cluster-text.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import type { NewNode } from "../../../../node-agent/host/joining/new-node.ts"
import { accepted, key } from "../../../support/config-builder.ts"

const nodeNamed = (name: string, number: number): NewNode => ({
  name,
  site: "main",
  links: [`10.0.0.${number}`],
  wan: undefined,
  publicKey: key(number),
})
const read = (text: string) => accepted(readConfigText(text, sha256Hex))
const joined = (text: string, name: string, number: number, version: number) =>
  withNode(text, read(text), nodeNamed(name, number), version)

const first = { name: "office", node: nodeNamed("a1", 1), address: "10.0.0.50/24" }
const witness = { url: "https://witness.example", publicKey: key(1000) }

test("a new cluster has one node, and a virtual IP if that was asked for", () => {
  const config = read(newClusterText({ ...first, witness }))
  expect(config).toMatchObject({ name: "office", version: 1, witness: { url: witness.url } })
  expect(config.services.map(({ name }) => name)).toEqual(["address"])
  expect(config.timings).toMatchObject({ mandateTtl: 4000, wanSilent: 3000, voiceTtl: 40_000 })
  const bare = read(newClusterText({ ...first, address: undefined, witness: undefined }))
  expect(bare).toMatchObject({ witness: undefined, services: [] })
})

test("with a witness, nodes are added one after the other", () => {
  const two = joined(newClusterText({ ...first, witness }), "a2", 2, 1)
  const three = read(joined(two, "a3", 3, 2))
  expect(three.version).toBe(2)
  expect(three.nodes.map(({ id, name }) => [id, name])).toEqual([
    [1, "a1"],
    [2, "a2"],
    [3, "a3"],
  ])
})

test("[V7] without a witness, the first node breaks ties as long as the number of nodes is even", () => {
  const one = newClusterText({ ...first, witness: undefined })
  const two = joined(one, "a2", 2, 2)
  const three = joined(two, "a3", 3, 3)
  const four = joined(three, "a4", 4, 4)
  expect([one, two, three, four].map((text) => read(text).sites[0]?.tieBreaker)).toEqual([
    undefined,
    1,
    undefined,
    1,
  ])
})

test("what the user wrote in the file stays", () => {
  const text = newClusterText({ ...first, witness }).replace(
    "[[service]]",
    "# do not touch: billing\n[[service]]",
  )
  const next = joined(text.replace("version = 1", "version = 1   # raise me"), "a2", 2, 2)
  expect(next).toContain("# do not touch: billing\n[[service]]")
  expect(next).toContain("version = 2   # raise me")
})

test("a node gets another public key, and nothing else changes", () => {
  const text = newClusterText({ ...first, witness })
  const [node] = read(text).nodes
  const publicKey = "x".repeat(42).concat("A")
  const next = withPublicKey(text, node?.name ?? "", publicKey, 2)
  expect(read(next)).toMatchObject({ version: 2, nodes: [{ publicKey }] })
  expect(next.replace("version = 2", "version = 1")).toBe(text.replace(node?.publicKey ?? "", publicKey))
})

test("a new node gets the ports of the others, and IPv6 addresses get brackets", () => {
  const begin = (link: string) =>
    newClusterText({ ...first, witness, node: { ...nodeNamed("a1", 1), links: [link] } })
  const join = (text: string, link: string) =>
    read(withNode(text, read(text), { ...nodeNamed("a2", 2), links: [link] }, 2)).nodes.map(
      ({ links }) => links[0],
    )
  const six = begin("fd00::1")
  const both = ["fd00::1", "fd00::2"].map((host) => ({ host, port: 5405 }))
  expect(join(six, "fd00::2")).toEqual(both)
  expect(join(six, "[fd00::2]:5405")).toEqual(both)
  expect(join(begin("10.0.0.1:5406"), "10.0.0.2")).toEqual([
    { host: "10.0.0.1", port: 5406 },
    { host: "10.0.0.2", port: 5406 },
  ])
})

test("links get a port where theirs is not that of their number", () => {
  const text = newClusterText({ ...first, witness }).replace(
    "]\npublic_key",
    "]   # the first network\npublic_key",
  )
  const links = [
    { host: "10.1.0.1", port: 5406 },
    { host: "10.2.0.1", port: 5406 },
    { host: "fd00::1", port: 5407 },
  ]
  const config = read(text)
  const next = withLinks(text, config, new Map(config.nodes.map(({ id }) => [id, links])), 2)
  expect(next).toContain('links = ["10.1.0.1:5406", "10.2.0.1", "[fd00::1]:5407"]   # the first network')
  expect(read(next)).toMatchObject({ version: 2, nodes: [{ links }] })
})
