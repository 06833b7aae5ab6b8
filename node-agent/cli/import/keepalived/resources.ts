/** Turns the addresses and routes of an instance into resources. */
import { isLinkLocal, parseAddress } from "../../../../protocol/configuration/address.ts"
import { inputFailure, type Table } from "../draft.ts"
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
    if (block.values.length > 0) throw inputFailure(block, `${block.keyword}: expected its addresses in { }`)
    notes.add(block, "kept", 'resources of kind "ip"')
  }
  const own = setting(instance, "interface")
  const addresses = linesOf(instance, ...addressBlocks).flatMap(
    (line) => addressOf(line, own && deviceOf(own), notes) ?? [],
  )
  if (addresses.some(({ device }) => device === own?.values[0]))
    notes.add(own, "kept", "device of the addresses")
  else notes.add(own, "lost", "has none of the addresses, so its carrier is not watched")
  return addresses
}

function addressOf(line: Statement, usual: string | undefined, notes: Notes): Address | undefined {
  if (line.keyword.startsWith("~")) return undefined
  const network = networkOf(line.keyword)
  if (network === undefined || network.prefix === 0)
    throw inputFailure(line, "expected an IP address, for example 10.0.0.50/24")
  let device = usual
  for (let at = 0; at < line.values.length; at += 1) {
    const word = line.values[at] ?? ""
    if (word === "dev") device = deviceOf(line, line.values[at + 1] ?? "")
    else if (word === "peer") notes.refuse(line, "peer: there are no point-to-point addresses")
    else if (withValue.includes(word) || flags.includes(word))
      notes.add(line, "lost", `${word}: the address is added without it`)
    else
      throw inputFailure(line, `word ${at + 2}: expected an option such as dev, and one address on each line`)
    if (word === "dev" || withValue.includes(word)) at += 1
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

const routeParameters: ReadonlyMap<string, string> = new Map(
  Object.entries({
    to: "destination",
    via: "gateway",
    gw: "gateway",
    dev: "device",
    src: "source",
    table: "table",
  }),
)

export function routesOf(instance: Statement, notes: Notes): readonly Table[] {
  for (const block of named(instance.children, "virtual_routes"))
    notes.add(block, "kept", 'resources of kind "ocf"')
  for (const block of named(instance.children, "virtual_rules"))
    notes.refuse(block, "no resource adds routing rules; add them in notify_master, or permanently")
  return linesOf(instance, "virtual_routes")
    .map((line) => routeOf(line, notes))
    .filter((route) => route !== undefined)
}

function routeOf(line: Statement, notes: Notes): Table | undefined {
  const words = [line.keyword, ...line.values].filter((word) => word !== "no_track")
  const parameters: Record<string, string> = {}
  for (let at = 0; at < words.length; at += 1) {
    const key = routeParameters.get(words[at] ?? "")
    if (key !== undefined) at += 1
    const [name, value = ""] = [key ?? "destination", words[at]]
    const isDefault = name === "destination" && /^default6?$/.test(value)
    const isValid = ["device", "table"].includes(name)
      ? /^\w[\w.-]*$/.test(value)
      : networkOf(value) !== undefined
    if (name in parameters || !(isValid || isDefault))
      return notes.refuse(
        line,
        "ocf:heartbeat:Route knows only to, via, dev, src and table; add the route in notify_master",
      )
    parameters[name] = value
  }
  const { destination = "", gateway, device } = parameters
  if (destination === "" || (gateway ?? device) === undefined)
    return notes.refuse(line, "a route needs a destination, and via or dev")
  if (destination.startsWith("default"))
    parameters.destination = destination === "default6" || gateway?.includes(":") ? "::/0" : "0.0.0.0/0"
  notes.add(line, "changed", "ocf:heartbeat:Route, from the package resource-agents")
  return { kind: "ocf", name: "route", agent: "ocf:heartbeat:Route", parameters }
}
