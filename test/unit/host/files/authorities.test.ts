import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { readAuthorities } from "../../../../node-agent/host/files/authorities.ts"
import { Authority } from "../../../support/equipment/certificates.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

function read(text: string) {
  const path = join(temporaryDirectory(), "ca.pem")
  writeFileSync(path, text)
  const result = readAuthorities(path)
  return result.kind === "error" ? result.error.replace(path, "FILE") : result.value.length
}

it("reads all certificates of a file, with text between them", () => {
  const directory = temporaryDirectory()
  const [first, second] = [new Authority(directory, "first"), new Authority(directory, "second")]
  const texts = [first, second].map(({ file }) => readAuthorities(file))
  expect(texts).toMatchObject([{ kind: "ok" }, { kind: "ok" }])
  const both = texts.flatMap((each) => (each.kind === "ok" ? each.value : []))
  expect(read(`# of the plant\r\n${both.join("\n\nthe older one:\n")}`)).toBe(2)
})

it("names what is wrong with a file", () => {
  const authority = new Authority(temporaryDirectory())
  const { cert, key } = authority.issue("localhost")
  expect(read("")).toBe("FILE: contains no PEM certificate (expected -----BEGIN CERTIFICATE-----)")
  expect(read(key)).toMatch(/^FILE: contains no PEM certificate/)
  expect(read(cert)).toBe("FILE: certificate 1 (CN=localhost) is not a CA certificate")
  expect(read("-----BEGIN CERTIFICATE-----\nbm90aGluZw==\n-----END CERTIFICATE-----")).toMatch(
    /^FILE: certificate 1 cannot be read: /,
  )
  expect(readAuthorities("/no/such/file")).toEqual({
    kind: "error",
    error: expect.stringMatching(/^\/no\/such\/file: .*no such file/),
  })
})
