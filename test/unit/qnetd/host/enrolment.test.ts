import { chmodSync, mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import {
  type Enrolment,
  nodeKeyOf,
  readEnrolments,
  readToken,
  writeEnrolment,
  writeToken,
} from "../../../../node-agent/qnetd/host/enrolment.ts"
import { raiseIncarnation } from "../../../../node-agent/qnetd/host/incarnation.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const enrolment: Enrolment = {
  format: 1,
  corosync_cluster: "office",
  cluster: "office",
  url: "https://witness.example",
  public_key: "A".repeat(43),
  witness: "f38a5685-08ed-4d3f-9cfc-f8ef20b3cc6b",
  version: 1_800_000_000,
  checksum: "abc",
  secret: "B".repeat(43),
}

describe("an enrolment", () => {
  it("is the same after it travelled as a token", () => {
    expect(readToken(writeToken(enrolment))).toEqual({ kind: "ok", value: enrolment })
  })

  it.each([
    ["qb1abc", /^a token begins with qbq1/],
    [writeToken(enrolment).slice(0, -4), /^the token is incomplete/],
    ["qbq1", /^the token is incomplete/],
  ])("is refused if the token is not complete", (token, error) => {
    expect(readToken(token)).toEqual({ kind: "error", error: expect.stringMatching(error) })
  })

  it("is read from its file, beside certificates", () => {
    const directory = join(temporaryDirectory(), "qnetd")
    expect(readEnrolments(directory)).toEqual({ kind: "ok", value: [] })
    expect(writeEnrolment(directory, enrolment).kind).toBe("ok")
    writeFileSync(join(directory, "server.pem"), "")
    expect(readEnrolments(directory)).toEqual({ kind: "ok", value: [enrolment] })
  })

  it("that others can read, or of another program, is refused", () => {
    const directory = temporaryDirectory()
    writeFileSync(join(directory, "a.json"), "{}", { mode: 0o400 })
    expect(readEnrolments(directory)).toMatchObject({
      error: expect.stringContaining("not a file of this program"),
    })
    chmodSync(join(directory, "a.json"), 0o444)
    expect(readEnrolments(directory)).toMatchObject({ error: expect.stringContaining("chmod 0400") })
  })

  it("gives each node a key of its own, which no version changes, because the witness knows it", () => {
    const keys = [1, 2].map((node) => nodeKeyOf(enrolment, node).publicKey)
    expect(keys).toEqual([
      "cqNkOtDSJJgWZohsG_Ih2mVfK39QDqpAwlUMok51_ec",
      "xEkoiBM9HoU_wUrSmrfm8bBUmXaCovy6UUFlfGdRuYs",
    ])
  })
})

describe("the number of a start", () => {
  it("rises, also within a second and after the file was lost", () => {
    const directory = temporaryDirectory()
    const first = raiseIncarnation(directory, "office", 1)
    expect(raiseIncarnation(directory, "office", 1)).toBe(first + 1)
    const other = join(directory, "new")
    mkdirSync(other)
    expect(raiseIncarnation(other, "office", 1)).toBeGreaterThanOrEqual(first)
  })
})
