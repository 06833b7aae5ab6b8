/**
 * Lists the ports whose destination the firewall translates (DNAT, REDIRECT). Clients use them although
 * nothing listens there. Other conditions of a rule are ignored, and so are port ranges and maps.
 */
import { type ServicePort, transports } from "../../../protocol/configuration/ports.ts"
import { type Entry, isGateTable, valuesIn } from "./nftables.ts"

export interface Translation extends ServicePort {
  /** Undefined unless the rule is for a single address. */
  readonly destination: string | undefined
  /** Undefined for a redirect to this machine. */
  readonly toAddress: string | undefined
  readonly toPort: number
}

/** `text` is the output of `iptables-save`. */
export function iptablesTranslations(text: string): readonly Translation[] {
  return text.split("\n").flatMap((line) => {
    if (!/^-A (?!OUTPUT ).* -j (DNAT|REDIRECT)\b/.test(line)) return []
    const option = (name: string) => new RegExp(`(?<!!) ${name} (\\S+)`).exec(line)?.[1]
    const [, ipv6, ipv4, toPort] =
      /^(?:\[(.+)\]|([\d.]*)):(\d+)$/.exec(option("--to-destination") ?? "") ?? []
    return translationsOf(option("-p"), option("--dports?")?.split(",") ?? [], {
      destination: /^(.+)\/(?:32|128)$/.exec(option("-d") ?? "")?.[1],
      toAddress: (ipv6 ?? ipv4 ?? option("--to-destination")) || undefined,
      toPort: toPort ?? option("--to-ports"),
    })
  })
}

export function nftablesTranslations(entries: readonly Entry[]): readonly Translation[] {
  return entries.flatMap(({ rule }) => {
    const action = rule?.expr.find((statement) => "dnat" in statement || "redirect" in statement)
    if (rule === undefined || action === undefined || isGateTable(rule.table)) return []
    const matchOn = (field: string) =>
      rule.expr.find(({ match }) => match?.op === "==" && match.left.payload?.field === field)?.match
    const ports = matchOn("dport")
    const destination = matchOn("daddr")?.right
    return translationsOf(ports?.left.payload?.protocol, valuesIn(ports?.right), {
      destination: typeof destination === "string" ? destination : undefined,
      toAddress: action.dnat?.addr?.toString(),
      toPort: (action.dnat ?? action.redirect)?.port,
    })
  })
}

function translationsOf(
  transport: string | undefined,
  ports: readonly unknown[],
  rule: Pick<Translation, "destination" | "toAddress"> & { readonly toPort: unknown },
): readonly Translation[] {
  const protocol = transports.find((known) => known === transport)
  if (protocol === undefined) return []
  return ports
    .map(Number)
    .filter((port) => port > 0)
    .map((port) => ({ ...rule, protocol, port, toPort: Number(rule.toPort) || port }))
}
