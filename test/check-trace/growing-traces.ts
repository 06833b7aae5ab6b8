/** Follows the traces of running agents, reading each line once. */
import { NewLines } from "../support/new-lines.ts"
import { isOfInterest, mergeTraces, type Traces } from "./trace-file.ts"

export class GrowingTraces {
  readonly #files: readonly { readonly lines: NewLines; readonly kept: string[] }[]

  constructor(files: readonly string[]) {
    this.#files = files.map((file) => ({ lines: new NewLines(file), kept: [] }))
  }

  read(): Traces {
    const texts = this.#files.map(({ lines, kept }) => {
      kept.push(...lines.next().filter(isOfInterest))
      return kept.join("\n")
    })
    return mergeTraces(texts)
  }
}
