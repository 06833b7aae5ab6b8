/**
 * Chooses the proxy for a URL from `https_proxy`, `http_proxy` and `no_proxy`, in either case. A process that
 * has no such variable takes those of the systemd units, so that a command uses the same path as the service.
 */

import { readFileSync } from "node:fs"
import { readFile } from "node:fs/promises"
import { BlockList, isIP } from "node:net"
import { unitEnvironmentFile } from "../../../protocol/default-paths.ts"

export interface ProxyServer {
  readonly url: URL
  /** The header with the user and password of the proxy's URL, if it has any. */
  readonly headers: Readonly<Record<string, string>>
}

export type ProxyVariables = Readonly<Record<string, string | undefined>>

export function proxyVariables(
  own: ProxyVariables = process.env,
  file = unitEnvironmentFile,
): ProxyVariables {
  if (variable(own, "https_proxy") !== undefined || variable(own, "http_proxy") !== undefined) return own
  try {
    const lines = readFileSync(file, "utf8").matchAll(/^[ \t]*(\w+_proxy)[ \t]*=[ \t]*(["']?)(.*?)\2\s*$/gim)
    const ofUnits = Object.fromEntries([...lines].map(([, name, , value]) => [name, value]))
    return { ...ofUnits, no_proxy: variable(own, "no_proxy") ?? variable(ofUnits, "no_proxy") }
  } catch {
    // The file is optional, and may be for root only.
    return own
  }
}

/** `unset`: no variable decides. `invalid`: the variable names no HTTP proxy. */
export function proxyFor(url: URL, variables: ProxyVariables): ProxyServer | "exempt" | "unset" | "invalid" {
  if (isExempt(url, variable(variables, "no_proxy") ?? "")) return "exempt"
  const text = variable(variables, url.protocol === "https:" ? "https_proxy" : "http_proxy")
  return text === undefined ? "unset" : (parseProxy(text) ?? "invalid")
}

/** The proxy of Proxmox's datacenter options. The read is asynchronous, because /etc/pve can hang. */
export async function proxmoxProxy(file = "/etc/pve/datacenter.cfg"): Promise<ProxyServer | undefined> {
  const text = await readFile(file, "utf8").catch(() => "")
  const value = /^http_proxy:[ \t]*(\S+)/m.exec(text)?.[1]
  return value === undefined ? undefined : parseProxy(value)
}

/** The host as a socket takes it: an IPv6 address has no brackets. */
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[(.*)\]$/, "$1")
}

export function portOf(url: URL): number {
  return Number(url.port || (url.protocol === "https:" ? 443 : 80))
}

function variable(variables: ProxyVariables, name: string): string | undefined {
  return variables[name] || variables[name.toUpperCase()] || undefined
}

/** A value without a scheme is an HTTP proxy, as for curl. */
function parseProxy(text: string): ProxyServer | undefined {
  const url = URL.parse(text.includes("://") ? text : `http://${text}`)
  if (url === null || !["http:", "https:"].includes(url.protocol)) return undefined
  // A bare `/`, `?` or `#` in the password ends the host early, so the user would be taken for the proxy.
  if (`${url.pathname}${url.search}${url.hash}`.includes("@")) return undefined
  const { username, password } = url
  if (username === "" && password === "") return { url, headers: {} }
  const bytes = `${username}:${password}`.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  )
  return { url: new URL(url.origin), headers: { "proxy-authorization": `Basic ${btoa(bytes)}` } }
}

/** Loopback is always exempt, because it would be the proxy's own machine. */
function isExempt(url: URL, list: string): boolean {
  const host = hostOf(url)
  const entries = ["localhost", "127.0.0.0/8", "::1", ...list.toLowerCase().split(/[\s,]+/)]
  return entries.some((entry) => {
    if (entry === "*" || entry === url.hostname || entry === `${url.hostname}:${portOf(url)}`) return true
    if (isIP(host) !== 0) return containsAddress(entry, host)
    const domain = entry.replace(/^\*?\./, "")
    return domain !== "" && `.${host}`.endsWith(`.${domain}`)
  })
}

/** An entry is an address, a network such as `10.0.0.0/8`, or a range such as `10.0.0.1-10.0.0.9`. */
function containsAddress(entry: string, address: string): boolean {
  const family = isIP(address) === 6 ? "ipv6" : "ipv4"
  const [first = "", second = first] = entry.split(/[/-]/)
  if (isIP(first) !== isIP(address)) return false
  const list = new BlockList()
  try {
    if (entry.includes("/")) list.addSubnet(first, Number.parseInt(second, 10), family)
    else list.addRange(first, second, family)
  } catch {
    // A malformed entry exempts nothing.
    return false
  }
  return list.check(address, family)
}
