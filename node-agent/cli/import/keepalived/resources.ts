/** Turns the addresses and routes of an instance into resources. */
import { isLinkLocal, parseAddress } from "../../../../protocol/configuration/address.ts"
import type { Table } from "../draft.ts"
import type { Notes } from "./ledger.ts"
import { linesOf, named, type Statement, setting } from "./syntax.ts"
import { deviceOf } from "./tracks.ts"

export interface Address {
  readonly statement: Statement
  readonly host: string
  readonly prefix: number
  readonly device: string | undefined
}

const addressBlocks = ["virtual_ipaddress", "virtual_ipaddress_excluded"]
const withValue = ["brd", "broadcast", "scope", "label", "peer", "preferred_lft", "track_group"]
const flags = ["use_vmac", "home", "-nodad", "nodad", "mngtmpaddr", "noprefixroute", "autojoin", "no_track"]

/** A link-local address may be on several interfaces. */
export function identityOf({ host, device }: Address): string {
  return isLinkLocal(host) ? `${host}%${device}` : host
}

export function addressesOf(instance: Statement, notes: Notes): readonly Address[] {
  for (const block of named(instance.children, ...addressBlocks)) {
    if (block.values.length > 0) notes.refuse(block, "expected its addresses in { }")
    notes.add(block, "kept", 'resources of kind "ip"')
  }
  const own = setting(instance, "interface")
  const usual = own && deviceOf(own, notes)
  const lines = linesOf(instance, ...addressBlocks)
  const addresses = lines.flatMap((line) => addressOf(line, usual, notes) ?? [])
  if (addresses.length === 0)
    for (const line of lines) notes.refuse(line, "the instance is left without an address")
  if (addresses.some(({ device }) => device === own?.values[0]))
    notes.add(own, "kept", "device of the addresses")
  else notes.add(own, "lost", "has none of the addresses, so its carrier is not watched")
  return addresses
}

function addressOf(line: Statement, usual: string | undefined, notes: Notes): Address | undefined {
  if (line.keyword.startsWith("~")) return undefined
  const network = networkOf(line.keyword)
  if (network === undefined || network.prefix === 0) return notes.ignore(line, "it is not an IP address")
  let device = usual
  for (let at = 0; at < line.values.length; at += 1) {
    const word = line.values[at] ?? ""
    if (word === "dev") device = deviceOf(line, notes, line.values[at + 1] ?? "")
    else if (word === "peer") notes.refuse(line, "peer: there are no point-to-point addresses")
    else if (withValue.includes(word) || flags.includes(word))
      notes.add(line, "lost", `${word}: the address is added without it`)
    else
      notes.add(
        line,
        "changed",
        `word ${at + 2} is not an option, and is ignored; give each address a line of its own`,
      )
    if (word === "dev" || withValue.includes(word)) at += 1
  }
  if (network.host === "0.0.0.0") {
    notes.add(line, "lost", "it adds no address; to keep watching the interface, name it in track_interface")
    return undefined
  }
  if (/^(127\.|169\.254\.|0\.|2(2[4-9]|[3-5]\d)\.|ff..:|::1?$)/.test(network.host))
    return notes.refuse(line, "a loopback, multicast or IPv4 link-local address cannot be a virtual IP")
  if (isLinkLocal(network.host) && device === undefined) return notes.refuse(line, "needs an interface")
  return { statement: line, ...network, device }
}

/** An address without a prefix is a single host. */
export function networkOf(text: string): { readonly host: string; readonly prefix: number } | undefined {
  const [, address = "", digits] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const host = parseAddress(address)
  const bits = host?.includes(":") ? 128 : 32
  const prefix = Number(digits ?? bits)
  return host === undefined || prefix > bits ? undefined : { host, prefix }
}

export function routesOf(instance: Statement, notes: Notes): readonly Table[] {
  for (const block of named(instance.children, "virtual_routes", "virtual_rules"))
    notes.add(block, "changed", "resources, so the service moves if one cannot be added")
  return [
    ...linesOf(instance, "virtual_routes").map((line) => ipCommand("route", line, notes)),
    ...linesOf(instance, "virtual_rules").map((line) => ipCommand("rule", line, notes)),
  ].filter((route) => route !== undefined)
}

/** keepalived's number for its routes. It keeps a stop from deleting an equal route of the machine. */
const protocol = ["proto", "18"]
/** The routes that `ip route show` finds by the same words. */
const findable = /^((to|via|dev|src|table|metric) \S+ |default |[\da-f]*[.:][\da-f.:/]* )+$/i
const ipWords = new Map(Object.entries({ gw: "via", default6: "::/0" }))

/** keepalived has taken its syntax from ip(8). */
function ipCommand(object: "route" | "rule", line: Statement, notes: Notes): Table | undefined {
  const words = [line.keyword, ...line.values]
    .filter((word) => word !== "no_track")
    .map((word) => ipWords.get(word) ?? word)
  if (words.length > 50 || words.some((word) => !/^\w[\w.:/-]{0,63}$|^::\/0$/.test(word) || word === "or"))
    return notes.refuse(line, `\`ip ${object}\` does not know this form; add it in notify_master`)
  const isRoute = object === "route"
  const ip = `ip ${words.some((word) => word.includes(":")) ? "-6 " : ""}${object}`
  const run = (script: string): readonly string[] => [
    "/bin/sh",
    "-c",
    script,
    "sh",
    ...(isRoute ? protocol : []),
    ...words,
  ]
  // A stop must also succeed if the kernel has removed the route with its address.
  const remove = `${ip} delete "$@" 2>/dev/null`
  const isChecked = isRoute && findable.test(`${words.join(" ")} `)
  const fate = isChecked ? "restored by its check" : "not restored"
  notes.add(line, "changed", `added by \`ip ${object}\`, and ${fate} if another program removes it`)
  return {
    kind: "command",
    name: object,
    // Like keepalived, `prepend` accepts that the machine has another route to the same network.
    start: run(`${remove}; ${ip} ${isRoute ? "prepend" : "add"} "$@"`),
    stop: run(`${remove}; true`),
    ...(isChecked && { monitor: run(`${ip} show "$@" 2>/dev/null | grep -q . || exit 7`), restart_limit: 2 }),
  }
}
