/** Writes a draft as the text of a complete `cluster.toml`. Text from the input never becomes syntax. */

import { profiles } from "../../../protocol/configuration/profiles.ts"
import { oneLine } from "../../../protocol/printable.ts"
import { largestRing } from "../../../protocol/proof-sheet/next-ring.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { referenceComment } from "../config/text/cluster-text.ts"
import { watchdogSeconds } from "../config/text/service-text.ts"
import { withTimingsFor } from "../config/text/timings-text.ts"
import { inline, TomlEditor } from "../config/text/toml-editor.ts"
import { wrap } from "../table.ts"
import type { Draft, DraftNode, DraftService, Table } from "./draft.ts"

const site = "main"

export function draftText(draft: Draft): string {
  const { cluster = "main", profile, timings, nodes, checks, services, fences, questions } = draft
  const tieBreaker = hasEvenVotes(draft) ? (draft.tieBreaker ?? nodes[0]?.name) : undefined
  const parts = [
    [
      "# An imported draft. `quorumbeat import --help` says how it becomes a cluster.",
      "# The public keys are placeholders. Each node gets its key and its id when it joins.",
      referenceComment,
    ].join("\n"),
    ...questions.map((question) => comment(`To do: ${question}`)),
    pairs({ cluster, version: 1, profile }),
    ...(timings === undefined ? [] : [`[timings]\n${pairs(timings)}`]),
    table("site", { name: site, tie_breaker: tieBreaker }),
    ...nodes.map((node, index) => nodeTable(node, index + 1, draft)),
    ...checks.map((check) => table("check", check)),
    ...services.flatMap(serviceTables),
    ...fences.map((fence) => table("fence", fence)),
  ]
  const text = `${parts.join("\n\n")}\n`
  const read = readEditedText(text)
  // The caller reports an invalid draft.
  if (read.kind === "error") return text
  return withTimingsFor(new TomlEditor(text), read.value, largestRing(read.value)).text
}

export function hasEvenVotes({ nodes }: Draft): boolean {
  return nodes.reduce((sum, { keys }) => sum + Number(keys?.votes ?? 1), 0) % 2 === 0
}

function nodeTable(
  { name, links, keys }: DraftNode,
  id: number,
  { services, profile, timings }: Draft,
): string {
  const needsWatchdog = services.some(
    ({ keys: { proof, nodes } }) => proof === "watchdog" && (!Array.isArray(nodes) || nodes.includes(name)),
  )
  const seconds = watchdogSeconds(
    timings?.lease_ms ?? profiles[profile === "relaxed" ? profile : "industrial"].lease,
  )
  const watchdog = needsWatchdog ? { timeout_s: seconds, on_demand: true } : undefined
  const placeholder = `placeholder-${id}-`.padEnd(43, "0")
  return table("node", { id, name, site, links, public_key: placeholder, watchdog, ...keys })
}

function serviceTables({ name, keys, resources, notes = [] }: DraftService): readonly string[] {
  return [
    [...notes.map(comment), table("service", { name, ...keys })].join("\n"),
    ...resources.map((resource) => table("service.resource", resource)),
  ]
}

function table(header: string, keys: Table): string {
  return `[[${header}]]\n${pairs(keys)}`
}

function pairs(keys: Table): string {
  return Object.entries(keys)
    .flatMap(([key, value]) => (value === undefined ? [] : `${key} = ${inline(value)}`))
    .join("\n")
}

function comment(text: string): string {
  return wrap(oneLine(text), 110)
    .map((line) => `# ${line}`)
    .join("\n")
}
