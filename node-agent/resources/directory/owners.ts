/**
 * Compares the owners of a mirror's files with the users and groups of a node (SPEC MD8). A file system
 * stores numbers, so on a node with other ones the program cannot open its files, or another user can.
 */
import { isSameData } from "../../../protocol/canonical.ts"
import type { InstanceNote } from "../../core/step/replica.ts"
import { idOf, type Owner } from "./survey.ts"

export interface OwnerMismatch {
  readonly text: string
  /** Gives the node the number of the files. */
  readonly command: string
}

export const ownersManual = "docs/how-to/set-up/mirrored-directories.md#owners"

const databases = {
  passwd: { word: "user", add: "useradd -r -u", change: "usermod -u" },
  group: { word: "group", add: "groupadd -r -g", change: "groupmod -g" },
}

/** As the key `owners` has them. Low numbers come first, because those are the users of programs. */
export function ownerEntries(owners: readonly Owner[]): readonly string[] {
  const entries = owners
    .filter(({ id }) => id !== 0)
    .toSorted((a, b) => a.id - b.id || a.database.localeCompare(b.database))
    .map(({ database, name, id }) => `${databases[database].word}:${name}:${id}`)
  return [...new Set(entries)]
}

/** Rejects if a lookup fails. `places` says where each of the two numbers is found. */
export async function ownerMismatches(
  entries: readonly string[],
  lookUp = idOf,
  places = { files: "in the mirror", node: "on this node" },
): Promise<readonly OwnerMismatch[]> {
  const mismatches: OwnerMismatch[] = []
  for (const entry of entries) {
    const [word, name = "", id] = entry.split(":")
    const database = word === "user" ? "passwd" : "group"
    const found = await lookUp({ database, name })
    if (found === Number(id)) continue
    const { add, change } = databases[database]
    mismatches.push({
      text: `${word} ${name} is ${id} ${places.files}, and ${found ?? "does not exist"} ${places.node}`,
      command: `${found === undefined ? add : change} ${id} ${name}`,
    })
  }
  return mismatches
}

/** Time in ms between two comparisons. */
const compareInterval = 60_000
/** A note has room for a user and its group. The others follow when these are repaired. */
const shownMax = 2

/** Compares in the background, because a lookup may wait for a directory server. */
export class OwnerWatch {
  readonly #lookUp: typeof idOf
  #entries: readonly string[] = []
  #mismatches: readonly OwnerMismatch[] = []
  #compareAt = 0
  #isComparing = false

  constructor(lookUp = idOf) {
    this.#lookUp = lookUp
  }

  /** Returns the result of the last comparison, and begins another if one is due. */
  note(entries: readonly string[] = [], now = performance.now()): Omit<InstanceNote, "topic"> | undefined {
    if (!this.#isComparing && (now >= this.#compareAt || !isSameData(entries, this.#entries))) {
      this.#entries = entries
      this.#compareAt = now + compareInterval
      void this.#compare()
    }
    const shown = this.#mismatches.slice(0, shownMax)
    if (shown.length === 0) return undefined
    return {
      effect: "no-failover",
      text: shown.map(({ text }) => text).join("; "),
      fix: `On that node, run ${shown.map(({ command }) => command).join(" and ")}: see ${ownersManual}`,
    }
  }

  async #compare(): Promise<void> {
    this.#isComparing = true
    // A lookup that has failed says nothing about the numbers, so the last result holds.
    this.#mismatches = await ownerMismatches(this.#entries, this.#lookUp).catch(() => this.#mismatches)
    this.#isComparing = false
  }
}
