/** `quorumbeat alerts` against a witness on loopback that only records requests. */
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { expect, it, onTestFinished, vi } from "vitest"
import { alerts } from "../../../node-agent/cli/alerts/alerts.ts"
import { CommandFailure } from "../../../node-agent/host/output.ts"
import { errorAnswer } from "../../../worker/common/errors.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

async function witness(answer: object) {
  const asked: { readonly method: string; readonly path: string; readonly body: string }[] = []
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = []
    for await (const chunk of request) chunks.push(chunk)
    const { method = "", url = "" } = request
    asked.push({ method, path: url, body: Buffer.concat(chunks).toString() })
    response.statusCode = "error" in answer ? 400 : 200
    response.end(JSON.stringify(answer))
  })
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => {
    server.close()
    server.closeAllConnections()
  })
  const folder = temporaryDirectory()
  const credential = join(folder, "operator.credential")
  writeFileSync(credential, "secret", { mode: 0o400 })
  const config = join(folder, "cluster.toml")
  writeFileSync(config, clusterToml)
  const printed: string[] = []
  const write = vi.spyOn(process.stdout, "write").mockImplementation((text) => {
    printed.push(String(text))
    return true
  })
  onTestFinished(() => write.mockRestore())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const run = (...words: readonly string[]): Promise<unknown> =>
    alerts
      .run([...words, "--config", config, "--url", url, "--credential-file", credential])
      .catch((cause: unknown) => cause)
  const errors = vi.spyOn(process.stderr, "write").mockReturnValue(true)
  onTestFinished(() => errors.mockRestore())
  return { asked, folder, run, printed, warned: () => errors.mock.calls.join("") }
}

const clusterToml = `cluster = "lab"
version = 1
[[site]]
name = "a"
[[node]]
id = 1
name = "a1"
site = "a"
public_key = "${"A".repeat(43)}"
links = ["127.0.0.1:7400"]
`
const silence = {
  ...{ id: "s1", kind: "silence", state: "active", match: ['node="a1"'], author: "ann", reason: "x" },
  ...{ starts_at_ms: 0, ends_at_ms: 1 },
}

it.each([
  "03.04.2027",
  "03/04/2027",
  "3-4-2027 08:00",
  "2027-04-31",
  "soon",
  "04.2027",
  "4/31/2027",
  "13/12/27",
  "13/13/2027",
  "2027/04/31",
])("--from %s is refused, because the day is not clear", async (from) => {
  const { asked, run } = await witness(silence)
  const failure = await run("silence", 'node="a1"', "--for", "2h", "--reason", "x", "--from", from)
  expect(failure).toBeInstanceOf(CommandFailure)
  expect(failure).toMatchObject({ status: 2, message: expect.stringContaining(`--from ${from}: expected`) })
  expect(asked).toEqual([])
})

it.each([
  ["2027-04-03T08:00:00Z", Date.UTC(2027, 3, 3, 8)],
  ["2027-04-03 08:00Z", Date.UTC(2027, 3, 3, 8)],
  ["2027-04-03", Date.UTC(2027, 3, 3)],
  ["3 Apr 2027 08:00 UTC", Date.UTC(2027, 3, 3, 8)],
])("--from %s is clear", async (from, time) => {
  const { asked, run } = await witness(silence)
  expect(await run("silence", 'node="a1"', "--for", "2h", "--reason", "x", "--from", from)).toBe(0)
  expect(JSON.parse(asked[0]?.body ?? "")).toMatchObject({ starts_at_ms: time, ends_at_ms: time + 7_200_000 })
})

it.each([
  "12/31/2027 08:00 UTC",
  "31.12.2027 08:00 UTC",
  "12-31-27 08:00 UTC",
  "Fri, 12/31/2027 8:00 AM UTC",
])("--from %s has one meaning, which a warning states", async (from) => {
  const { asked, run, warned } = await witness(silence)
  expect(await run("silence", 'node="a1"', "--for", "2h", "--reason", "x", "--from", from)).toBe(0)
  expect(JSON.parse(asked[0]?.body ?? "")).toMatchObject({ starts_at_ms: Date.UTC(2027, 11, 31, 8) })
  expect(warned()).toContain(`warning: --from ${from} is read as 2027-12-31T08:00:00.000Z`)
})

it.each([
  ["ack 3f2a", "by"],
  ["resolve 3f2a", "by"],
  ["silence node=a1 --for 2h --reason x", "author"],
])("%s records who called sudo, unless --by gives a name", async (line, field) => {
  vi.stubEnv("SUDO_USER", "ann")
  onTestFinished(() => void vi.unstubAllEnvs())
  const { asked, run } = await witness({})
  await run(...line.split(" "), "--json")
  await run(...line.split(" "), "--json", "--by", "bob")
  expect(asked.map(({ body }) => JSON.parse(body)[field])).toEqual(["ann", "bob"])
})

it("an action ignores the options of the others", async () => {
  const { run } = await witness({ incidents: [] })
  expect(await run("--for", "2h", "list", "--yes", "--state", "dead")).toBe(0)
})

it("rules with a comment in Latin-1 are sent, with a warning", async () => {
  const { asked, folder, run, warned } = await witness({ receivers: [], routes: 0, stored: false })
  const file = join(folder, "alerts.toml")
  writeFileSync(file, "# Süd\n", "latin1")
  expect(await run("check", file)).toBe(0)
  expect(asked).toHaveLength(1)
  expect(warned()).toContain(`warning: ${file}: not UTF-8 (line 1)`)
})

it("errors in rules name the file, and the limit if it is too long", async () => {
  const message = "the alert rules are not valid: 1:1: a: unknown key\n2:1: b: unknown key"
  const { folder, run } = await witness({ error: { message } })
  const file = join(folder, "alerts.toml")
  writeFileSync(file, "a = 1\nb = 2\n")
  for (const action of ["check", "apply", "dry-run"])
    expect(await run(action, file)).toMatchObject({
      message: `the alert rules are not valid:\n${file}:1:1: a: unknown key\n${file}:2:1: b: unknown key`,
    })
  writeFileSync(file, "#".repeat(70_000))
  expect(await run("check", file)).toMatchObject({
    status: 1,
    message: `${file}: found 70000 bytes, expected at most 65536 for alert rules`,
  })
})

it("a file without a receiver replaces the rules only after a confirmation", async () => {
  const { asked, folder, run } = await witness({ receivers: [], routes: 0, stored: true })
  const file = join(folder, "alerts.toml")
  writeFileSync(file, "")
  expect(await run("apply", file)).toMatchObject({
    status: 1,
    message: expect.stringContaining("the file has no [[receiver]]"),
  })
  expect(asked.map(({ method }) => method)).toEqual(["POST"])
  expect(await run("apply", file, "--yes")).toBe(0)
  expect(asked.at(-1)).toMatchObject({ method: "PUT", path: "/v1/clusters/lab/alerts/rules" })
})

it("warnings of the witness are shown, and an older witness has none", async () => {
  const warnings = ["7:10: route[0].match[0]: never matches"]
  const receivers = [{ name: "ops", kind: "slack" }]
  const { folder, run, printed } = await witness({ receivers, routes: 1, stored: true, warnings })
  const file = join(folder, "alerts.toml")
  writeFileSync(file, "x")
  expect(await run("apply", file)).toBe(0)
  expect(printed.join("")).toBe(
    "warning: 7:10: route[0].match[0]: never matches\nstored: 1 receivers: ops (slack); 1 routes\n",
  )
})

it("add names a witness that is too old for it, and quotes no word that may be a secret", async () => {
  const { run } = await witness({ error: { reason: "not-found", message: "no such resource" } })
  expect(await run("add", "ntfy", "topic")).toMatchObject({
    message: expect.stringContaining("older than 0.3.0"),
  })
  for (const words of [
    ["s3cret", "ntfy"],
    ["ntfy", "topic", "s3cret"],
    ["ntfy", "https://a.example/t?s3cret"],
  ]) {
    const failure = await run("add", ...words)
    expect(failure).toBeInstanceOf(CommandFailure)
    expect(String(failure)).toMatch(/expected(?!.*s3cret)/)
  }
})

it("lists a reopened incident with the time when it last opened", async () => {
  const incident = { id: "25b352e8", state: "open", severity: "critical", title: "node c is down", count: 2 }
  const { run, printed } = await witness({ incidents: [{ ...incident, since_ms: 0, opened_at_ms: 600_000 }] })
  await run("list")
  expect(printed.join("")).toContain("1970-01-01T00:10:00Z")
})

it.each([
  ["ends_at_ms: the silence would already be over", "the silence would already be over"],
  ["match.0: there is no label host", "there is no label host"],
  ["reason: a reason is required", "reason: a reason is required"],
])("the refusal of a silence is shown without the API's terms: %s", async (detail, shown) => {
  const { run } = await witness({ error: errorAnswer("body-malformed", detail) })
  const failure = await run("silence", 'node="a1"', "--for", "2h", "--reason", "x", "--from", "2020-01-01")
  expect(failure).toMatchObject({ status: 1, message: shown })
})
