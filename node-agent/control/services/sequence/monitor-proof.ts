/**
 * Remembers across boots that a monitor can tell a stopped resource from a running one (SPEC S35.6).
 * Otherwise a program that starts at boot and ignores its stop would look like a monitor that always passes.
 */
import { createHash } from "node:crypto"
import { existsSync } from "node:fs"
import { mkdir, readdir, rm, writeFile } from "node:fs/promises"
import { basename, dirname, join } from "node:path"
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import type { DriverContext } from "../../../resources/context.ts"
import type { Resource } from "../../../resources/resource.ts"

const folderName = "monitors"

/** No name can contain a tilde. */
const prefixOf = (service: string, resource: string): string => `${service}~${resource}~`

/** Writes and removals run in order, so that the last stop of a removed resource leaves no file behind. */
let changes: Promise<void> = Promise.resolve()

export class MonitorProof {
  readonly #path: string | undefined
  readonly #prefix: string
  readonly #context: DriverContext
  #isProven: boolean

  constructor({ config, monitorLine, isScripted }: Resource, context: DriverContext) {
    const { stateDirectory, service } = context
    // A changed command has to prove itself again.
    const digest = createHash("sha256")
      .update(JSON.stringify([monitorLine]))
      .digest("hex")
      .slice(0, 8)
    this.#prefix = prefixOf(service, config.name)
    this.#path = stateDirectory && join(stateDirectory, folderName, this.#prefix + digest)
    this.#context = context
    this.#isProven = !isScripted || (this.#path !== undefined && existsSync(this.#path))
    if (this.#isProven) this.#removeEarlier()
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
    changes = changes
      .then(() => mkdir(dirname(path), { recursive: true, mode: 0o700 }))
      .then(() => writeFile(path, "", { flush: true }))
      .catch((cause) => this.#context.log(`cannot write ${path}: ${reasonOf(cause)}`))
    this.#removeEarlier()
  }

  /** Removes the proofs of this resource's earlier monitor commands. */
  #removeEarlier(): void {
    const path = this.#path
    if (path !== undefined)
      removeProofs(dirname(path), (name) => name.startsWith(this.#prefix) && name !== basename(path))
  }
}

/** Removes, in the background, the proofs of all resources that these services do not have. */
export function keepProofsOf(stateDirectory: string, services: readonly ServiceConfig[]): void {
  const prefixes = services.flatMap(({ name, resources }) =>
    resources.map((each) => prefixOf(name, each.name)),
  )
  removeProofs(
    join(stateDirectory, folderName),
    (name) => !prefixes.some((prefix) => name.startsWith(prefix)),
  )
}

function removeProofs(folder: string, isObsolete: (name: string) => boolean): void {
  changes = changes
    .then(async () => {
      for (const name of (await readdir(folder)).filter(isObsolete)) await rm(join(folder, name))
    })
    // The folder may not exist yet. A file that cannot be removed is empty, and the next start tries again.
    .catch(() => undefined)
}
