/**
 * Remembers across boots that a monitor can tell a stopped resource from a running one (SPEC S35.6).
 * Otherwise a program that starts at boot and ignores its stop would look like a monitor that always passes.
 */
import { createHash } from "node:crypto"
import { existsSync } from "node:fs"
import { mkdir, writeFile } from "node:fs/promises"
import { dirname, join } from "node:path"
import { reasonOf } from "../../../../../protocol/result.ts"
import type { DriverContext } from "../../../../resources/context.ts"
import type { Resource } from "../../../../resources/resource.ts"

export class MonitorProof {
  readonly #path: string | undefined
  readonly #context: DriverContext
  #isProven: boolean

  constructor({ config, monitorLine, isScripted }: Resource, context: DriverContext) {
    const { stateDirectory, service } = context
    // A changed command has to prove itself again.
    const digest = createHash("sha256")
      .update(JSON.stringify([monitorLine]))
      .digest("hex")
      .slice(0, 8)
    this.#path = stateDirectory && join(stateDirectory, "monitors", `${service}~${config.name}~${digest}`)
    this.#context = context
    this.#isProven = !isScripted || (this.#path !== undefined && existsSync(this.#path))
  }

  get isProven(): boolean {
    return this.#isProven
  }

  /** Writes in the background, because a stop must not wait for the disk. */
  prove(): void {
    if (this.#isProven) return
    this.#isProven = true
    const path = this.#path
    if (path === undefined) return
    mkdir(dirname(path), { recursive: true, mode: 0o700 })
      .then(() => writeFile(path, "", { flush: true }))
      .catch((cause) => this.#context.log(`cannot write ${path}: ${reasonOf(cause)}`))
  }
}
