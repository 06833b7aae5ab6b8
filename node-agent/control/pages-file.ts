/** Reads and writes `pages.json`. A node whose site has sent no page never writes it. */
import { join } from "node:path"
import { replaceFile } from "../host/files/replace.ts"
import { readOptional } from "../host/kernel/optional-files.ts"
import { idlePager, type Pager } from "../paging/pager.ts"
import { restoredPager, storedPages } from "../paging/stored.ts"

export class PagesFile {
  readonly #path: string
  readonly #cluster: string
  #stored: string
  #isWriting = false

  constructor(stateDirectory: string, cluster: string, name = "pages.json") {
    this.#path = join(stateDirectory, name)
    this.#cluster = cluster
    this.#stored = readOptional(this.#path) ?? storedPages(idlePager, cluster)
  }

  /** A damaged file counts as empty, and is replaced. */
  restore(): Pager {
    return restoredPager(this.#stored) ?? idlePager
  }

  /** Call about once a second, because a write that was skipped or has failed is not repeated otherwise. */
  async keep(pager: Pager): Promise<void> {
    const text = storedPages(pager, this.#cluster)
    if (this.#isWriting || text === this.#stored) return
    this.#isWriting = true
    try {
      await replaceFile(this.#path, text, { mode: 0o600, survives: "replacement" })
      this.#stored = text
    } catch {
      // The status already reports a state directory that is full or failing.
    }
    this.#isWriting = false
  }
}
