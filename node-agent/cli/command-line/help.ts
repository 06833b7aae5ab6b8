/** The help of a command or action, as blocks that `--help` prints and the manual typesets. */

import { upperFirst } from "../../../protocol/wording.ts"
import { type Definition, definitions } from "../table.ts"
import { actionsOf, type Entry, entriesOf, type Option, optionsOf, placeholderOf } from "./description.ts"

export type Block =
  | { readonly kind: "text"; readonly title?: string; readonly text: string }
  /** Command lines. */
  | { readonly kind: "lines"; readonly title: string; readonly lines: readonly string[] }
  | { readonly kind: "table"; readonly title: string; readonly rows: readonly Definition[] }

export function helpOf(entry: Entry): string {
  const more =
    actionsOf(entry).size === 0 ? [] : [`Run \`${entry.path} ACTION --help\` for more about an action.`]
  return [...blocksOf(entry).map(textOf), ...more].join("\n\n")
}

function textOf(block: Block): string {
  switch (block.kind) {
    case "text":
      return block.title === undefined ? block.text : `${block.title}: ${block.text}`
    case "lines":
      return `${block.title}: ${block.lines.join(`\n${" ".repeat(block.title.length + 2)}`)}`
    case "table":
      return `${block.title}:\n${definitions(block.rows)}`
  }
}

const usualExitStatus = "0 success; 1 refused or failed, with the reason; 2 usage error; 3 agent unreachable."

export function blocksOf(entry: Entry): readonly Block[] {
  const { summary, about = sentenceOf(summary), notes, exitStatus = usualExitStatus } = entry.description
  const examples = entriesOf(entry).flatMap(({ description }) => description.examples ?? [])
  const actions = [...actionsOf(entry)].map(([name, { description }]): Definition => {
    const words = description.actions === undefined ? (description.words ?? []) : ["ACTION"]
    return [[name, ...words].join(" "), description.summary]
  })
  const blocks: readonly (Block | false)[] = [
    { kind: "lines", title: "Usage", lines: usageOf(entry) },
    { kind: "text", text: about },
    actions.length > 0 && { kind: "table", title: "Actions", rows: actions },
    ...optionBlocks(entry),
    examples.length > 0 && {
      kind: "lines",
      title: examples.length === 1 ? "Example" : "Examples",
      lines: examples.map((example) => `quorumbeat ${example}`),
    },
    notes !== undefined && { kind: "text", text: notes },
    { kind: "text", title: "Exit status", text: exitStatus },
  ]
  return blocks.filter((block) => block !== false)
}

function sentenceOf(summary: string): string {
  return `${upperFirst(summary)}.`
}

function usageOf({ path, description }: Entry): readonly string[] {
  const options = Object.entries(optionsOf(description))
  const own = [
    path,
    ...options.filter(([, { required }]) => required).map(([name, option]) => spellingOf(name, option)),
    ...(options.some(([, { required }]) => !required) ? ["[options]"] : []),
    ...(description.words ?? []),
  ]
  return [
    ...(description.actions === undefined ? [] : [`${path} ACTION [options]`]),
    ...(description.run === undefined ? [] : [own.join(" ")]),
  ]
}

/** One table for each set of actions that have the same options. The options of all actions come first. */
function optionBlocks(entry: Entry): readonly Block[] {
  const runnable = entriesOf(entry).filter(({ description }) => description.run !== undefined)
  const uses = runnable.flatMap(({ path, description }) =>
    Object.entries(optionsOf(description)).map(([name, option]) => ({
      user: path.slice(entry.path.length + 1) || "the command without an action",
      row: rowOf(name, option),
    })),
  )
  const rows = [...Map.groupBy(uses, ({ row }) => row.join()).values()].flatMap((same) => {
    const users = same.map(({ user }) => user).join(", ")
    const title = same.length === runnable.length ? "Options" : `Options of ${users}`
    return same.slice(0, 1).map(({ row }) => ({ title, row }))
  })
  return [...Map.groupBy(rows, ({ title }) => title)]
    .toSorted(([a], [b]) => Number(b === "Options") - Number(a === "Options"))
    .map(([title, same]) => ({ kind: "table", title, rows: same.map(({ row }) => row) }))
}

function rowOf(name: string, option: Option): Definition {
  const short = option.short === undefined ? "" : `-${option.short}, `
  const initial = [option.default ?? []].flat().join(", ")
  return [
    `${short}${spellingOf(name, option)}`,
    initial === "" ? option.about : `${option.about} (default ${initial})`,
  ]
}

export function spellingOf(name: string, option: Option): string {
  return `--${name} ${placeholderOf(option) ?? ""}`.trimEnd()
}
