/** Where `quorumbeat witness serve` listens, and the URL under which nodes reach it. */
import { createServer, isIP } from "node:net"
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os"
import { codeOf, err, ok, type Result, reasonOf } from "../../../../protocol/result.ts"
import { readOptional } from "../../kernel/optional-files.ts"

export interface Listener {
  /** An IP address, or `undefined` for all IPv4 and IPv6 addresses. */
  readonly address: string | undefined
  readonly port: number
}

export function parseListener(text: string): Result<Listener, string> {
  const [, bracketed, plain, digits] = /^(?:\[([^\]%]+)\]|([^:]+)):(\d{1,5})$/.exec(text) ?? []
  const host = bracketed ?? plain ?? ""
  const port = Number(digits)
  if ((host !== "*" && isIP(host) === 0) || !(port >= 1 && port <= 65_535))
    return err(
      "expected an IP address or * with a port, for example 192.0.2.7:8787, [2001:db8::7]:8787 or *:443",
    )
  return ok({ address: host === "*" ? undefined : host, port })
}

export function formatListener({ address = "*", port }: Listener): string {
  return `${isIP(address) === 6 ? `[${address}]` : address}:${port}`
}

/** Returns the URL without a slash at its end. */
export function parsePublicUrl(text: string): Result<string, string> {
  const url = URL.parse(text)
  const isPlain = url?.protocol === "https:" && url.href === `${url.origin}/`
  return isPlain && /^[\w.:-]+$/.test(hostOf(url.origin))
    ? ok(url.origin)
    : err("expected an https URL without a path, for example https://witness.example.net:8787")
}

/** The name or IP address, without brackets. */
export function hostOf(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, "")
}

/** The URL for clients on this machine. */
export function localUrl({ address = "0.0.0.0", port }: Listener): string {
  const loopback = address === "::" ? "::1" : "127.0.0.1"
  return urlOf({ address: isWildcard(address) ? loopback : address, port })
}

/**
 * The URL that other machines most likely reach. It has an address instead of the host name, which other
 * machines often cannot resolve. Behind NAT it is wrong, so the operator can replace it.
 */
export function likelyUrl(
  listener: Listener,
  interfaces: NodeJS.Dict<NetworkInterfaceInfo[]> = networkInterfaces(),
  routed: readonly string[] = defaultRouteDevices(readRoutes("route"), readRoutes("ipv6_route")),
): string {
  if (listener.address !== undefined && !isWildcard(listener.address)) return urlOf(listener)
  const usable = (device: string) =>
    (interfaces[device] ?? [])
      .filter(({ internal, address }) => !internal && !/^(fe80:|169\.254\.)/.test(address))
      .filter(({ family }) => family === "IPv4" || listener.address !== "0.0.0.0")
      .toSorted((a, b) => a.family.localeCompare(b.family))
  const [best] = [...routed, ...Object.keys(interfaces)].flatMap(usable)
  return best === undefined ? localUrl(listener) : urlOf({ address: best.address, port: listener.port })
}

/** From the texts of /proc/net/route and /proc/net/ipv6_route, which list preferred routes first. */
export function defaultRouteDevices(ipv4: string, ipv6: string): readonly string[] {
  const rows = (text: string) => text.split("\n").map((line) => line.trim().split(/\s+/))
  return [
    ...rows(ipv4).flatMap((row) => (row[7] === "00000000" ? (row[0] ?? []) : [])),
    ...rows(ipv6).flatMap((row) => (row[1] === "00" ? (row[9] ?? []) : [])),
  ]
}

/** Why the port cannot be opened. workerd reports that only as a C++ exception. */
export function listenFault(listener: Listener): Promise<string | undefined> {
  const { address: host, port } = listener
  const advice: Readonly<Record<string, string>> = {
    EADDRINUSE: `TCP port ${port} is in use by another program, which \`ss -ltnp sport = :${port}\` names`,
    EADDRNOTAVAIL: `this machine does not have the address ${host}`,
    EACCES: `port ${port} needs root or CAP_NET_BIND_SERVICE`,
  }
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.on("error", (cause) => resolve(advice[codeOf(cause) ?? ""] ?? reasonOf(cause)))
    server.listen({ port, ...(host && { host }) }, () => server.close(() => resolve(undefined)))
  })
}

function urlOf(listener: Listener): string {
  return new URL(`https://${formatListener(listener)}`).origin
}

function isWildcard(address: string): boolean {
  return address === "0.0.0.0" || address === "::"
}

function readRoutes(name: string): string {
  // The kernel may have no IPv6.
  return readOptional(`/proc/net/${name}`) ?? ""
}
