import { chmodSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import {
  createCredential,
  createNodeKey,
  createReceiverKey,
  createRingKey,
  readNodeKey,
  readRingKey,
  witnessSecretOf,
} from "../../../../node-agent/host/files/key.ts"
import { sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { readKeyRing } from "../../../../worker/portable/alerts/sealing.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

describe("key files", () => {
  it("a node's key is read back with the printed public key", () => {
    const path = join(temporaryDirectory(), "node.key")
    const made = createNodeKey(path)
    expect(made).toMatchObject({ kind: "ok", value: expect.stringMatching(/^[A-Za-z0-9_-]{43}$/) })
    const read = readNodeKey(path)
    expect(read.kind === "ok" && read.value.publicKey).toBe(made.kind === "ok" && made.value)
  })

  it("the witness gets its key as the same text as from every earlier release", () => {
    const path = join(temporaryDirectory(), "witness.key")
    createNodeKey(path)
    const { d, x } = JSON.parse(readFileSync(path, "utf8"))
    const read = readNodeKey(path)
    expect(read.kind === "ok" && witnessSecretOf(read.value)).toBe(
      `{"crv":"Ed25519","d":"${d}","x":"${x}","kty":"OKP"}`,
    )
  })

  it("a ring key is read back with its id", () => {
    const path = join(temporaryDirectory(), "ring.key")
    createRingKey(path, 200)
    const read = readRingKey(path)
    expect(read).toMatchObject({ kind: "ok", value: { id: 200 } })
    expect(read.kind === "ok" && read.value.bytes.length).toBe(32)
  })

  it("of a credential only the digest is printed", () => {
    const path = join(temporaryDirectory(), "credential")
    const made = createCredential(path)
    expect(made).toEqual({ kind: "ok", value: sha256Hex(readFileSync(path, "utf8").trim()) })
  })

  it.each([
    ["node", createNodeKey],
    ["ring", (path: string) => createRingKey(path, 1)],
    ["credential", createCredential],
    ["receivers", (path: string) => createReceiverKey(path, 1)],
  ])("of kind %s are only readable by their owner, and never overwritten", (_kind, create) => {
    const path = join(temporaryDirectory(), "key")
    create(path)
    const before = readFileSync(path, "utf8")
    expect(statSync(path).mode & 0o777).toBe(0o400)
    expect(create(path)).toMatchObject({ kind: "error", error: expect.stringContaining("never overwritten") })
    expect(readFileSync(path, "utf8")).toBe(before)
  })

  it.each([0o440, 0o404, 0o420, 0o401, 0o644])(
    "with mode %o are refused, with the command that helps",
    (mode) => {
      const path = join(temporaryDirectory(), "key")
      createNodeKey(path)
      chmodSync(path, mode)
      const shown = `0${mode.toString(8)}`
      expect(readNodeKey(path)).toEqual({
        kind: "error",
        error: `${path}: accessible by group or others (mode ${shown}); run \`chmod 0400 ${path}\``,
      })
      expect(readRingKey(path)).toMatchObject({ kind: "error", error: expect.stringContaining("chmod") })
    },
  )

  it.each(["", "{", "[]", '{"kty":"OKP"}', '{"kty":"OKP","crv":"Ed25519","x":"A","d":"A"}', "1 short"])(
    "with other content (%s) are refused without an exception",
    (content) => {
      const path = join(temporaryDirectory(), "key")
      writeFileSync(path, content, { mode: 0o400 })
      expect(readNodeKey(path).kind).toBe("error")
      expect(readRingKey(path).kind).toBe("error")
    },
  )

  it("that do not exist are an error with the path", () => {
    expect(readNodeKey("/nowhere/key")).toMatchObject({ error: expect.stringContaining("/nowhere/key") })
  })
})

it("several receivers' keys, the newest first, form a key ring whose first key seals", async () => {
  const directory = temporaryDirectory()
  const files = [2, 1].map((id) => join(directory, `receivers-${id}.key`))
  for (const [index, file] of files.entries()) expect(createReceiverKey(file, 2 - index).kind).toBe("ok")
  const secret = files.map((file) => readFileSync(file, "utf8")).join("")
  const ring = await readKeyRing(secret, undefined)
  expect(ring).toMatchObject({ kind: "ok", value: [{ id: "k2" }, { id: "k1" }] })
})
