// The firewall's rules as they apply to the TCP port of a service.

import { readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { readRuleset } from "../../../node-agent/control/firewall/ruleset.ts"

const packet = {
  protocol: "tcp",
  port: 8080,
  source: undefined,
  destination: "10.0.0.50",
  device: "eth0",
} as const
const rulesetOf = (lister: string, text: string) =>
  readRuleset(async (program) => (program === lister ? text : undefined))

it.each([
  ["icmp", 1],
  [1, 1],
  ["tcp", 0],
  [6, 0],
  ["@unread", 0],
])("judges a chain that accepts only the protocol %s", async (right, blocks) => {
  const place = { family: "inet", table: "filter" }
  const expr = [{ match: { op: "==", left: { meta: { key: "l4proto" } }, right } }, { accept: null }]
  const nftables = [
    { chain: { ...place, name: "input", hook: "input", policy: "drop" } },
    { rule: { ...place, chain: "input", expr } },
  ]
  expect((await rulesetOf("nft", JSON.stringify({ nftables }))).blocksOf(packet)).toHaveLength(blocks)
})

it("names the command that opens the port in ufw", async () => {
  const rules = readFileSync(new URL("../../fixtures/firewalls/ufw.rules", import.meta.url), "utf8")
  expect((await rulesetOf("iptables-save", rules)).blocksOf(packet)).toEqual([
    { name: "ufw", command: "ufw prepend allow 8080/tcp" },
  ])
})
