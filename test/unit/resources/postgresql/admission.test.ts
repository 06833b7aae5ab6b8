import { describe, expect, it } from "vitest"
import { verifierOf, withNodes } from "../../../../node-agent/resources/postgresql/admission.ts"

describe("pg_hba.conf", () => {
  const people = "# mine\nhost all all 0.0.0.0/0 reject\n"

  it("lets each node in before any other line applies", () => {
    const lines = withNodes(people, ["10.0.0.1", "10.0.0.1", "fd00::2"]).split("\n")
    expect(lines.slice(1, 3)).toEqual([
      "host postgres,replication quorumbeat 10.0.0.1/32 scram-sha-256",
      "host postgres,replication quorumbeat fd00::2/128 scram-sha-256",
    ])
  })

  it("keeps the operator's lines, however often the nodes change", () => {
    const once = withNodes(people, ["10.0.0.1", "10.0.0.2"])
    expect(withNodes(once, ["10.0.0.1", "10.0.0.2"])).toBe(once)
    const fewer = withNodes(once, ["10.0.0.1"])
    expect(fewer).not.toContain("10.0.0.2")
    expect(fewer.endsWith(people)).toBe(true)
  })
})

it("[PG5] a password is stored as in RFC 7677", () => {
  // The keys of its example, computed from the password `pencil`.
  const verifier = verifierOf("pencil", Buffer.from("W22ZaJ0SNY7soEsUEjb6gQ==", "base64"))
  expect(verifier).toBe(
    "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=",
  )
})
