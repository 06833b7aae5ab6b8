// Files as users and their editors save them. Each variant must be read as the original, or be refused with its cause.
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, test } from "vitest"
import { readSecretInput } from "../../../../node-agent/cli/input.ts"
import { readSecrets } from "../../../../node-agent/control/fence/agent.ts"
import { documentOfFile, readDocument } from "../../../../node-agent/host/files/configuration-document.ts"
import {
  createNodeKey,
  createRingKey,
  readNodeKey,
  readRingKey,
} from "../../../../node-agent/host/files/key.ts"
import { decodeText } from "../../../../node-agent/host/files/text.ts"
import { loadConfigFile } from "../../../../node-agent/host/files/toml-file.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text}`, "utf16le")

const savedAs: Readonly<Record<string, (text: string) => Buffer>> = {
  "with a byte order mark": (text) => Buffer.from(`\uFEFF${text}`),
  "with line ends of Windows": (text) => Buffer.from(text.replaceAll("\n", "\r\n")),
  "with spaces at the ends of lines": (text) => Buffer.from(text.replaceAll("\n", "  \n")),
  "with a blank last line": (text) => Buffer.from(`${text}\n\n`),
  "without a last line end": (text) => Buffer.from(text.trimEnd()),
  "with a comment above": (text) => Buffer.from(`# made for the office\n${text}`),
  "in UTF-16": utf16,
  "in UTF-16, big-endian": (text) => utf16(text).swap16(),
}
const variants = Object.entries(savedAs)

function fileWith(content: string | Buffer): string {
  const path = join(temporaryDirectory(), "file")
  writeFileSync(path, content, { mode: 0o400 })
  return path
}

describe("a file saved", () => {
  test.each(variants)("%s: a credential", (_name, save) => {
    expect(readSecretInput(fileWith(save("s3cret-credential\n")))).toBe("s3cret-credential")
  })

  test.each(variants)("%s: a ring key", (_name, save) => {
    const original = join(temporaryDirectory(), "ring.key")
    createRingKey(original, 7)
    const saved = fileWith(save(readFileSync(original, "utf8")))
    expect(readRingKey(saved)).toEqual(readRingKey(original))
  })

  test.each(variants)("%s: a node's key", (_name, save) => {
    const original = join(temporaryDirectory(), "node.key")
    const made = createNodeKey(original)
    const read = readNodeKey(fileWith(save(readFileSync(original, "utf8"))))
    expect(read.kind === "ok" && read.value.publicKey).toBe(made.kind === "ok" && made.value)
  })

  test.each(variants)("%s: the secrets of a fence device", (_name, save) => {
    const secretsFile = fileWith(save("login=admin\npassword=two words\n"))
    const device = { secretsFile } as Parameters<typeof readSecrets>[0]
    expect(readSecrets(device)).toEqual({ kind: "ok", value: { login: "admin", password: "two words" } })
  })

  test.each([
    ["typographic quotes", Buffer.from("password=«secret»\n"), "«secret»", ":1: found a typographic quote"],
    [
      "a comment in Latin-1",
      Buffer.from("# Süd\npassword=secret\n", "latin1"),
      "secret",
      ": not UTF-8 (line 1)",
    ],
  ])("with %s: the secrets of a fence device, with a warning", (_name, content, password, warning) => {
    const device = { secretsFile: fileWith(content) } as Parameters<typeof readSecrets>[0]
    const warnings: string[] = []
    expect(readSecrets(device, (each) => warnings.push(each))).toEqual({ kind: "ok", value: { password } })
    expect(warnings).toEqual([expect.stringContaining(`${device.secretsFile}${warning}`)])
  })

  test.each(variants)("%s: cluster.toml, also as the document of a live change", (_name, save) => {
    const original = join(import.meta.dirname, "../../../fixtures/config/two-sites.toml")
    const saved = fileWith(save(readFileSync(original, "utf8")))
    const config = loadConfigFile(original)
    expect(config.kind).toBe("ok")
    expect(loadConfigFile(saved)).toEqual(config)
    expect(readDocument(documentOfFile(saved))?.config).toEqual(config.kind === "ok" && config.value)
  })
})

describe("refused, with the cause and without the content", () => {
  test.each([
    ["two credentials", "s3cret-one\ns3cret-two\n", "found 2 lines, expected one"],
    ["typographic quotes", "“s3cret-one”\n", "typographic quote"],
    ["nothing", "\n\n", "the file is empty"],
    ["a credential in Latin-1", Buffer.from("s3cret-\xfc\n", "latin1"), "line 1"],
    ["UTF-16 without a byte order mark", Buffer.from("s3cret-one\n", "utf16le"), "UTF-16"],
  ])("%s", (_name, content, cause) => {
    const path = fileWith(content)
    const read = () => readSecretInput(path)
    expect(read).toThrow(cause)
    expect(read).toThrow(path)
    expect(read).not.toThrow("s3cret")
  })

  test("text in another encoding: the line of the first character that is wrong", () => {
    const bytes = Buffer.concat([Buffer.from("# ä\n# b\n# "), Buffer.from([0xe4])])
    expect(decodeText(bytes)).toEqual({ kind: "error", error: "not UTF-8 (line 3), save it as UTF-8" })
  })
})
