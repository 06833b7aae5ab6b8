/**
 * This node's copy of the receivers from `quorumbeat alerts add`, in `receivers.json` (SPEC A30).
 *
 * For each name the entry with the highest stamp wins, so copies can be merged in any order. A removed
 * receiver keeps an entry without settings, so that a node that was down cannot bring it back.
 */
import { createHash, randomUUID } from "node:crypto"
import { readFileSync } from "node:fs"
import { rm } from "node:fs/promises"
import { join } from "node:path"
import * as v from "valibot"
import { codeOf, reasonOf } from "../../../protocol/result.ts"
import { replaceFile } from "../../host/files/replace.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { parseReceiver, type Receiver } from "../../paging/page.ts"

const entrySchema = v.object({
  name: v.string(),
  /** The wall time of the change, but always higher than that of the entry which it replaced. */
  stamp: v.pipe(v.number(), v.safeInteger()),
  /** Decides between equal stamps. */
  id: v.string(),
  settings: v.optional(v.record(v.string(), v.unknown())),
})
type Entry = v.InferOutput<typeof entrySchema>

const fileSchema = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({ format: v.literal(1), cluster: v.string(), entries: v.array(entrySchema) }),
)

export const receiversFileName = "receivers.json"

export class ReceiverStore {
  readonly file: string
  readonly #cluster: string
  #entries: readonly Entry[] = []
  #writing: Promise<unknown> = Promise.resolve()
  /** The same array until something changes. */
  receivers: readonly Receiver[] = []
  /** Equal on nodes with equal copies, and empty without entries. It does not depend on any secret. */
  digest = ""
  /** Why this node lacks receivers that it should have. */
  fault: string | undefined

  constructor(stateDirectory: string, cluster: string) {
    this.file = join(stateDirectory, receiversFileName)
    this.#cluster = cluster
    try {
      this.#use(this.#entriesIn(readFileSync(this.file, "utf8")))
    } catch (cause) {
      if (codeOf(cause) !== "ENOENT") this.fault = reasonOf(cause)
    }
  }

  /** Contains secrets. */
  get text(): string {
    return this.#textOf(this.#entries)
  }

  /** Stores a receiver, or with `undefined` removes it. If this rejects, nothing has changed. */
  set(name: string, settings: Receiver | undefined): Promise<void> {
    return this.#write(() => {
      const last = this.#entries.find((entry) => entry.name === name)?.stamp ?? 0
      return [{ name, stamp: Math.max(Math.round(wallNow()), last + 1), id: randomUUID(), settings }]
    })
  }

  /** Takes what is newer in the `text` of another node. If this rejects, nothing has changed. */
  merge(text: string): Promise<void> {
    return this.#write(() => this.#entriesIn(text))
  }

  #write(offered: () => readonly Entry[]): Promise<void> {
    const written = this.#writing.then(async () => {
      const entries = newestOf([...this.#entries, ...offered()])
      if (digestOf(entries) === this.digest) return
      // A leftover would keep its mode.
      await rm(`${this.file}.new`, { force: true })
      await replaceFile(this.file, this.#textOf(entries), { mode: 0o600, survives: "replacement" })
      this.#use(entries)
    })
    this.#writing = written.catch(() => undefined)
    return written
  }

  #use(entries: readonly Entry[]): void {
    this.#entries = entries
    this.digest = digestOf(entries)
    this.fault = undefined
    this.receivers = entries.flatMap(({ name, settings }) => {
      const read = settings && parseReceiver(settings, "private-allowed")
      if (read?.kind === "error") this.fault = `this release cannot use receiver ${name}: ${read.error[0]}`
      return read?.kind === "ok" ? [read.value] : []
    })
  }

  /** A machine may have belonged to another cluster before. */
  #entriesIn(text: string): readonly Entry[] {
    const read = v.safeParse(fileSchema, text)
    // The parser's message may quote a secret.
    if (!read.success) throw new Error("the list of receivers is damaged, or from a later release")
    return read.output.cluster === this.#cluster ? read.output.entries : []
  }

  #textOf(entries: readonly Entry[]): string {
    return `${JSON.stringify({ format: 1, cluster: this.#cluster, entries })}\n`
  }
}

/** One entry for each name, ordered by name. */
function newestOf(entries: readonly Entry[]): readonly Entry[] {
  const oldestFirst = entries.toSorted((a, b) => a.stamp - b.stamp || (a.id < b.id ? -1 : 1))
  const byName = new Map(oldestFirst.map((entry) => [entry.name, entry]))
  return [...byName.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

function digestOf(entries: readonly Entry[]): string {
  const ids = entries.map(({ id }) => id).join()
  return ids && createHash("sha256").update(ids).digest("hex").slice(0, 32)
}
