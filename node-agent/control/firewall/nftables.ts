/** Finds blocks in the output of `nft -j list ruleset`, which includes the rules of firewalld. */
import { isIPv6 } from "node:net"
import { parseJson } from "../../../protocol/json.ts"
import { inboundChains } from "./iptables.ts"
import {
  type Action,
  allOf,
  anyOf,
  type Block,
  droppingChains,
  isDevice,
  isFrom,
  isInNetwork,
  type Match,
  not,
  type Packet,
  type Rule,
} from "./rules.ts"

interface InTable {
  readonly family: string
  readonly table: string
}

export interface Entry {
  readonly set?: { readonly elem?: readonly unknown[]; readonly flags?: unknown }
  readonly table?: { readonly family: string; readonly name: string; readonly flags?: unknown }
  readonly chain?: InTable & { readonly name: string; readonly hook?: string; readonly policy?: string }
  readonly rule?: InTable & { readonly chain: string; readonly expr: readonly Statement[] }
}

interface Selector {
  readonly payload?: { readonly protocol?: string; readonly field?: string }
  readonly meta?: { readonly key?: string }
  readonly ct?: { readonly key?: string }
}

interface Statement {
  readonly match?: { readonly op: string; readonly left: Selector; right: unknown }
  readonly vmap?: {
    readonly key: Selector
    readonly data: { readonly set?: readonly [unknown, Statement][] }
  }
  readonly dnat?: { readonly addr?: unknown; readonly port?: unknown }
  readonly redirect?: { readonly port?: unknown } | null
  readonly jump?: { readonly target: string }
  readonly goto?: { readonly target: string }
}

export function nftablesBlocks(entries: readonly Entry[], packet: Packet): readonly Block[] {
  const families = ["inet", isIPv6(packet.destination) ? "ip6" : "ip"]
  return entries.flatMap(({ chain }): readonly Block[] => {
    if ((chain?.hook !== "input" && chain?.hook !== "prerouting") || !families.includes(chain.family))
      return []
    const { family, table, name, policy } = chain
    // The gate opens with the service's lease.
    if (isGateTable(table)) return []
    // This chain is read from iptables-save, because `nft` does not show all its conditions.
    if (family !== "inet" && inboundChains.some((known) => known.table === table && known.base === name))
      return []
    const own = entries.find((each) => each.table?.family === family && each.table.name === table)
    if (String(own?.table?.flags).includes("dormant")) return []
    const rulesOf = (wanted: string): readonly Rule[] =>
      entries.flatMap(({ rule }) =>
        rule?.family === family && rule.table === table && rule.chain === wanted
          ? rulesIn(rule.expr, packet)
          : [],
      )
    const chains = droppingChains(rulesOf, name, policy === "drop" ? "drop" : "accept")
    if (chains === undefined) return []
    if (table === "firewalld") return [firewalldBlock(chains, packet)]
    const place = `${family} ${table} ${name}`
    return [
      {
        name: `chain ${place}`,
        command: `nft insert rule ${place} ${packet.protocol} dport ${packet.port} accept`,
      },
    ]
  })
}

/** The first zone that the packet enters is the one of its source or interface. */
function firewalldBlock(chains: readonly string[], { port, protocol }: Packet): Block {
  const zone = chains.find(
    (chain) => chain.startsWith("filter_IN_") && !chain.startsWith("filter_IN_policy_"),
  )
  const options = `${zone === undefined ? "" : `--zone=${zone.slice("filter_IN_".length)} `}--add-port=${port}/${protocol}`
  return { name: "firewalld", command: `firewall-cmd ${options} && firewall-cmd --permanent ${options}` }
}

export const isGateTable = (name: string): boolean => /^quorumbeat(-starting|-left)?$/.test(name)

/** Each set costs a call of nft. */
const setsMax = 8

/**
 * Replaces the names of sets with their elements. Sets of addresses are read only for rules that accept,
 * because a blocklist can have millions of elements.
 */
export async function fillInSets(
  entries: readonly Entry[],
  listSet: (...place: readonly string[]) => Promise<string | undefined>,
): Promise<void> {
  const sets = new Map<string, Entry["set"]>()
  for (const { rule } of entries) {
    if (rule === undefined || isGateTable(rule.table)) continue
    const accepts = rule.expr.some((statement) => "accept" in statement)
    for (const { match } of rule.expr) {
      if (typeof match?.right !== "string" || !match.right.startsWith("@")) continue
      if (!accepts && match.left.payload?.field !== "dport") continue
      const place = [rule.family, rule.table, match.right.slice(1)]
      if (!sets.has(place.join()) && sets.size < setsMax)
        sets.set(place.join(), entriesIn((await listSet(...place)) ?? "").find(({ set }) => set)?.set)
      const set = sets.get(place.join())
      // Clients may add themselves to a dynamic set, as with port knocking.
      if (set !== undefined && !/dynamic|timeout/.test(String(set.flags))) match.right = set.elem ?? []
    }
  }
}

export function entriesIn(text: string): readonly Entry[] {
  return parseJson<{ readonly nftables?: readonly Entry[] }>(text)?.nftables ?? []
}

/** A verdict map yields one rule for each of its elements. */
function rulesIn(statements: readonly Statement[], packet: Packet): readonly Rule[] {
  const conditions: Match[] = []
  for (const statement of statements) {
    const { match, vmap } = statement
    const action = actionOf(statement)
    if (action !== undefined) return [{ matches: allOf(conditions), action }]
    if (vmap?.data.set !== undefined)
      return vmap.data.set.map(([value, verdict]) => ({
        matches: allOf([...conditions, matchOf(vmap.key, "==", value, packet)]),
        action: actionOf(verdict) ?? { kind: "continue" },
      }))
    // A named map, a queue or an extension of iptables may accept.
    if (vmap !== undefined || "queue" in statement || "xt" in statement)
      return [{ matches: allOf([...conditions, undefined]), action: { kind: "accept" } }]
    if (match !== undefined) conditions.push(matchOf(match.left, match.op, match.right, packet))
    else if (!("counter" in statement || "log" in statement)) conditions.push(undefined)
  }
  return []
}

function actionOf(statement: Statement): Action | undefined {
  if (statement.jump !== undefined) return { kind: "jump", chain: statement.jump.target }
  if (statement.goto !== undefined) return { kind: "goto", chain: statement.goto.target }
  if ("drop" in statement || "reject" in statement) return { kind: "drop" }
  if ("accept" in statement) return { kind: "accept" }
  return "return" in statement ? { kind: "return" } : undefined
}

function matchOf({ payload, meta, ct }: Selector, op: string, right: unknown, packet: Packet): Match {
  // A field of another protocol's header never matches, whatever the operator.
  if (payload?.protocol !== undefined && otherProtocols(packet).includes(payload.protocol)) return false
  if (!["==", "!=", "in"].includes(op)) return undefined
  const key = payload?.field ?? meta?.key ?? `ct-${ct?.key}`
  const match = anyOf(valuesIn(right).map((value) => hasValue(key, value, packet)))
  return op === "!=" ? not(match) : match
}

const otherProtocols = ({ destination, protocol }: Packet): readonly string[] => [
  isIPv6(destination) ? "ip" : "ip6",
  protocol === "udp" ? "tcp" : "udp",
  "icmp",
  "icmpv6",
  "igmp",
  "sctp",
]

/** The elements of a list or an anonymous set, or the single value. */
export function valuesIn(right: unknown): readonly unknown[] {
  if (Array.isArray(right)) return right
  return typeof right === "object" && right !== null && "set" in right ? valuesIn(right.set) : [right]
}

function hasValue(key: string, value: unknown, packet: Packet): Match {
  const { protocol, destination, port, device } = packet
  const { range, prefix } = Object(value) as {
    readonly range?: readonly [unknown, unknown]
    readonly prefix?: { readonly addr: string; readonly len: number }
  }
  if (key === "dport") {
    const [from, to] = range ?? [value, value]
    return typeof from === "number" && typeof to === "number" ? from <= port && port <= to : undefined
  }
  // Without /etc/protocols, nft prints numbers.
  if (typeof value === "number" && ["l4proto", "protocol", "nexthdr"].includes(key))
    return value === (protocol === "udp" ? 17 : 6)
  const text = prefix === undefined ? value : `${prefix.addr}/${prefix.len}`
  if (typeof text !== "string" || text.startsWith("@")) return undefined
  switch (key) {
    case "saddr":
      return isFrom(packet, text)
    case "daddr":
      return isInNetwork(destination, text)
    case "iif":
    case "iifname":
      return isDevice(device, text)
    case "l4proto":
    case "protocol":
    case "nexthdr":
      // `meta protocol` names the IP version, and `ip protocol` the transport.
      return text === protocol || text === (isIPv6(destination) ? "ip6" : "ip")
    case "nfproto":
      return isIPv6(destination) === (text === "ipv6")
    case "ct-state":
      return text === "untracked" ? undefined : text === "new"
    case "ct-status":
      return text === "dnat" ? false : undefined
    default:
      return undefined
  }
}
