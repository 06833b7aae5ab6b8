/**
 * The values that the agent raises on a server adopted without a restart. They are in `postgresql.auto.conf`
 * only until it first starts the server, because there they would hide later changes of `postgresql.conf`.
 */
import { join } from "node:path"
import { quoted } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import { editOwned } from "../owner.ts"
import type { Settings } from "../settings.ts"

/** Each line is repeated with this prefix, to tell it from one that ALTER SYSTEM writes later. */
const prefix = "quorumbeat.until_restart_"

export function hasUntilRestart({ settingsText }: Instance): boolean {
  return settingsText.includes(prefix)
}

/** Replaces the lines of an earlier call. */
export function setUntilRestart({ owner, data }: Instance, settings: Settings): void {
  const own = Object.entries(settings).map(([name, value]) => `${name} = ${quoted(value)}`)
  editOwned(owner, join(data, "postgresql.auto.conf"), (text) => {
    const lines = text.split("\n").filter((line) => line !== "")
    const earlier = lines.flatMap((line, index) =>
      line.startsWith(prefix) ? [index, lines.lastIndexOf(line.slice(prefix.length))] : [],
    )
    const kept = lines.filter((_, index) => !earlier.includes(index))
    return [...kept, ...own.flatMap((line) => [line, `${prefix}${line}`]), ""].join("\n")
  })
}
