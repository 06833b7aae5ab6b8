/** Recognizes a monitor that connects to a virtual IP, and so passes on all nodes (SPEC S35.5). */
import { lookup } from "node:dns/promises"
import { readFile, stat } from "node:fs/promises"
import { gatedOf } from "../../../../protocol/configuration/kind.ts"
import type { DriverContext } from "../../../resources/context.ts"
import { kinds } from "../../../resources/kinds.ts"

const addressPattern = /\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[\da-f:]+/g
/** Only URLs and host options count, because any other word may be a password. */
const hostPattern = /(?::\/\/(?:[^\s/]*@)?|\s(?:-h|--host|--hostname)[ =])["']?([\w.-]+)/gi

/** Absolute paths, also inside the argument of `sh -c`. */
const pathPattern = /(?<![^\s"'=;])\/[\w./-]+/g
const scriptBytesMax = 65_536

export class MonitorTargets {
  readonly #context: DriverContext
  readonly #line: string
  readonly #addresses = new Set<string>()

  constructor(line: readonly string[], context: DriverContext) {
    this.#context = context
    this.#line = line.join(" ")
    this.resolve()
  }

  /** Runs in the background, because a stop must not wait for DNS or a disk. */
  resolve(): void {
    this.#search(this.#line)
    for (const path of this.#line.match(pathPattern) ?? [])
      scriptAt(path).then(
        (text) => this.#search(text),
        () => undefined,
      )
  }

  #search(text: string): void {
    for (const address of text.match(addressPattern) ?? []) this.#addresses.add(address)
    for (const [, name = ""] of text.matchAll(hostPattern))
      lookup(name, { all: true }).then(
        (found) => found.map(({ address }) => this.#addresses.add(address)),
        () => undefined,
      )
  }

  /** The address may belong to another service, such as one in `only_with`. */
  get hasVirtualIp(): boolean {
    const resources = this.#context.nodeResources?.() ?? this.#context.serviceResources ?? []
    return gatedOf({ resources }, kinds).some(
      (each) => "virtualIp" in each && this.#addresses.has(each.virtualIp.address),
    )
  }
}

/** Returns the code without comments. Empty for other files, and for OCF agents, which check locally. */
async function scriptAt(path: string): Promise<string> {
  const file = await stat(path)
  if (!file.isFile() || file.size === 0 || file.size > scriptBytesMax) return ""
  const text = await readFile(path, "utf8")
  const isScript = text.startsWith("#!") || path.endsWith(".sh")
  return isScript && !text.includes("<resource-agent") ? text.replace(/(^|\s)#.*/g, "$1") : ""
}
