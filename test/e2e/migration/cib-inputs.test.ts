/** The CIBs that the import is tested with are ones that Pacemaker accepts. */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { cibOf, primitive } from "../../support/migration/cib.ts"
import { cibCases } from "../../support/migration/cib-cases.ts"

function verify(cib: string) {
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` }
  return spawnSync("crm_verify", ["--xml-pipe", "--verbose"], { input: cib, encoding: "utf8", env })
}

describe("crm_verify", () => {
  it.each([
    ["the telephone exchange", readFileSync("test/fixtures/import/pacemaker/telephone.cib.xml", "utf8")],
    ...Object.entries(cibCases).map(([name, sections]) => [name, cibOf(sections)]),
  ])("accepts %s", (_, cib = "") => {
    const { status, stdout, stderr } = verify(cib)
    // It also fails for mere warnings, such as that fencing is off, and then ends with this line.
    if (!stderr.includes("Warnings found during check")) expect(status, stdout + stderr).toBe(0)
    expect(stdout + stderr).not.toMatch(/Errors found/)
  })

  it("rejects a CIB that breaks the schema", () => {
    const { stdout, stderr } = verify(cibOf({ resources: primitive("x", "unknown:x") }))
    expect(stdout + stderr).toMatch(/Errors found/)
  })
})
