/**
 * Generates the manual pages. Command pages use the `--help` text, and quorumbeat(5) lists the keys of
 * cluster.toml from the same schema that parses the file.
 */

import { fileOf } from "../../protocol/configuration/keys.ts"
import { type DescribedTable, describeTables } from "../../protocol/configuration/lookup.ts"
import { profiles } from "../../protocol/configuration/profiles.ts"
import type { Keys } from "../../protocol/configuration/schema.ts"
import { defaultPaths } from "../../protocol/default-paths.ts"
import { upperFirst } from "../../protocol/wording.ts"
import { type Entry, entriesOf } from "../cli/command-line/description.ts"
import { type Block, blocksOf } from "../cli/command-line/help.ts"
import { firstExamples } from "../cli/command-line/overview.ts"
import { type Group, loadCommands, loadGroups } from "../cli/commands.ts"
import { kinds } from "../resources/kinds.ts"

/** Returns the pages by file name, for example `quorumbeat-agent.1`. */
export async function manualPages(version: string): Promise<ReadonlyMap<string, string>> {
  const loaded = await loadCommands()
  return new Map([
    ["quorumbeat.1", overview(version, await loadGroups())],
    ...loaded.map(
      ([name, command]) => [`quorumbeat-${name}.1`, commandPage(version, name, command)] as const,
    ),
    ["quorumbeat.5", configurationPage(version)],
  ])
}

function overview(version: string, groups: readonly Group[]): string {
  return page(version, "quorumbeat", 1, "high-availability cluster", [
    ...section("SYNOPSIS", [".B quorumbeat", ".I COMMAND", "[options]"]),
    ...section("DESCRIPTION", [
      plain("Keeps services running on exactly one of several machines."),
      ...groups.flatMap(({ title, commands }) => [
        `.SS "${plain(title)}"`,
        ...commands.flatMap(([name, { description }]) => [
          ".TP",
          `.BR ${plain(`quorumbeat-${name}`)} (1)`,
          plain(description.summary),
        ]),
      ]),
    ]),
    ...section(
      "EXAMPLES",
      firstExamples.flatMap(([line, purpose]) => entry(`quorumbeat ${line}`, purpose)),
    ),
    ...section("FILES", [
      ...entry(defaultPaths.config, "The cluster configuration; see quorumbeat(5)."),
      ...entry(defaultPaths.nodeKey, "This node's private key."),
      ...entry(defaultPaths.ringKey, "The ring key, shared by all nodes."),
      ...entry(defaultPaths.state, "The node's durable state. Never copy or delete it."),
    ]),
  ])
}

/** The help of the command, followed by the help of each of its actions. */
function commandPage(version: string, name: string, command: Entry): string {
  const [, ...actions] = entriesOf(command)
  const [usage, ...rest] = blocksOf(command)
  return page(version, `quorumbeat-${name}`, 1, command.description.summary, [
    ...section("SYNOPSIS", usage === undefined ? [] : bodyOf(usage)),
    ...section(
      "DESCRIPTION",
      rest.flatMap((block) => titled(block.title?.toUpperCase(), ".SH", block)),
    ),
    ...actions.flatMap((action) =>
      section(
        action.path.toUpperCase(),
        blocksOf(action).flatMap((block) => titled(block.title, ".SS", block)),
      ),
    ),
    ...section("SEE ALSO", [".BR quorumbeat (1),", ".BR quorumbeat (5)"]),
  ])
}

function titled(title: string | undefined, macro: string, block: Block): readonly string[] {
  return [...(title === undefined ? [] : [`${macro} "${plain(title)}"`]), ...bodyOf(block)]
}

function bodyOf(block: Block): readonly string[] {
  switch (block.kind) {
    case "text":
      return block.text
        .split("\n\n")
        .flatMap((text) => (/^ {2}/m.test(text) ? verbatim(text) : [".PP", plain(text)]))
    case "lines":
      return verbatim(block.lines.join("\n"))
    case "table":
      return block.rows.flatMap(([term, about]) => entry(term, about))
  }
}

function verbatim(text: string): readonly string[] {
  return [".PP", ".nf", plain(text), ".fi"]
}

function configurationPage(version: string): string {
  const tables = describeTables({ heading: "cluster.toml", groups: fileOf(kinds).groups })
  return page(version, "quorumbeat", 5, "cluster configuration file", [
    ...section("DESCRIPTION", [
      plain(
        `${defaultPaths.config} describes the whole cluster in TOML and is the same file on every node. ` +
          "`quorumbeat config check FILE` reports all errors in it.",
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

/** Escapes text for troff. Text between backticks becomes bold. */
function plain(text: string): string {
  return text
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replaceAll(/`([^`]+)`/g, "\\fB$1\\fR")
    .replaceAll(/^(?=[.'])/gm, "\\&")
}
