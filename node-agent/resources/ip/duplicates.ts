/**
 * Finds another machine that has a virtual IP (SPEC G7.1).
 *
 * A switch with ARP suppression answers probes from its table, so it reports the last owner long after that
 * node has stopped. This node therefore records which hardware address answers while another node runs the
 * service. A later reply with that hardware address is a duplicate only if the machine answers a ping.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { NetworkInterface } from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { Neighbours } from "./neighbours.ts"

/**
 * Times in ms to wait for answers. Neighbours on the same network answer within 1 ms, and a takeover waits
 * this long. The answer to a ping needs an ARP exchange of its own.
 */
const probeTimeout = 10
const pingTimeout = 30
const poll = 2
/** This probe delays nothing. */
const ownerTimeout = 100
/** A silent owner is probed on this many consecutive statuses, and after that on one in this many. */
const ownerProbesMax = 16

/** A node that runs the service, at this epoch. */
export interface Owner {
  readonly node: string
  readonly epoch: string
}

export class Duplicates {
  readonly #address: string
  /** The hardware address with which each node last ran the service. */
  readonly #owners = new Map<string, string>()
  #latest = { epoch: "", statuses: 0, isKnown: false }

  constructor(address: string) {
    this.#address = address
  }

  /** The hardware address of a machine that has the address, or `undefined`. Throws `NativeFailure`. */
  async find(neighbours: Neighbours, isCancelled = () => false): Promise<string | undefined> {
    const known = [...this.#owners.values()]
    const claimants = await answersTo(neighbours, probeTimeout, isCancelled)
    const foreign = claimants.find((each) => !known.includes(each))
    if (foreign !== undefined) return foreign
    for (const claimant of claimants)
      if (!isCancelled() && !(await neighbours.isSilent(claimant, pingTimeout))) return claimant
    return undefined
  }

  /** To be called with each status in which another node runs the service. */
  isProbeDue({ epoch }: Owner): boolean {
    if (epoch !== this.#latest.epoch) this.#latest = { epoch, statuses: 0, isKnown: false }
    this.#latest.statuses += 1
    const { statuses, isKnown } = this.#latest
    return !isKnown && (statuses <= ownerProbesMax || statuses % ownerProbesMax === 0)
  }

  /** Throws `NativeFailure`. */
  async noteOwner(native: Native, on: NetworkInterface, { node, epoch }: Owner): Promise<void> {
    const [first, ...more] = await claimantsOf(native, on, this.#address)
    // If two machines answer, either may be a foreign host.
    if (first === undefined || more.length > 0 || epoch !== this.#latest.epoch) return
    this.#latest.isKnown = true
    this.#owners.set(node, first)
  }
}

/** The hardware addresses that answer a probe for the address. Throws `NativeFailure`. */
export function claimantsOf(
  native: Native,
  on: NetworkInterface,
  address: string,
): Promise<readonly string[]> {
  const neighbours = new Neighbours(native, on, address)
  return answersTo(neighbours, ownerTimeout).finally(() => neighbours.close())
}

async function answersTo(
  neighbours: Neighbours,
  timeout: number,
  isCancelled = () => false,
): Promise<readonly string[]> {
  neighbours.probe()
  const found = new Set<string>()
  for (let waited = 0; waited < timeout; waited += poll) {
    await sleep(poll)
    // A stop closes the sockets.
    if (isCancelled()) return []
    for (const claimant of neighbours.claimants()) found.add(claimant)
  }
  return [...found]
}
