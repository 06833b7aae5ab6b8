/**
 * Tracks which witness key each node uses to verify replies during a key rotation (SPEC W20). This shows
 * operators when no node needs the old key any more. No lease depends on it.
 */
import type { NodeId } from "../../protocol/units.ts"

export interface SettingsTable {
  setting(name: string): string | undefined
  storeSetting(name: string, text: string): void
}

export class ReplyKeys {
  readonly #table: SettingsTable

  constructor(table: SettingsTable) {
    this.#table = table
  }

  /** Records that these nodes posted and trust `key`. Writes only if something changed. */
  note(nodes: readonly NodeId[], key: string): void {
    const known = this.#known()
    const changed = nodes.filter((node) => known[node] !== key)
    if (changed.length === 0) return
    const next = { ...known, ...Object.fromEntries(changed.map((node) => [node, key])) }
    try {
      this.#table.storeSetting("reply_keys", JSON.stringify(next))
    } catch (error) {
      // The next post tries again, and this one may carry a vote.
      console.error({ message: "a node's witness key could not be noted", error: String(error) })
    }
  }

  /** Whether the node's last post named this key. */
  knows(node: NodeId, key: string): boolean {
    return this.#known()[node] === key
  }

  #known(): Readonly<Record<string, string>> {
    return JSON.parse(this.#table.setting("reply_keys") ?? "{}")
  }
}
