/** Files and words as people type and paste them. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, onTestFinished, test, vi } from "vitest"
import { report } from "../../../../node-agent/cli/command-line/run.ts"
import { config } from "../../../../node-agent/cli/config/config.ts"
import { mergedText } from "../../../../node-agent/cli/config/text/wanted-text.ts"
import { errorText, readConfigText, spellingWarnings } from "../../../../node-agent/host/files/toml-file.ts"
import { readToken, writeToken } from "../../../../node-agent/host/joining/token.ts"
import { usageFailure } from "../../../../node-agent/host/output.ts"
import { formatInvitation, parseInvitation } from "../../../../node-agent/host/witness/invitation.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { fileOf } from "../../../../protocol/configuration/keys.ts"
import { describeTables } from "../../../../protocol/configuration/lookup.ts"
import { parseRules } from "../../../../worker/portable/alerts/rules/rules.ts"
import { accepted, digest, errorsOf, key } from "../../../support/config-builder.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const file = ({ top = "", service = "", end = "" }): string => `cluster = "shop"
version = 1
${top}
site = [{ name = "a" }]
node = [{ id = 1, name = "a1", site = "a", links = ["10.0.0.1"], public_key = "${key(1)}" }]
[[service]]
name = "db"
replicas = true
${service}
[[service.resource]]
name = "db"
kind = "postgresql"
data = "/srv/db"
${end}
`
const refusal = (text: string): string => errorsOf(readConfigText(text, digest)).map(errorText).join("\n")

const invitation = formatInvitation({
  url: "https://witness.example.net",
  publicKey: key(1),
  credential: `qb_${"a".repeat(8)}_${"b".repeat(64)}`,
})
const token = writeToken({
  cluster: "shop",
  host: "10.0.0.1",
  port: 1,
  expires: 1,
  secret: new Uint8Array(32),
})

test.each([
  [{ end: "notify = True" }, "found True, expected true in lower case"],
  [{ end: "notify = FALSE # off" }, "found FALSE, expected false in lower case"],
  [{ end: "notify = yes" }, "expected true, false, a number, or text in quotes"],
  [{ end: "notify = no" }, "expected true, false, a number, or text in quotes"],
  [{ service: 'clone = "true"' }, "expected true or false, without quotes"],
  [{ top: `salt = "${"A1".repeat(16)}"` }, "write it in lower case"],
  [{ end: 'salt = "a1"' }, "salt belongs at the top of the file"],
  [{ end: "lease_ms = 500" }, "lease_ms belongs in [timings]"],
  [{ end: "max_lag_ms = 500" }, "max_lag_ms belongs in [[service]]"],
  [{ service: "max_lag_ms = 30.000" }, "the dot is read as a decimal point: found 30,"],
  [{ service: "max_lag_ms = 300,000" }, "thousands separators"],
  [{ service: "max_lag_ms = 1.000.000" }, "thousands separators"],
  [{ end: "settings = { work_mem = 8MB }" }, "in quotes"],
])("[C1] %j: %s", (parts, advice) => {
  expect(refusal(file(parts))).toContain(advice)
})

test.each([
  ["pg_stat_statements.max = 1000", 'pg_stat_statements.max = "1000"'],
  ["random_page_cost = 1.1", 'random_page_cost = "1.1"'],
  ["fsync = true", 'fsync = "on"'],
])("the setting %s is refused with the line that works", (typed, line) => {
  expect(refusal(file({ end: `settings = { ${typed} }` }))).toContain(`write ${line}`)
  expect(refusal(file({ end: `settings = { ${line} }` }))).toBe("")
})

test("300.000 keeps the checksum of 300, with a warning", async () => {
  const plain = file({ service: "max_lag_ms = 300" })
  const dotted = file({ service: "max_lag_ms = 300.000" })
  const warning = expect.stringMatching(/^line 9: .*max_lag_ms = 300.000 is read as 300,.*Write 300000/)
  expect(accepted(mergedText(plain, dotted)).warnings).toEqual([warning])
  expect(spellingWarnings(file({ service: "max_lag_ms = 300.0 # 300.000" }))).toEqual([])
  const path = join(temporaryDirectory(), "cluster.toml")
  writeFileSync(path, dotted)
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  await config.run(["check", path, "--json"])
  expect(JSON.parse(String(write.mock.lastCall?.[0]))).toMatchObject({
    checksum: accepted(readConfigText(plain, digest)).checksum,
    warnings: [warning],
  })
})

test.each(["“#”", "„#“.", "« # »", "'#'", "`#`", "<#>", "> #", "\u200b#\u200e"])(
  "an invitation or token pasted as %s",
  (form) => {
    expect(accepted(parseInvitation(form.replace("#", invitation)))).toEqual(
      accepted(parseInvitation(invitation)),
    )
    expect(accepted(readToken(form.replace("#", token)))).toEqual(accepted(readToken(token)))
  },
)

describe("[C1] no refusal shows a secret", () => {
  const mark = "7391"
  const recognisable = [
    `${mark}${"AB".repeat(14)}`,
    `https://me:${mark}@example.net`,
    `https://example.net/hook?t=${mark}`,
    `password=${mark}`,
  ]
  const forms = (text: string): readonly string[] => [
    text,
    `"${text}"`,
    `"${text}`,
    `["${text}"]`,
    `{ pin = ${text} }`,
    `{ pin = "${text}\\u0000" }`,
  ]

  test.each(describeTables({ heading: "", groups: fileOf(kinds).groups }))(
    "in $heading $kind",
    ({ heading, kind, keys }) => {
      const [, parent] = /(\w+)\./.exec(heading) ?? []
      const above = `${parent ? `[[${parent}]]` : ""}\n${heading}\n${kind ? `kind = "${kind}"` : ""}`
      for (const { name, isSecret } of Object.values(keys)) {
        const hidesAll = isSecret || name === "secrets_file" || name === "public_key"
        for (const value of [...recognisable, ...(hidesAll ? [mark] : [])].flatMap(forms))
          expect(refusal(`${above}\n${name} = ${value}`)).not.toContain(mark)
      }
      for (const text of recognisable) expect(refusal(`${above}\n"${text}" = "${mark}"`)).not.toContain(mark)
    },
  )

  test("in a setting that is not allowed", () => {
    const text = refusal(file({ end: `settings = { restore_command = "fetch -p ${mark}" }` }))
    expect(text).toContain("restore_command is set")
    expect(text).not.toContain(mark)
  })

  test("in alert rules", () => {
    const receivers = ["webhook", "mail", "pagerduty", "telegram", "ntfy"].map(
      (kind) => `[[receiver]]\nname = "a"\nkind = "${kind}"`,
    )
    for (const table of [...receivers, "[heartbeat]", "[[route]]"])
      for (const name of ["url", "token", "password", "routing_key", "headers", "match", "receivers"])
        for (const value of recognisable.flatMap(forms))
          expect(
            JSON.stringify(errorsOf(parseRules(`${table}\n${name} = ${value}`, "public"))),
          ).not.toContain(mark)
  })

  test.each([
    [invitation, "[hidden]"],
    [token, "[hidden]"],
    ["https://me:p@ss@example.net", "https://[hidden]@example.net"],
  ])("on the command line: %#", (word, shown) => {
    const write = vi.spyOn(process.stderr, "write").mockReturnValue(true)
    process.argv.push(word)
    onTestFinished(() => {
      process.argv.pop()
      write.mockRestore()
    })
    report(usageFailure(`unexpected ${word}`))
    expect(write).toHaveBeenCalledWith(`quorumbeat: unexpected ${shown}\n`)
  })
})
