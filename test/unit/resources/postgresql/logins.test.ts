/** No connection of the agent bypasses `login.ts`, and no statement runs code that users control. */
import { readdirSync, readFileSync } from "node:fs"
import { expect, it } from "vitest"

const sources = readdirSync("node-agent", { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".ts"))
  .map((name) => ({
    name: name.replace("resources/postgresql/", ""),
    isDriver: name.startsWith("resources/postgresql/"),
    code: readFileSync(`node-agent/${name}`, "utf8").replace(/^\s*(\/\/|\/?\*).*$/gm, ""),
  }))

const filesWith = (pattern: RegExp): readonly string[] =>
  sources.flatMap(({ name, isDriver, code }) => (isDriver && pattern.test(code) ? [name] : [])).sort()

it("[PG27] only login.ts opens a connection", () => {
  expect(filesWith(/new Session\(/)).toEqual(["login.ts"])
  expect(filesWith(/PGPASSWORD|PGOPTIONS/)).toEqual(["login.ts", "session.ts"])
  const client =
    /(command|program)\(\s*"(psql|pg_(rewind|basebackup|receivewal|recvlogical|dump\w*)|\w+db(?<!initdb))"/
  expect(sources.filter(({ code }) => client.test(code)).map(({ name }) => name)).toEqual(["login.ts"])
})

it("[PG27] no statement changes the settings of its session, except synchronous_commit", () => {
  expect(filesWith(/["`](RE)?SET |DISCARD |set_config\('(?!synchronous_commit')/)).toEqual([])
})

it("[PG27] no statement needs PL/pgSQL, and only the guarded grants can fire an event trigger", () => {
  expect(filesWith(/\bDO \$/)).toEqual([])
  const shared = "ROLE|SYSTEM|DATABASE|SUBSCRIPTION|\\$"
  const definition = new RegExp(`["\`]((CREATE|ALTER|DROP) (?!${shared})|GRANT |REVOKE |COMMENT ON )`)
  expect(filesWith(definition)).toEqual(["adoption/replication-role.ts"])
})
