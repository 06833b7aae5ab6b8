/** The reference has the tables that the description of the keys gives. `RECORD=1` writes them. */

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, test } from "vitest"
import { plainOfText } from "../../../../node-agent/host/files/toml-file.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { fileOf } from "../../../../protocol/configuration/keys.ts"
import { type DescribedTable, describeTables } from "../../../../protocol/configuration/lookup.ts"
import { profiles } from "../../../../protocol/configuration/profiles.ts"
import type { Keys } from "../../../../protocol/configuration/schema.ts"
import { gradeOf } from "../../../../protocol/proof-sheet/grade.ts"
import { accepted, oneSite, parse } from "../../../support/config-builder.ts"

const path = join(import.meta.dirname, "../../../../docs/reference/configuration.md")
const profileNames = ["industrial", "energy", "fast", "relaxed"] as const
const isRecording = process.env.RECORD === "1"
const described = describeTables({ heading: "cluster.toml", groups: fileOf(kinds).groups })

describe("docs/reference/configuration.md", () => {
  if (isRecording) writeFileSync(path, recorded(readFileSync(path, "utf8")))
  const page = readFileSync(path, "utf8")

  test.each(described.map((table) => [titleOf(table), table] as const))(
    "%s has each of its keys",
    (title, table) => {
      expect(tableBelow(page, `\`${title}\``, "Key")).toEqual(rowsOf(table))
    },
  )

  test("every kind of value with a name is explained", () => {
    expect(tableBelow(page, "Values", "Value")).toEqual(valueRows())
  })

  test.each(profileNames)("the lease and the bound on a takeover under the profile %s", (profile) => {
    const address = { kind: "ip", name: "address", address: "10.0.0.50/24" }
    const config = accepted(
      parse({ ...oneSite(3), profile, service: [{ name: "web", resource: [address] }] }),
    )
    const takeover = config.services.map((each) => gradeOf(config, each).takeover.node)[0]
    expect(page).toContain(`\n| \`${profile}\` | ${config.timings.lease} ms | ${takeover} ms |`)
  })

  test("the examples together are one configuration", () => {
    const examples = [...page.matchAll(/^```toml\n(.*?)^```$/gms)].map(([, text]) => text)
    expect(accepted(parse(plainOfText(examples.join("\n")))).services).toHaveLength(4)
  })
})

function titleOf({ heading, kind }: DescribedTable): string {
  return kind === undefined ? heading : `kind = "${kind}"`
}

function rowsOf({ heading, keys }: DescribedTable): readonly string[] {
  return heading === "[timings]"
    ? timingRows(keys)
    : [
        ...header("Key", "Value", "Default", "Meaning"),
        ...Object.values(keys).map((key) =>
          row(`\`${key.name}\``, valueText(key.value), defaultText(key), key.about),
        ),
      ]
}

/** Each profile has its own defaults. */
function timingRows(keys: Keys): readonly string[] {
  return [
    ...header("Key", "Value", ...profileNames.map((name) => `\`${name}\``), "Meaning"),
    ...Object.entries(keys).map(([field, key]) => {
      const defaults = profileNames.map((name) => {
        const value = new Map(Object.entries(profiles[name])).get(field) ?? Number.NaN
        return String(key.name.endsWith("_ppm") ? value * 1_000_000 : value)
      })
      return row(`\`${key.name}\``, valueText(key.value), ...defaults, key.about)
    }),
  ]
}

function valueRows(): readonly string[] {
  const named = described
    .flatMap(({ keys }) => Object.values(keys))
    .flatMap(({ value }) => (value.type === undefined ? [] : [row(value.type, value.expected)]))
  return [...header("Value", "Is"), ...new Set(named)]
}

function valueText({ type, expected, tables }: Keys[string]["value"]): string {
  if (expected === "a table") return `\`${tables?.heading}\``
  return code(type ?? expected.replace("a whole number from ", ""))
}

function defaultText({ isRequired, default: text = "" }: Keys[string]): string {
  return isRequired ? "required" : code(text)
}

/** Texts and headings of tables as code. */
function code(text: string): string {
  return text.replace(/"[^"]*"|\[\[[^\]]*\]\]/g, "`$&`")
}

function header(...cells: readonly string[]): readonly string[] {
  return [row(...cells), row(...cells.map(() => "---"))]
}

function row(...cells: readonly string[]): string {
  return `| ${cells.join(" | ")} |`
}

/** The lines of the first table below a heading whose first column is `column`. */
function tableBelow(page: string, title: string, column: string): readonly string[] {
  const { lines, from, to } = placeOf(page, title, column)
  return lines.slice(from, to)
}

function placeOf(page: string, title: string, column: string) {
  const lines = page.split("\n")
  const heading = lines.findIndex((line) => /^#+ /.test(line) && line.endsWith(` ${title}`))
  const end = lines.findIndex((line, index) => index > heading && /^##+ /.test(line))
  const from = lines.findIndex((line, index) => index > heading && line.startsWith(`| ${column} |`))
  if (heading === -1 || from === -1 || (end !== -1 && from > end)) return { lines, from: 0, to: 0 }
  const length = lines.slice(from).findIndex((line) => !line.startsWith("|"))
  return { lines, from, to: from + length }
}

function recorded(page: string): string {
  const tables = [
    ...described.map((table) => [`\`${titleOf(table)}\``, "Key", rowsOf(table)] as const),
    ["Values", "Value", valueRows()] as const,
  ]
  return tables.reduce((text, [title, column, rows]) => {
    const { lines, from, to } = placeOf(text, title, column)
    return [...lines.slice(0, from), ...rows, ...lines.slice(to)].join("\n")
  }, withNewKinds(page))
}

/** A kind missing from the page gets a heading and an empty table after those of the other kinds. */
function withNewKinds(page: string): string {
  const sections = described
    .filter((table) => table.kind !== undefined && !page.includes(`\n### \`${titleOf(table)}\`\n`))
    .map((table) => `\n### \`${titleOf(table)}\`\n\n| Key |\n`)
  return page.replace(/(?=\n## `\[\[check\]\]`)/, sections.join(""))
}
