/** Edits `[timings]` in the text of `cluster.toml`, and says what a longer lease costs (SPEC T21). */

import { isSameData } from "../../../../protocol/canonical.ts"
import { leastWatchdogSeconds } from "../../../../protocol/configuration/checks/timings.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { grownTimings, raisedKeys } from "../../../../protocol/proof-sheet/lease-advice.ts"
import { isLeaseTooShort, largestRing, type RingSize } from "../../../../protocol/proof-sheet/next-ring.ts"
import { resetSurelyAfter } from "../../../../protocol/watchdog.ts"
import { readEditedText } from "../../../host/files/toml-file.ts"
import { EditFailure } from "./edit-failure.ts"
import { inline, TomlEditor } from "./toml-editor.ts"

/** Edits the table in place, with its comments. If its form does not allow that, writes a new one. */
export function withTimings(file: TomlEditor, wanted: Readonly<Record<string, unknown>>): TomlEditor {
  const pairs = Object.entries(wanted)
  if (pairs.length === 0) return file.remove(["timings"])
  const removed = Object.keys(file.get(["timings"]) ?? {}).filter((key) => !(key in wanted))
  try {
    const rest = removed.reduce((each, key) => each.remove(["timings", key]), file)
    return pairs.reduce((each, [key, value]) => each.set(["timings", key], value), rest)
  } catch (cause) {
    if (!(cause instanceof EditFailure)) throw cause
    const lines = ["[timings]", ...pairs.map(([key, value]) => `${key} = ${inline(value)}`)]
    return file.copy("timings", new TomlEditor(lines.join("\n")))
  }
}

/** `file` is that of `config`, enlarged so that a site has this ring. Raises what is too short for it. */
export function withTimingsFor(file: TomlEditor, config: ClusterConfig, ring: RingSize): TomlEditor {
  const timings = grownTimings(config, largestRing(config), ring)
  const raised = raisedKeys(config.timings, timings).map(({ key, to }) => [key, to])
  if (raised.length === 0) return file
  const written = Object.entries(file.get(["timings"]) ?? {})
  let edited = withTimings(file, Object.fromEntries([...written, ...raised]))
  const seconds = leastWatchdogSeconds(timings.lease)
  for (let index = 0; edited.get(["node", index]) !== undefined; index += 1) {
    const timeout = ["node", index, "watchdog", "timeout_s"]
    if (Number(edited.get(timeout)) < seconds) edited = edited.set(timeout, seconds)
  }
  return edited
}

/**
 * `text` is the file of `config` with more services, or more sites for a ticket, so reports take longer. A
 * lease that was already too short is left to the operator, who has a warning about it.
 */
export function withTimingsForServices(text: string, config: ClusterConfig): string {
  const next = readEditedText(text)
  // The caller reports an invalid file.
  if (next.kind === "error" || isLeaseTooShort(config.timings, largestRing(config))) return text
  const ring = largestRing(next.value)
  return isSameData(ring, largestRing(config))
    ? text
    : withTimingsFor(new TomlEditor(text), config, ring).text
}

/** One line about what `withTimingsFor` has raised between the two versions, or none. */
export function raisedTimingsLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  const raised = raisedKeys(from.timings, to.timings).map(
    (each) => `${each.key} from ${each.from} to ${each.to}`,
  )
  if (raised.length === 0) return []
  const longer = (field: "lease" | "pass" | "mandateTtl"): number => to.timings[field] - from.timings[field]
  const watchdogs = from.nodes.flatMap(({ id, watchdog: before }) => {
    const after = to.nodes.find((node) => node.id === id)?.watchdog
    if (before === undefined || after === undefined || after.timeout <= before.timeout) return []
    const wait =
      resetSurelyAfter(after.timeout, to.timings.rho) - resetSurelyAfter(before.timeout, to.timings.rho)
    return [{ seconds: after.timeout / 1_000, wait }]
  })
  const [slowest] = watchdogs.toSorted((a, b) => b.wait - a.wait)
  const delay = Math.max(longer("lease"), 2 * longer("pass"))
  const costs = [
    `a failover takes up to ${delay} ms longer`,
    ...(slowest ? [`one by watchdog ${Math.ceil(delay + slowest.wait)} ms`] : []),
    ...(longer("mandateTtl") > 0 && to.sites.length > 1
      ? [`one to another site ${longer("mandateTtl")} ms`]
      : []),
  ]
  const changes = [...raised, ...(slowest ? [`timeout_s of the watchdogs to ${slowest.seconds}`] : [])]
  return [
    `raised ${changes.join(", ")}, so that the death of a node restarts no service on the others; ${costs.join(", ")}`,
  ]
}
