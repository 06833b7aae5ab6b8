/** What a node must remember about its disk after a power cut, in files of one line each. */
import { writeFile } from "node:fs/promises"
import { replaceFile } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"

export type RecordName =
  /** The peer, while it has every write that this node has acknowledged as the primary (SPEC DR6). */
  | "shared"
  /** Why the disk may lack acknowledged writes although DRBD calls it consistent (SPEC DR7, DR8). */
  | "stale"
  /** The boot in which received writes may be only in the disk's volatile cache (SPEC DR8). */
  | "cached"
  /** The activation of the last primary that wrote to the disk. */
  | "epoch"
  /** The generations that the disk has left behind (SPEC DR5). */
  | "generations"
  | "minors"
  /** The two ends of the connection, without which DRBD cannot be told to end it. */
  | "endpoints"

export class Records {
  readonly #prefix: string
  readonly #values = new Map<RecordName, string>()
  /** Those whose value has not reached the disk. */
  readonly #unstored = new Set<RecordName>()
  #last: Promise<unknown> = Promise.resolve()

  /** The path of each file is the prefix and the record's name. */
  constructor(prefix: string) {
    this.#prefix = prefix
  }

  /** Empty if it was never set. */
  get(name: RecordName): string {
    const value = this.#values.get(name) ?? readOptional(this.#prefix + name)?.split("\n")[0] ?? ""
    this.#values.set(name, value)
    return value
  }

  /** `get` returns the value at once. It is durable when the promise resolves. */
  set(name: RecordName, value: string): Promise<void> {
    if (this.get(name) === value && !this.#unstored.has(name)) return Promise.resolve()
    this.#values.set(name, value)
    this.#unstored.add(name)
    const stored = this.#last.then(() => this.#store(name))
    this.#last = stored.catch(() => undefined)
    return stored
  }

  /** Creates the files that are missing, so that they can be changed on a full disk. */
  async reserve(...names: readonly RecordName[]): Promise<void> {
    for (const name of names) {
      if (readOptional(this.#prefix + name) === undefined) this.#unstored.add(name)
      await this.set(name, this.get(name))
    }
  }

  async #store(name: RecordName): Promise<void> {
    const value = this.get(name)
    await storeLine(this.#prefix + name, value)
    if (this.get(name) === value) this.#unstored.delete(name)
  }
}

/** On a full disk the file is overwritten in place, which needs no new block. Readers take its first line. */
export async function storeLine(path: string, line: string): Promise<void> {
  await replaceFile(path, `${line}\n`, { mode: 0o644, survives: "replacement" }).catch((cause) => {
    if (cause?.code !== "ENOSPC") throw cause
    return writeFile(path, `${line}\n`, { flag: "r+", flush: true })
  })
}
