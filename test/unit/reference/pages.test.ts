/** The reference says what the code says. `RECORD=1` writes its tables. */
import { expect, it } from "vitest"
import { type Entry, entriesOf, optionsOf } from "../../../node-agent/cli/command-line/description.ts"
import { spellingOf } from "../../../node-agent/cli/command-line/help.ts"
import { loadGroups } from "../../../node-agent/cli/commands.ts"
import { phases, placements, roles } from "../../../node-agent/cli/explain/states.ts"
import { terms, verdicts } from "../../../node-agent/cli/explain/terms.ts"
import { fileBytesMax } from "../../../node-agent/host/files/toml-file.ts"
import { connectionsMax } from "../../../node-agent/host/http/http-server.ts"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { relayedCharactersMax } from "../../../protocol/witness/envelope.ts"
import {
  listMax,
  receiversMax,
  rulesBytesMax,
  rulesPartsMax,
} from "../../../worker/portable/alerts/rules/rules.ts"
import { code, expectGenerated, type Row, tableOf } from "../../support/pages/generated.ts"
import { readPage } from "../../support/pages/pages.ts"

const groups = await loadGroups()

it("lists every command and action with its options", () => {
  const sections = groups.map(({ title, commands }) => {
    const rows = commands.flatMap(([, command]) => entriesOf(command)).flatMap(commandRows)
    return `## ${title}\n\n${tableOf(["Command", "Purpose", "Options"], rows)}`
  })
  expectGenerated("docs/reference/commands.md", "commands", sections.join("\n"))
})

function commandRows({ path, description }: Entry): readonly Row[] {
  if (description.run === undefined) return []
  const options = (isRequired: boolean): readonly string[] =>
    Object.entries(optionsOf(description))
      .filter(([, { required = false }]) => required === isRequired)
      .map(([name, option]) => spellingOf(name, option))
  const usage = [...path.split(" ").slice(1), ...options(true), ...(description.words ?? [])]
  return [[code(usage.join(" ")), description.summary, options(false).map(code).join(" ")]]
}

it("lists the exit statuses that commands define", () => {
  const rows = groups
    .flatMap(({ commands }) => commands)
    .flatMap(([, command]) => [...Map.groupBy(entriesOf(command), (each) => each.description.exitStatus)])
    .flatMap(([statuses, entries]) => {
      // An action that inherits the statuses of its command is not named.
      const names = entries
        .filter(({ path }) => !entries.some((other) => path.startsWith(`${other.path} `)))
        .map(({ path }) => code(path.replace("quorumbeat ", "")))
      return statuses === undefined ? [] : [[names.join(", "), statuses.replaceAll(/\s+/g, " ")]]
    })
  expectGenerated("docs/reference/commands.md", "exit statuses", tableOf(["Command", "Exit status"], rows))
})

// `explain` also knows two words that only older releases print.
const { "no-mandate": _, "in-maintenance": __, ...reasonCodes } = placements

it.each([
  ["verdicts", "verdict.state", verdicts],
  ["states", "state", phases],
  ["reasons", "reason_code", reasonCodes],
  ["roles", "role", roles],
])("lists the %s of the status", (name, field, values) => {
  const rows = Object.entries(values).map(([value, { means }]) => [code(value), means])
  expectGenerated("docs/reference/status.md", name, tableOf([code(field), "Meaning"], rows))
})

it("has the terms that `explain` knows", () => {
  const rows = Object.entries(terms).toSorted(([a], [b]) => a.localeCompare(b, "en"))
  expectGenerated("docs/reference/glossary.md", "terms", tableOf(["Term", "Meaning"], rows))
})

it("lists every request that the witness serves", () => {
  type Methods = Readonly<Record<string, { readonly summary: string; readonly "x-scope"?: string }>>
  const { paths } = JSON.parse(readPage("worker/openapi.json"))
  const rows = Object.entries<Methods>(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { summary, "x-scope": scope = "none" }]) => [
      code(`${method.toUpperCase()} ${path.replace("/v1/clusters/{cluster}/", "…/")}`),
      scope,
      summary.replace(/(?<=: )quorumbeat .*/, code),
    ]),
  )
  expect(rows).not.toEqual([])
  expectGenerated("docs/reference/http-api.md", "requests", tableOf(["Request", "Scope", "Effect"], rows))
})

it("has the sizes that the code enforces", () => {
  const sizes = {
    sites: bounds.sites,
    nodes: bounds.nodes,
    "nodes of a site": bounds.nodesPerSite,
    "links of a node": bounds.links,
    tickets: bounds.tickets,
    services: bounds.services,
    "resources of a service": bounds.resources,
    "health checks": bounds.checks,
    "fence devices": bounds.fences,
    "bytes of `cluster.toml`": fileBytesMax,
    "characters of the compressed `cluster.toml` that the witness stores": relayedCharactersMax,
    "alert receivers": receiversMax,
    "alert routes": listMax,
    "bytes of alert rules": rulesBytesMax,
    "keys and values in alert rules": rulesPartsMax,
    "connections to a node's API, metrics, dashboard or `invite`": connectionsMax,
  }
  const rows = Object.entries(sizes).map(([what, size]) => [what, size.toLocaleString("en")])
  expectGenerated("docs/reference/sizes.md", "sizes", tableOf(["Number of", "At most"], rows))
})
