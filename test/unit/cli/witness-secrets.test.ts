// Secret files that 0.1.0 accepted keep their meaning.
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished, vi } from "vitest"
import { readCredentialDigest, readReceiverKeys } from "../../../node-agent/cli/witness/secrets.ts"
import { sha256Hex } from "../../../node-agent/host/files/toml-file.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

function read<Value>(reader: (path: string) => Value, content: string | Buffer) {
  const path = join(temporaryDirectory(), "secret")
  writeFileSync(path, content, { mode: 0o400 })
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  return { value: reader(path), warnings: write.mock.calls.join("") }
}

it.each([
  ["an umlaut", Buffer.from("s3cret-ü\n"), "non-ASCII"],
  ["typographic quotes", Buffer.from("“s3cret”\n"), "non-ASCII"],
  ["two lines", Buffer.from("s3cret-one\ns3cret-two\n"), "has 2 lines"],
  ["Latin-1", Buffer.from("s3cret-ü\n", "latin1"), "not UTF-8 (line 1)"],
])("a credential with %s is the whole file, with a warning", (_name, content, warning) => {
  const { value, warnings } = read(readCredentialDigest, content)
  expect(value).toBe(sha256Hex(content.toString("utf8").trim()))
  expect(warnings).toContain(warning)
  expect(warnings).not.toContain("s3cret")
})

it("a credential below a comment needs no warning", () => {
  expect(read(readCredentialDigest, "# ours\ns3cret\n")).toEqual({ value: sha256Hex("s3cret"), warnings: "" })
})

it("an empty credential opens nothing", () => {
  const { value, warnings } = read(readCredentialDigest, "\n")
  expect(value).not.toBe(sha256Hex(""))
  expect(warnings).toContain("nobody can sign in")
})

it.each([
  ["k2:b\nk1:a\n", ["k2:b", "k1:a"], "found 2 keys"],
  ["", [], "is empty"],
])("receiver keys %j are read in their order, with a warning", (content, value, warning) => {
  expect(read(readReceiverKeys, content)).toEqual({ value, warnings: expect.stringContaining(warning) })
})
