/** Recognizes a monitor that connects to a virtual IP, and so passes on all nodes (SPEC S35.5). */
import { lookup } from "node:dns/promises"
import { gatedOf } from "../../../../../protocol/configuration/kind.ts"
import type { DriverContext } from "../../../../resources/context.ts"
import { kinds } from "../../../../resources/kinds.ts"

const addressPattern = /\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[\da-f:]+/g
/** Only URLs and host options count, because any other word may be a password. */
const hostPattern = /(?::\/\/(?:[^\s/]*@)?|\s(?:-h|--host|--hostname)[ =])["']?([\w.-]+)/gi

export class MonitorTargets {
  readonly #context: DriverContext
  readonly #names: readonly string[]
  readonly #addresses: Set<string>

  constructor(line: readonly string[], context: DriverContext) {
    const text = line.join(" ")
    this.#context = context
    this.#names = [...text.matchAll(hostPattern)].flatMap(([, name]) => name ?? [])
    this.#addresses = new Set(text.match(addressPattern))
    this.resolve()
  }

  /** Runs in the background, because a stop must not wait for DNS. */
  resolve(): void {
    for (const name of this.#names)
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
