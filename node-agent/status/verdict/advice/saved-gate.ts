/** How to take the gate's tables out of a saved firewall (SPEC GN). */
import { shellWord } from "../../../../protocol/printable.ts"
import type { SavedGate } from "../../../core/step/events.ts"

const tables = "/^table (inet|arp) quorumbeat(-starting|-left)? [{]/,/^}/d"

/**
 * The command filters the file instead of listing the kernel's ruleset, which is empty if the file failed to
 * load. `sed -i` renames a complete copy over the file, so an error leaves the file as it was.
 */
export function savedGateRemedy({ file, isListing }: SavedGate): string {
  if (!isListing)
    return `edit ${file}, and remove the tables "quorumbeat", "quorumbeat-starting" and "quorumbeat-left"`
  const word = shellWord(file)
  return `sed -E -i --follow-symlinks '${tables}' ${word}`
}
