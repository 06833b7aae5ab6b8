/**
 * The network between the locations of a set of machines. Each location has a switch and a subnet of its own, 10.98.N.0/24, and
 * a router joins them. Every packet from one location to another is delayed, so replication is too. A cut is silent: no
 * carrier is lost, and the router sends no ICMP errors.
 */
import { execFileSync } from "node:child_process"
import { join } from "node:path"
import { Child } from "../cluster/child.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Namespaces } from "../namespaces.ts"

export interface WanPlan {
  readonly locations: readonly string[]
  /** Time in ms from one location to another and back. Each direction takes half of it. */
  readonly roundTrip: number
  /** For the log. */
  readonly folder: string
}

const rules = `table ip wan {
  set cut { type ipv4_addr . ipv4_addr; flags interval; }
  chain through { type filter hook forward priority 0; ip saddr . ip daddr @cut drop; }
  chain own { type filter hook output priority 0; ip protocol icmp drop; }
}`

export class Wan {
  readonly #network: Namespaces
  readonly #locations: readonly string[]
  readonly #line: Child

  constructor(network: Namespaces, { locations, roundTrip, folder }: WanPlan) {
    this.#network = network
    this.#locations = locations
    // A delayed packet arrives on another interface than the one that leads to its sender.
    const anyPath = ["all", "default"].map((each) => `net.ipv4.conf.${each}.rp_filter=0`)
    this.#atRouter(["sysctl", "-qw", "net.ipv4.ip_forward=1", ...anyPath])
    const commands = [
      "tuntap add wan mode tun",
      "link set wan txqueuelen 10000 up",
      "route add default dev wan table 100",
      ...locations.flatMap((location) => [
        `link add ${this.#bridge(location)} up type bridge`,
        `addr add ${this.address(location, router)}/24 dev ${this.#bridge(location)}`,
        `rule add iif ${this.#bridge(location)} table 100`,
      ]),
    ]
    this.#atRouter(["ip", "-batch", "-"], commands.join("\n"))
    this.#atRouter(["nft", "-f", "-"], rules)
    this.#line = new Child({
      name: "delay line",
      // A busy machine must not add to the delay.
      program: [
        ...["ip", "netns", "exec", network.switchName, "chrt", "--rr", "70"],
        ...[process.execPath, join(import.meta.dirname, "delay-line.ts"), String(roundTrip / 2)],
      ],
      logFile: join(folder, "wan.log"),
    })
  }

  /** Resolves when packets pass. */
  async ready(): Promise<void> {
    await waitFor({ what: "the WAN carries packets", limit: 30_000 }, () => {
      if (!this.#line.isRunning) throw new Error(`the delay line ended: ${this.#line.lastWords()}`)
      return this.#atRouter(["ip", "link", "show", "wan"]).includes("LOWER_UP") || undefined
    })
  }

  /** `host`: the last number of the address. */
  address(location: string, host: number): string {
    return `10.98.${this.#number(location)}.${host}`
  }

  /** Plugs a machine into the switch of its location. It has to have an address of that subnet. */
  attach(machine: string, location: string): void {
    this.#atRouter(["ip", "link", "set", this.#network.portOf(machine), "master", this.#bridge(location)])
    const route = ["route", "replace", "10.98.0.0/16", "via", this.address(location, router)]
    this.#network.run(machine, "ip", route)
  }

  /** In both directions. Both locations still reach all others. */
  cut(one: string, other: string): void {
    this.cutDirection(one, other)
    this.cutDirection(other, one)
  }

  cutDirection(from: string, to: string): void {
    this.#atRouter([
      "nft",
      `add element ip wan cut { ${this.address(from, 0)}/24 . ${this.address(to, 0)}/24 }`,
    ])
  }

  /** The location reaches no other one. Its machines still reach each other. */
  isolate(location: string): void {
    for (const other of this.#locations) if (other !== location) this.cut(location, other)
  }

  /** Heals every cut. */
  repair(): void {
    this.#atRouter(["nft", "flush set ip wan cut"])
  }

  async end(): Promise<void> {
    await this.#line.kill()
  }

  #bridge(location: string): string {
    return `lan${this.#number(location)}`
  }

  #number(location: string): number {
    if (!this.#locations.includes(location)) throw new Error(`no location ${location}`)
    return this.#locations.indexOf(location) + 1
  }

  #atRouter(program: readonly string[], input = ""): string {
    const parameters = ["netns", "exec", this.#network.switchName, ...program]
    return execFileSync("ip", parameters, { encoding: "utf8", stdio: "pipe", input })
  }
}

/** The last number of the router's address in each subnet. */
const router = 254
