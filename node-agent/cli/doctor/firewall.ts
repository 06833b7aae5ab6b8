/** Firewall chains that drop a port of the ring. Pure: parses the output of `nft` and `iptables-save`. */

/** An input chain whose policy is to drop. */
export interface ClosingChain {
  readonly name: string
  /** False if it is certain that no rule accepts new datagrams to this port. */
  readonly mayAccept: (port: number) => boolean
  readonly command: (port: number) => string
}

interface Named {
  readonly family: string
  readonly table: string
}

interface Entry {
  readonly chain?: Named & { readonly name: string; readonly hook?: string; readonly policy?: string }
  readonly rule?: Named & { readonly expr: readonly Expression[] }
}

interface Expression {
  readonly accept?: null
  readonly match?: {
    readonly left?: {
      readonly payload?: { readonly protocol?: string; readonly field?: string }
      readonly meta?: { readonly key?: string }
      readonly ct?: { readonly key?: string }
    }
    readonly right?: unknown
  }
}

/** Reads `nft -j list ruleset`. */
export function closingChains(rules: string): readonly ClosingChain[] {
  const entries = entriesIn(rules)
  return entries.flatMap(({ chain }) => {
    // The chain INPUT of iptables is read from iptables-save, because `nft` does not show all its conditions.
    if (chain?.hook !== "input" || chain.policy !== "drop" || chain.name === "INPUT") return []
    const { family, table, name } = chain
    const accepting = entries.flatMap(({ rule }) => {
      const isHere = rule?.family === family && rule.table === table
      return isHere && rule.expr.some((each) => "accept" in each) ? [rule.expr] : []
    })
    return [
      {
        name: `chain ${family} ${table} ${name}`,
        mayAccept: (port) => accepting.some((rule) => !rule.some((each) => excludes(each, port))),
        command: (port) => `nft insert rule ${family} ${table} ${name} udp dport ${port} accept`,
      },
    ]
  })
}

function entriesIn(rules: string): readonly Entry[] {
  try {
    return (JSON.parse(rules) as { readonly nftables?: readonly Entry[] }).nftables ?? []
  } catch {
    return []
  }
}

/** Whether this expression certainly does not match a peer's new datagrams to this port. */
function excludes({ match }: Expression, port: number): boolean {
  const { payload, meta, ct } = match?.left ?? {}
  if (payload?.field === "dport") return payload.protocol === "tcp" || !includes(match?.right, port)
  if (ct?.key === "state") return !includes(match?.right, "new")
  if (meta?.key === "l4proto") return !includes(match?.right, "udp")
  return (meta?.key === "iifname" || meta?.key === "iif") && includes(match?.right, "lo")
}

/** One value, a list, a set such as `{ 5405, 5406 }`, or a range. */
function includes(right: unknown, wanted: string | number): boolean {
  if (typeof right !== "object" || right === null) return right === wanted
  if (Array.isArray(right)) return right.some((each) => includes(each, wanted))
  if ("set" in right) return includes(right.set, wanted)
  if (!("range" in right) || !Array.isArray(right.range)) return false
  const [from, to] = right.range
  return typeof wanted === "number" && from <= wanted && wanted <= to
}

/** Reads `iptables-save`: the chain INPUT, if it drops by default. */
export function closingIptables(text: string): readonly ClosingChain[] {
  if (!/^:INPUT DROP/m.test(text)) return []
  const accepting = text
    .split("\n")
    .filter((line) => /-j ACCEPT/.test(line) && !/^-A (OUTPUT|FORWARD)/.test(line))
  const isOther = (line: string): boolean => /-i lo\b|-p (?!udp)|--(ct)?state (?!\S*NEW)/.test(line)
  return [
    {
      name: "chain INPUT of iptables",
      mayAccept: (port) => accepting.some((line) => !isOther(line) && takesPort(line, port)),
      command: (port) => `iptables -I INPUT -p udp --dport ${port} -j ACCEPT`,
    },
  ]
}

function takesPort(line: string, port: number): boolean {
  const ports = /--dports? (\S+)/.exec(line)?.[1]
  if (ports === undefined) return true
  return ports.split(",").some((part) => {
    const [from = 0, to = from] = part.split(":").map(Number)
    return from <= port && port <= to
  })
}
