/** Two hosts that do what their cores ask, with real files and keys. */
import { mkdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import type { NodeEvent } from "../../../node-agent/core/step/events.ts"
import type { RingKeyChange, RingKeyLetter } from "../../../node-agent/core/step/ring-keys.ts"
import { createNodeKey, createRingKey } from "../../../node-agent/host/files/key.ts"
import { readRingKeys } from "../../../node-agent/host/files/ring-keys.ts"
import { KeyRotation } from "../../../node-agent/realtime/key-rotation.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const [a, b] = [nodeId(1), nodeId(2)]

class TestHost {
  readonly file: string
  readonly publicKey: string
  readonly warnings: unknown[] = []
  passwords: readonly string[] = []
  readonly #events: NodeEvent[] = []
  readonly #rotation: KeyRotation

  constructor(folder: string, self: typeof a, config: () => ClusterConfig) {
    const own = join(folder, String(self))
    mkdirSync(own)
    this.file = join(own, "ring.key")
    createRingKey(this.file, 1)
    const key = createNodeKey(join(own, "node.key"))
    this.publicKey = key.kind === "ok" ? key.value : ""
    const stored = readRingKeys([this.file])
    if (stored.kind === "error") throw new Error(stored.error)
    this.#rotation = new KeyRotation({
      ...{ stored: stored.value, self, config, nodeKeyFile: join(own, "node.key") },
      deliver: (event) => this.#events.push(event),
      replicationPasswords: (passwords) => {
        this.passwords = passwords
      },
      log: (_level, _event, { reason }) => this.warnings.push(reason),
    })
  }

  /** The event that tells the core of the outcome. */
  async change(change: RingKeyChange): Promise<NodeEvent | undefined> {
    await this.#rotation.carryOut({ kind: "change-ring-keys", change })
    return this.#events.pop()
  }

  async write(letter: RingKeyLetter): Promise<string> {
    await this.#rotation.carryOut({ kind: "seal-ring-key", letter })
    const event = this.#events.pop()
    return event?.kind === "ring-key-sealed" ? event.text : ""
  }
}

/** a has a new key, which b does not have. */
async function pair() {
  const folder = temporaryDirectory()
  const hosts: TestHost[] = []
  const nodes = () => hosts.map(({ publicKey }, index) => ({ id: nodeId(index + 1), publicKey }))
  const config = () => ({ name: "grid", nodes: nodes() }) as unknown as ClusterConfig
  const [first, second] = [new TestHost(folder, a, config), new TestHost(folder, b, config)]
  hosts.push(first, second)
  const event = await first.change({ kind: "create" })
  if (event?.kind !== "ring-keys-changed") throw new Error("a new key was asked for")
  return { first, second, key: event.keys.key }
}

describe("[KR5] a new ring key", () => {
  it("travels sealed for the node that asked, and both nodes then have the same", async () => {
    const { first, second, key } = await pair()
    const request = await second.write({ kind: "request", to: a, key })
    const copy = await first.write({ kind: "copy", to: b, key, request })
    const text = readFileSync(`${first.file}.next`, "utf8")
    expect(Buffer.from(copy.split(" ")[1] ?? "", "base64url").includes(text)).toBe(false)
    // Both have to fit one frame, with some room for the rest of the message.
    expect(Math.max(request.length, copy.length)).toBeLessThan(700)
    const changed = await second.change({ kind: "take", from: a, key, copy })
    expect(changed).toMatchObject({ kind: "ring-keys-changed", keys: { kind: "accepting", key } })
    expect(readFileSync(`${second.file}.next`, "utf8")).toBe(text)
    expect(second.passwords[1]).toBe(first.passwords[1])
  })

  it("is sent to no one whose request another key has signed", async () => {
    const { first, second, key } = await pair()
    const request = await second.write({ kind: "request", to: a, key })
    expect(await first.write({ kind: "copy", to: a, key, request })).toBe("")
    const forged = `${request.startsWith("x") ? "y" : "x"}${request.slice(1)}`
    expect(await first.write({ kind: "copy", to: b, key, request: forged })).toBe("")
    expect(first.warnings).toEqual(Array(2).fill("the request is not signed with that node's key"))
  })

  it("is taken from no one but the node that was asked", async () => {
    const { first, second, key } = await pair()
    const request = await second.write({ kind: "request", to: a, key })
    const copy = await first.write({ kind: "copy", to: b, key, request })
    const failed = { kind: "ring-keys-failed" }
    expect(await second.change({ kind: "take", from: b, key, copy })).toMatchObject(failed)
    const forged = `${copy.slice(0, -4)}AAAA`
    expect(await second.change({ kind: "take", from: a, key, copy: forged })).toMatchObject({
      reason: "the copy is not signed with that node's key, or answers another request",
    })
    expect(await second.write({ kind: "request", to: a, key })).toBe(request)
    expect(await second.change({ kind: "take", from: a, key, copy })).toMatchObject({
      kind: "ring-keys-changed",
    })
  })
})
