/**
 * Keeps `cluster.toml` in sync with the active configuration (SPEC LC7), for operators and for the next start
 * of a node that has lost its durable record.
 *
 * The durable record decides what runs, so a failed write is reported but harmless. All nodes write their
 * files at the same moment while the ring is running, so no node may block on the disk.
 */
import { readFile } from "node:fs/promises"
import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../protocol/result.ts"
import type { Millis } from "../../../protocol/units.ts"
import { textOfDocument } from "./configuration-document.ts"
import { replaceFile } from "./replace.ts"

/** The configuration file of a running agent. */
export class ConfigFile {
  readonly #path: string
  readonly #failed: (reason: string) => void
  #written: Promise<void> = Promise.resolve()

  constructor(path: string, failed: (reason: string) => void) {
    this.#path = path
    this.#failed = failed
  }

  /** Queues a write of the document's text behind any write in progress. */
  replace(document: string): void {
    this.#written = this.#written.then(async () => {
      const reason = await replaceConfigFile(this.#path, document)
      if (reason !== undefined) this.#failed(reason)
    })
  }

  /** Resolves when the file is written, or after `timeout`, because a failing disk may never respond. */
  async finish(timeout: Millis): Promise<void> {
    await Promise.race([this.#written, sleep(timeout, undefined, { ref: false })])
  }
}

/** Writes the text of the document to the file. Returns the reason if that fails, otherwise `undefined`. */
export async function replaceConfigFile(path: string, document: string): Promise<string | undefined> {
  const text = textOfDocument(document)
  if (text === undefined) return "the document cannot be read"
  const current = await readFile(path, "utf8").catch(() => undefined)
  if (current === text) return undefined
  return replaceFile(path, text, { mode: 0o644, survives: "content" }).then(() => undefined, reasonOf)
}
