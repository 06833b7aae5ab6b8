import { expect, test } from "vitest"
import { newClusterText, withNode } from "../../../../node-agent/cli/config/text/cluster-text.ts"
import { refusalOfMachine, refusalOfReplacement } from "../../../../node-agent/cli/joining/replacement.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"
import { accepted, key } from "../../../support/config-builder.ts"

test.each([
  ["a1", "is this node"],
  ["a2", "is a member of the ring"],
  ["a3", "was heard from 120 ms ago"],
  ["a4", undefined],
  ["b1", "belongs to site south"],
  ["c1", "config apply FILE --destroyed west"],
  ["a5", "has no node a5"],
])("%s is replaced only if nothing is heard of its machine", (name, reason) => {
  const peer = (each: string, state: string, site = "north") => ({ name: each, site, state, heard_ms: 120 })
  const away = [peer("b1", "down", "south"), peer("b2", "alive", "south"), peer("c1", "down", "west")]
  const peers = [peer("a2", "alive"), peer("a3", "init"), peer("a4", "down"), ...away]
  const rights = { voice: { held: true } }
  const status = {
    cluster: "office",
    node: { name: "a1", site: "north" },
    peers,
    rights,
  } as unknown as NodeStatus
  const refusal = refusalOfReplacement(name, status)
  const alone = { ...status, rights: { ...status.rights, voice: { ...status.rights.voice, held: false } } }
  expect(refusalOfReplacement(name, alone)).toEqual(refusal ?? expect.stringContaining("has no quorum"))
  if (reason === undefined) expect(refusal).toBeUndefined()
  else expect(refusal).toContain(reason)
})

test("the new machine has the name and the addresses of the old one", () => {
  const node = (name: string, number: number) => {
    return { name, site: "main", links: [`10.0.0.${number}`], wan: undefined, publicKey: key(number) }
  }
  const read = (text: string) => accepted(readConfigText(text, sha256Hex))
  const witness = { url: "https://witness.example", publicKey: key(1000) }
  const one = newClusterText({ name: "office", node: node("a1", 1), address: undefined, witness })
  const config = read(withNode(one, read(one), node("a2", 2), 2))
  const machine = { ...node("a2", 2), links: ["10.0.0.2:5405"], publicKey: key(3) }
  expect(refusalOfMachine(machine, "a2", config)).toBeUndefined()
  expect(refusalOfMachine({ ...machine, name: "a4" }, "a2", config)).toContain("--node a2")
  expect(refusalOfMachine({ ...machine, links: ["10.0.0.7"] }, "a2", config)).toContain("--link 10.0.0.2")
})
