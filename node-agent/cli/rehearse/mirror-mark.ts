/** Proves that a mirror carries data: a mark that is written before each switchover is read after it. */
import { randomUUID } from "node:crypto"
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { failure } from "../../host/output.ts"
import { mirrorOf } from "../../resources/directory/mirror-of.ts"
import type { AskMirror } from "../operator/mirror/ask.ts"

interface Placed {
  readonly name: string
  readonly owner?: string | undefined
}

export interface ReadMark {
  readonly service: string
  readonly written_on: string
  readonly read_on: string
}

export class MirrorMarks {
  readonly #services: readonly ServiceConfig[]
  readonly #ask: AskMirror
  readonly #written = new Map<string, { readonly node: string; readonly mark: string }>()

  constructor(services: readonly ServiceConfig[], ask: AskMirror) {
    this.#services = services
    this.#ask = ask
  }

  /** Throws if an owner cannot write its mark. */
  async write(placed: readonly Placed[]): Promise<void> {
    for (const { service, node, images } of this.#mirrorsOf(placed)) {
      const mark = randomUUID()
      this.#written.delete(service)
      const answer = await this.#ask(node, { verb: "mark", images, mark })
      if (answer.kind === "error")
        throw failure(`no mark was written to the mirror of ${service}: ${answer.error}`)
      this.#written.set(service, { node, mark })
    }
  }

  /** Throws unless each service that has moved finds its last mark. */
  async read(placed: readonly Placed[]): Promise<readonly ReadMark[]> {
    const read: ReadMark[] = []
    for (const { service, node, images } of this.#mirrorsOf(placed)) {
      const written = this.#written.get(service)
      if (written === undefined || written.node === node) continue
      const answer = await this.#ask(node, { verb: "mark", images })
      const what = `the mark that ${written.node} wrote to the mirror of ${service}`
      if (answer.kind === "error") throw failure(`${what} cannot be read: ${answer.error}`)
      if (answer.value.mark !== written.mark) throw failure(`${what} is not on ${node}`)
      read.push({ service, written_on: written.node, read_on: node })
    }
    return read
  }

  #mirrorsOf(placed: readonly Placed[]): readonly { service: string; node: string; images: string }[] {
    return placed.flatMap(({ name: service, owner: node }) => {
      const mirror = mirrorOf(this.#services.find(({ name }) => name === service))
      return mirror === undefined || node === undefined ? [] : { service, node, images: mirror.images }
    })
  }
}
