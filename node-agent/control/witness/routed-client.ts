/**
 * The witness client of an agent, whose machine may have virtual IPs (SPEC W25). It avoids them as source
 * addresses, and tells the core about its paths to the witness, the name servers and the other sites.
 */
import { isIP } from "node:net"
import { addressText, isWildcard } from "../../../protocol/configuration/address.ts"
import type { Destination, Path, PathReport } from "../../../protocol/frames/paths.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { loadNative, type Native } from "../../host/kernel/native.ts"
import { readingOnce } from "../../host/kernel/readings.ts"
import { nameServers } from "../../host/witness/name-servers.ts"
import { ownEntries, ownSourceFor, pathsTo, type Target } from "./paths.ts"
import { WitnessClient, type WitnessClientOptions } from "./witness-client.ts"

/** In ms. The routes are polled, because a router may get thousands of route notifications a second. */
const checkInterval = 10_000
/** More would not fit into a frame. */
const addressesMax = 64

export class RoutedWitnessClient extends WitnessClient {
  #options: WitnessClientOptions
  #native: Native | undefined
  #report: PathReport | undefined
  #problem = ""
  readonly #timer = setInterval(() => this.checkRoutes(), checkInterval).unref()

  constructor(options: WitnessClientOptions) {
    super(options)
    this.#options = options
    void loadNative().then((native) => {
      if (native.kind === "error") return
      this.#native = native.value
      this.preferSource((address) => this.#read((each) => ownSourceFor(each, address)))
      this.checkRoutes()
    })
  }

  override configure(config: WitnessClientOptions["config"]): void {
    super.configure(config)
    this.#options = { ...this.#options, config }
    this.checkRoutes()
  }

  override close(): void {
    clearInterval(this.#timer)
    super.close()
  }

  protected override checkRoutes(): void {
    const targets = [...this.#witnessTargets(), ...this.#siteTargets()]
    if (targets.length === 0 && this.#report === undefined) return
    const report = this.#read((native) => ({
      paths: targets.flatMap(([to, each]) => this.#pathsTo(native, to, each)),
      addresses: ownEntries(native)
        .slice(0, addressesMax)
        .map(({ bytes }) => addressText(bytes)),
    }))
    if (report === undefined || JSON.stringify(report) === JSON.stringify(this.#report)) return
    this.#report = report
    this.#options.emit({ kind: "paths-checked", report })
  }

  #witnessTargets(): readonly Targets[] {
    const { firstHop } = this
    if (firstHop === undefined) return []
    const { host, addresses, lastSource } = firstHop
    const witness: Targets = ["witness", addresses.map((address) => ({ address, lastSource }))]
    return isIP(host) ? [witness] : [witness, ["name-servers", nameServers().map((address) => ({ address }))]]
  }

  #siteTargets(): readonly Targets[] {
    const { config, self } = this.#options
    const { nodes = [], sites } = config
    const own = nodes.find(({ id }) => id === self.id)
    const bound = own?.wanBind ?? own?.wan
    const from = bound === undefined || isWildcard(bound) ? undefined : bound.host
    return sites
      .filter(({ name }) => name !== self.site)
      .map(({ name }) => [
        `site ${name}`,
        nodes.flatMap(({ site, wan }) => (site === name && wan ? [{ address: wan.host, from }] : [])),
      ])
  }

  #pathsTo(native: Native, to: Destination, targets: readonly Target[]): readonly Path[] {
    // The nodes of another site are the voter, and no dependency on the way to it.
    const paths = targets
      .flatMap((target) => pathsTo(native, target))
      .map((path) => ({ to, ...path, ...(to.startsWith("site ") && { server: undefined }) }))
    // A stopped service takes its routes along. The last ones then explain why there is none.
    if (paths.length === 0) return this.#report?.paths.filter((path) => path.to === to) ?? []
    return [...new Map(paths.map((path) => [JSON.stringify(path), path])).values()]
  }

  #read<Answer>(read: (native: Native) => Answer): Answer | undefined {
    const native = this.#native
    try {
      return native && readingOnce(() => read(native))
    } catch (cause) {
      const reason = reasonOf(cause)
      if (reason !== this.#problem) this.#options.log("warn", "routes-unreadable", { reason })
      this.#problem = reason
      return undefined
    }
  }
}

type Targets = readonly [Destination, readonly Target[]]
