/**
 * The manual pages. Those of commands have the text of `--help`, and quorumbeat(5) has the keys of
 * cluster.toml from the description that also reads the file.
 */

import { fileOf } from "../../protocol/configuration/keys.ts"
import { type DescribedTable, describeTables } from "../../protocol/configuration/lookup.ts"
import { profiles } from "../../protocol/configuration/profiles.ts"
import type { Keys } from "../../protocol/configuration/schema.ts"
import type { Command } from "../cli/command.ts"
import { commands } from "../cli/commands.ts"
import { defaultPaths } from "../cli/paths.ts"
import { kinds } from "../resources/kinds.ts"

/** By the name of the file, for example `quorumbeat-agent.1`. */
export async function manualPages(version: string): Promise<ReadonlyMap<string, string>> {
  const loaded = await Promise.all(
    Object.entries(commands).map(async ([name, load]) => [name, await load()] as const),
  )
  return new Map([
    ["quorumbeat.1", overview(version, loaded)],
    ...loaded.map(
      ([name, command]) => [`quorumbeat-${name}.1`, commandPage(version, name, command)] as const,
    ),
    ["quorumbeat.5", configurationPage(version)],
  ])
}

function overview(version: string, loaded: readonly (readonly [string, Command])[]): string {
  return page(version, "quorumbeat", 1, "high-availability cluster", [
    ...section("SYNOPSIS", [".B quorumbeat", ".I COMMAND", "[options]"]),
    ...section("DESCRIPTION", [
      plain("Keeps services running on exactly one of several machines."),
      ...loaded.flatMap(([name, { summary }]) => [
        ".TP",
        `.BR ${plain(`quorumbeat-${name}`)} (1)`,
        plain(summary),
      ]),
    ]),
    ...section("FILES", [
      ...entry(defaultPaths.config, "Configuration of the cluster, see quorumbeat(5)."),
      ...entry(defaultPaths.nodeKey, "Key of this node."),
      ...entry(defaultPaths.ringKey, "Key that all nodes share."),
      ...entry(defaultPaths.state, "What the node must not forget. Never copy or delete it."),
    ]),
  ])
}

function commandPage(version: string, name: string, { summary, help }: Command): string {
  const [usage = "", ...blocks] = help.split("\n\n")
  return page(version, `quorumbeat-${name}`, 1, summary, [
    ...section("SYNOPSIS", [
      ".nf",
      ...usage.split("\n").map((line) => plain(line.slice("Usage: ".length))),
      ".fi",
    ]),
    ".SH DESCRIPTION",
    ...blocks.flatMap(blockLines),
    ...section("SEE ALSO", [".BR quorumbeat (1),", ".BR quorumbeat (5)"]),
  ])
}

/** A paragraph or a table of `--help`, in which some beginnings make a section of their own. */
function blockLines(block: string): readonly string[] {
  const [, title, rest = ""] = /^(Exit status|Example): (.*)$/s.exec(block) ?? []
  if (title !== undefined) return section(title.toUpperCase(), [plain(rest)])
  const lines = block.split("\n")
  return lines.every((line) => line.startsWith("  ")) ? tableLines(lines) : [".PP", plain(block)]
}

/** Rows begin after two spaces, and what continues them is indented further. */
function tableLines(lines: readonly string[]): readonly string[] {
  return lines.flatMap((line) => {
    if (line.startsWith("   ")) return [plain(line.trim())]
    const [left = "", ...about] = line.trim().split(/ {2,}|(?<=^\d\.) /)
    return entry(left, about.join(" "))
  })
}

function configurationPage(version: string): string {
  const tables = describeTables({ heading: "cluster.toml", groups: fileOf(kinds).groups })
  return page(version, "quorumbeat", 5, "configuration of a cluster", [
    ...section("DESCRIPTION", [
      plain(
        `${defaultPaths.config} describes the whole cluster in TOML and is the same file on every node. ` +
          "`quorumbeat config check FILE` finds every mistake in it.",
      ),
    ]),
    ...tables.flatMap((table) => section(titleOf(table), keyLines(table))),
    ...section("SEE ALSO", [".BR quorumbeat (1),", `.BR ${plain("quorumbeat-config")} (1)`]),
  ])
}

function titleOf({ heading, kind }: DescribedTable): string {
  return kind === undefined ? heading : `${heading} with kind = "${kind}"`
}

function keyLines({ keys }: DescribedTable): readonly string[] {
  return Object.entries(keys).flatMap(([field, key]) => {
    const otherwise = key.isRequired ? "Required." : defaultText(field, key)
    return entry(key.name, `${key.about} ${upperFirst(key.value.expected)}. ${otherwise}`.trim())
  })
}

/** Each profile has its own timings. */
function defaultText(field: string, key: Keys[string]): string {
  const values = Object.entries(profiles).flatMap(([name, timings]) => {
    const value = new Map(Object.entries(timings)).get(field)
    if (value === undefined) return []
    return [`${name} ${key.name.endsWith("_ppm") ? value * 1_000_000 : value}`]
  })
  if (values.length > 0) return `Default by profile: ${values.join(", ")}.`
  return key.default === undefined ? "" : `Default: ${key.default}.`
}

function page(
  version: string,
  name: string,
  chapter: number,
  about: string,
  body: readonly string[],
): string {
  const head = `.TH "${name.toUpperCase()}" ${chapter} "" "quorumbeat ${version}" "Quorumbeat"`
  const title = section("NAME", [`${plain(name)} \\- ${plain(about)}`])
  return `${[head, ...title, ...body].join("\n")}\n`
}

function section(title: string, lines: readonly string[]): readonly string[] {
  return [`.SH "${plain(title).replaceAll('"', '""')}"`, ...lines]
}

function entry(left: string, about: string): readonly string[] {
  return [".TP", `\\fB${plain(left)}\\fR`, plain(about)]
}

/** Text that troff prints as it is. What stands between backticks becomes bold. */
function plain(text: string): string {
  return text
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replaceAll(/`([^`]+)`/g, "\\fB$1\\fR")
    .replaceAll(/^(?=[.'])/gm, "\\&")
}

function upperFirst(text: string): string {
  return `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`
}
