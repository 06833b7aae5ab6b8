/**
 * Finds servers that stream under the name of a node's standby, such as one that was started from a snapshot
 * of it (SPEC PG32). PostgreSQL knows a standby only by that name, so such a copy can confirm commits.
 *
 * An address alone proves nothing, because of NAT. Nor do two WAL senders, because a standby that reconnects
 * leaves its old one behind for a while. The proof is that two with the same name both get replies.
 */
import { addressBytes } from "../../../../protocol/configuration/address.ts"
import { tryOr } from "../../../../protocol/result.ts"
import { type AdjustedInstant, elapsed } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { Instance } from "../instance.ts"
import { literal } from "../session.ts"

interface Sender {
  readonly pid: string
  readonly name: string
  readonly address: string
  readonly repliedAt: string
}

interface Copy {
  readonly name: string
  readonly address: string
  /** The node's own standby comes from one of the node's addresses, and this one does not. */
  readonly isCertain: boolean
  readonly seenAt: AdjustedInstant
}

/** The address of a row of `pg_stat_replication`. */
export const senderAddress = "coalesce(host(client_addr), 'the local socket')"

const query = `SELECT pid, application_name, ${senderAddress}, reply_time FROM pg_stat_replication
  WHERE reply_time IS NOT NULL`

/** Time in ms for which a copy is remembered. It reconnects, and an idle one replies every 10 s. */
const memory = 30_000

export class Senders {
  readonly #instance: Instance
  /** By name, its senders when they were first seen together. */
  #together = new Map<string, readonly Sender[]>()
  #copies: readonly Copy[] = []

  constructor(instance: Instance) {
    this.#instance = instance
  }

  isCopy(name: string, address: string): boolean {
    return this.#copies.some((each) => each.isCertain && each.name === name && each.address === address)
  }

  async check(role: "primary" | "replica"): Promise<void> {
    const rows = role === "primary" ? await this.#instance.query(query) : []
    const senders = rows.map(([pid = "", name = "", address = "", repliedAt = ""]) => {
      return { pid, name, address, repliedAt }
    })
    const now = monotonicNow()
    const before = this.#together
    this.#together = new Map()
    this.#copies = this.#copies
      .map((copy) => (copy.isCertain && senders.some(isLike(copy)) ? { ...copy, seenAt: now } : copy))
      .filter(({ seenAt }) => role === "primary" && elapsed(seenAt, now) < memory)
    for (const [name, group] of Map.groupBy(senders, (each) => each.name))
      if (group.length > 1 && this.#addressesOf(name).length > 0)
        await this.#judge(name, group, before.get(name) ?? [])
    const [copy] = this.#copies
    this.#instance.notes.set(
      "copied-standby",
      copy && {
        effect: "unsafe",
        text: `a second server streams from ${copy.address} under the name of ${nodeOf(copy.name)}, and can confirm writes that the real standby lacks`,
        fix: "Stop that copy, or remove primary_conninfo from its postgresql.auto.conf.",
      },
    )
  }

  async #judge(name: string, group: readonly Sender[], earlier: readonly Sender[]): Promise<void> {
    const firstOf = ({ pid }: Sender): Sender | undefined => earlier.find((each) => each.pid === pid)
    const alive = group.filter((each) => (firstOf(each) ?? each).repliedAt !== each.repliedAt)
    const isProven = alive.length > 1
    // A sender that has replied may have been left behind since, so a new one restarts the comparison.
    this.#together.set(name, !isProven && group.every(firstOf) ? earlier : group)
    const isOwn = ({ address }: Sender): boolean => this.#addressesOf(name).includes(normalized(address))
    if (isProven) {
      const foreign = alive.filter((each) => !isOwn(each))
      const isCertain = foreign.length > 0 && foreign.length < alive.length
      const addresses = [...new Set((isCertain ? foreign : alive).map(({ address }) => address))]
      const found = (isCertain ? addresses : [addresses.sort().join(" or ")]).map((address) => {
        return { name, address, isCertain, seenAt: monotonicNow() }
      })
      this.#copies = [...found, ...this.#copies.filter((copy) => !found.some(isLike(copy)))]
    }
    if (!group.some(isOwn)) return
    for (const { pid } of group.filter(({ address }) => this.isCopy(name, address)))
      await this.#instance.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_replication
        WHERE pid = ${pid} AND application_name = ${literal(name)}`)
  }

  /** Empty unless the name has the form of a node's standby. */
  #addressesOf(name: string): readonly string[] {
    if (!name.includes(" ")) return []
    return this.#instance.options.network.addresses(nodeOf(name)).map(normalized)
  }
}

const nodeOf = (name: string): string => name.split(" ")[0] ?? ""

const isLike =
  (copy: Copy) =>
  ({ name, address }: Pick<Sender, "name" | "address">): boolean =>
    name === copy.name && address === copy.address

/** An IPv6 address has several spellings. */
function normalized(address: string): string {
  return tryOr(() => addressBytes(address.split("%")[0] ?? address).join("."), address)
}
