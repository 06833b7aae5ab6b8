/** The released names that need no running cluster. `test/e2e/upgrades/released-names.test.ts` has the others. */
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { entriesOf, optionsBelow } from "../../../node-agent/cli/command-line/description.ts"
import { loadCommands } from "../../../node-agent/cli/commands.ts"
import { voteStatus } from "../../../node-agent/cli/qnetd/verdict.ts"
import { parseCommand } from "../../../node-agent/control/api/command-schema.ts"
import { exitStatus } from "../../../node-agent/host/output.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { verdictStatus } from "../../../node-agent/status/verdict/verdict.ts"
import { fileOf } from "../../../protocol/configuration/keys.ts"
import { describeTables } from "../../../protocol/configuration/lookup.ts"
import { catalogue } from "../../../protocol/events/catalogue.ts"
import { sections } from "../../bench/sections.ts"

const commands = await loadCommands()
const root = join(import.meta.dirname, "../../..")
const textOf = (path: string) => readFileSync(join(root, path), "utf8").trimEnd()
const scripts: Readonly<Record<string, string>> = JSON.parse(textOf("package.json")).scripts
const paths: Readonly<Record<string, object>> = JSON.parse(textOf("worker/openapi.json")).paths

it.each(["0.1.0", "0.2.0", "0.3.0", "0.4.0"])(
  "each name in the interface of %s is still there",
  async (release) => {
    const current = new Set([
      ...commands.flatMap(([name, command]) => [
        ...entriesOf(command).map(({ path }) => path.replace("quorumbeat", "command")),
        ...Object.keys(optionsBelow(command)).map((flag) => `flag ${name} --${flag}`),
      ]),
      ...Object.keys(scripts).map((name) => `script ${name}`),
      ...sections.map(({ name }) => `bench ${name}`),
      ...Object.entries(paths).flatMap(([path, methods]) =>
        Object.keys(methods).map((method) => `route ${method.toUpperCase()} ${path}`),
      ),
      ...Object.entries(catalogue).map(([kind, { severity }]) => `event ${kind} ${severity}`),
      ...describeTables({ heading: "cluster.toml", groups: fileOf(kinds).groups }).flatMap(
        ({ kind, heading, keys }) => Object.values(keys).map(({ name }) => `key ${kind ?? heading} ${name}`),
      ),
    ])
    const released = textOf(`test/fixtures/${release}/names/interface.txt`).split("\n")
    expect(released.filter((name) => !current.has(name))).toEqual([])
  },
)

it("the help of each command still has its released exit statuses", () => {
  const entries = commands.flatMap(([, command]) => entriesOf(command))
  for (const line of textOf("test/fixtures/0.4.0/names/exit-statuses.txt").split("\n")) {
    const [name, statuses = ""] = line.split(": ")
    const help = entries.find(({ path }) => path === `quorumbeat ${name}`)?.description.exitStatus
    expect(help?.match(/\d+/g), name).toEqual(expect.arrayContaining(statuses.split(" ")))
  }
})

it("the exit statuses that commands share have their released meanings", () => {
  expect(exitStatus).toMatchObject({ done: 0, failed: 1, usage: 2, unreachable: 3 })
  expect(verdictStatus).toMatchObject({ healthy: 0, degraded: 1, "no-rights": 2, hangs: 3 })
  expect(voteStatus).toMatchObject({ healthy: 0, degraded: 1, "no-rights": 2, unknown: 3 })
})

it("each npm script names files that exist", () => {
  const files = Object.values(scripts)
    .join(" ")
    .match(/\S+\.[jt]s\b/g)
  expect(files?.filter((file) => !existsSync(join(root, file)))).toEqual([])
})

it("the agent's API accepts each released command", () => {
  const bodies = textOf("test/fixtures/0.2.0/names/agent-routes.txt").match(/\{.*/g)
  expect(bodies?.filter((body) => parseCommand(body) === undefined)).toEqual([])
})
