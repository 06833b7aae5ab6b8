/**
 * The kinds of single values in a cluster configuration, with their bounds and the reasons for them. Those
 * marked as pure stay out of the bundles of commands that do not parse a configuration.
 */
import { type Millis, millis } from "../units.ts"
import {
  formatUdpAddress,
  isGroup,
  isLinkLocal,
  isWildcard,
  parseAddress,
  parseUdpAddress,
} from "./address.ts"
import { bounds } from "./bounds.ts"
import type { SpareLink, UdpAddress } from "./cluster.ts"
import { either, entries, list, single, type Value } from "./schema.ts"
import { formatLink, isSpareText, parseSpareLink } from "./spare-links.ts"

/** Part of host names, URLs and metrics labels. */
export const clusterName = /* @__PURE__ */ pattern(
  /^[a-z0-9][a-z0-9-]{0,62}$/,
  "1 to 63 of a-z, 0-9 and -, not beginning with -",
)

export const truth: Value<boolean> = single("true or false", (found) =>
  typeof found === "boolean" ? found : undefined,
)

/** Names appear in file names, lease names and command lines, so no character may be special there. */
export const nameShape = /^[A-Za-z0-9][A-Za-z0-9._-]{0,30}$/
export const nameText = "a name of 1 to 31 of A-Z, a-z, 0-9, ., _ and -, beginning with a letter or digit"

export const plainName = name((text) => text)

/** A name that is converted to a branded type. */
export function name<T>(identity: (text: string) => T): Value<T> {
  return single(
    nameText,
    (found) => (typeof found === "string" && nameShape.test(found) ? identity(found) : undefined),
    "name",
  )
}

/** 32 bytes in base64url without padding: the last of the 43 characters carries only four bits. */
export const publicKey = /* @__PURE__ */ concealed(
  /* @__PURE__ */ pattern(
    /^[A-Za-z0-9_-]{42}[AEIMQUYcgkosw048]$/,
    "an Ed25519 public key: 32 bytes as 43 characters of base64url",
    "public key",
  ),
)

/** For a value that is no secret, but in whose place people paste one. Errors do not show it. */
function concealed<T>(value: Value<T>): Value<T> {
  return { ...value, read: (found, at) => value.read(found, { ...at, isSecret: true }) }
}

/** A valid argument for `execve`: no NUL, at most 4 KB. */
function isArgument(found: unknown): found is string {
  return typeof found === "string" && found.length <= 4096 && !found.includes("\0")
}

export const argument: Value<string> = single("a string of at most 4096 characters without NUL", (found) =>
  isArgument(found) ? found : undefined,
)

/** One line of a fence agent's standard input. */
export const parameterValue: Value<string> = /* @__PURE__ */ single("a string of one line", (found) =>
  isArgument(found) && !found.includes("\n") ? found : undefined,
)

/** Environment variables, or parameters of an agent. */
export function variables(value: Value<string>) {
  return entries(bounds.variables, variableName, value)
}

/** POSIX, so that every shell can name it. */
const variableName = pattern(
  /^[A-Za-z_][A-Za-z0-9_]{0,63}$/,
  "a variable's name: 1 to 64 of A-Z, a-z, 0-9 and _, not beginning with a digit",
)

const programPath = absolutePath("a program's absolute path, for example /usr/bin/ledgerctl")
export const commandLine = list(
  "strings, the program and its arguments",
  { min: 1, max: bounds.arguments },
  (index) => (index === 0 ? programPath : argument),
)
export const directoryPath = absolutePath(
  "a directory's absolute path, for example /var/lib/postgresql/15/main",
)
export const dataPath = absolutePath("an absolute path, for example /var/lib/mosquitto")
export const filePath = absolutePath("a file's absolute path, for example /etc/quorumbeat/ipmi.secrets")
export const secretsPath = concealed(filePath)

function absolutePath(expected: string): Value<string> {
  return single(expected, (found) => (isArgument(found) && found.startsWith("/") ? found : undefined))
}

export const fenceAgent = /* @__PURE__ */ pattern(
  /^fence_[a-z0-9_]{1,40}$/,
  "an agent of fence-agents, for example fence_ipmilan",
)

export const watchdogDevice = /* @__PURE__ */ pattern(
  /^\/dev\/[A-Za-z0-9][A-Za-z0-9._/-]{0,60}$/,
  "a watchdog's device, for example /dev/watchdog0",
)

/**
 * The kernel's length limit for interface names, and no character that is special in a path or to nftables.
 */
export const deviceShape = /^[A-Za-z0-9][A-Za-z0-9._-]{0,14}$/
export const deviceName = pattern(deviceShape, "the name of a network interface, for example eth0")

/**
 * `http` only to localhost, for testing. No user, query or fragment: requests are signed, and
 * a secret would be in a file that is the same on all nodes. A trailing slash is ignored.
 */
export const witnessUrl: Value<string> = single(
  "an https:// address of at most 1024 characters without user, query or fragment (http:// only for localhost)",
  (found) => {
    if (typeof found !== "string" || found.length > 1024) return undefined
    const parts =
      /^(https?):\/\/([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[1-9]\d{0,4})?((?:\/[A-Za-z0-9._~%!$&'()*+,;=:@-]*)*)$/.exec(
        found,
      )
    if (parts === null) return undefined
    const [, scheme = "", host = "", port = "", path = ""] = parts
    const local = ["localhost", "127.0.0.1", "[::1]"].includes(host.toLowerCase())
    if ((scheme === "http" && !local) || Number(port.slice(1)) > 65535) return undefined
    return `${scheme}://${host.toLowerCase()}${port}${path.replace(/\/+$/, "")}`
  },
  "URL",
  meantIpv6Url,
)

/** The address at which other nodes reach a node. */
export function address(defaultPort: number): Value<UdpAddress> {
  const value = single(
    `a literal IPv4 or IPv6 address of one host, for example 10.0.0.1:${defaultPort} or [fd00::1]:${defaultPort}`,
    (found) => {
      const read = typeof found === "string" ? parseUdpAddress(found, defaultPort) : undefined
      return read === undefined || isWildcard(read) || isGroup(read) ? undefined : read
    },
    "address",
    meantIpv6,
  )
  return { ...value, show: formatUdpAddress }
}

const spareLink: Value<SpareLink> = /* @__PURE__ */ single(
  'a serial line with a standard baud rate, for example "serial:/dev/ttyS0,115200", a shared disk, for example "disk:/dev/disk/by-id/wwn-0x5000c500a1b2c3d4", or "none"',
  (found) => (typeof found === "string" ? parseSpareLink(found) : undefined),
)

/** An entry of `links`: a network address or, after those, a spare link. */
export function link(defaultPort: number): Value<UdpAddress | SpareLink> {
  return { ...either(address(defaultPort), spareLink, isSpareText), show: formatLink }
}

function meantIpv6Url(found: string): string | undefined {
  const [, scheme = "", rest = "", path = ""] = /^(https?:\/\/)([0-9A-Fa-f:]+)(\/.*)?$/.exec(found) ?? []
  const [, host = "", port = ""] = /^(.+?)(:\d{1,5})$/.exec(rest) ?? []
  const address = parseAddress(host)
  if (address !== undefined) return `${scheme}[${address}]${port}${path}`
  return parseAddress(rest) === undefined ? undefined : `${scheme}[${rest}]${path}`
}

/** IPv6 addresses need brackets, because a colon also introduces the port. */
function meantIpv6(found: string): string | undefined {
  const address = found.includes(":") ? parseAddress(found.trim()) : undefined
  return address === undefined ? undefined : `[${address}]`
}

/** The address that a node listens on. May be a wildcard (0.0.0.0, ::). */
export function listenAddress(defaultPort: number): Value<UdpAddress> {
  const value = single(
    `a literal IPv4 or IPv6 address, for example 10.0.0.1:${defaultPort} or 0.0.0.0:${defaultPort}`,
    (found) => {
      const read = typeof found === "string" ? parseUdpAddress(found, defaultPort) : undefined
      return read === undefined || isGroup(read) ? undefined : read
    },
    undefined,
    meantIpv6,
  )
  return { ...value, show: formatUdpAddress }
}

/** Not a loopback address, which each host has, and not from 169.254/16, where hosts choose their own. */
export const virtualIp: Value<{ readonly address: string; readonly prefix: number }> = {
  ...single(
    "an IPv4 or IPv6 address with its prefix, for example 10.0.0.50/24 or fd00::50/64 (not 169.254.0.0/16, loopback or multicast)",
    (found) => {
      const [text = "", digits = "", ...more] = typeof found === "string" ? found.split("/") : []
      const address = parseAddress(text)
      if (address === undefined || more.length > 0 || !/^[1-9]\d{0,2}$/.test(digits)) return undefined
      const host = { host: address, port: 0 }
      const prefix = Number(digits)
      const isLocal = /^(127\.|169\.254\.|::1$)/.test(address)
      const isWide = prefix > (address.includes(":") ? 128 : 32)
      return isWide || isLocal || isWildcard(host) || isGroup(host) ? undefined : { address, prefix }
    },
  ),
  show: ({ address, prefix }) => `${address}/${prefix}`,
  addition: (found) =>
    isLinkLocal(String(found).toLowerCase()) ? { name: `address = "${found}"`, since: 4 } : undefined,
}

export function integer(min: number, max: number): Value<number> {
  return whole(min, max, (count) => count)
}

export function milliseconds(min: number, max: number): Value<Millis> {
  return whole(min, max, millis)
}

export function seconds(min: number, max: number): Value<Millis> {
  return { ...whole(min, max, (count) => millis(1000 * count)), show: (time) => String(time / 1000) }
}

/** For the actions of a resource or a fence device. */
export const timeLimit = milliseconds(1, bounds.resourceTimeout)
/** Interval between checks of a resource or a fence device. */
export const checkInterval = milliseconds(1, bounds.monitorInterval)

/** A whole number in the unit that its key names, converted by `become`. */
export function whole<T>(min: number, max: number, become: (count: number) => T): Value<T> {
  return single(`a whole number from ${min} to ${max}`, (found) =>
    typeof found === "number" && Number.isInteger(found) && found >= min && found <= max
      ? become(found)
      : undefined,
  )
}

export function pattern(shape: RegExp, expected: string, type?: string): Value<string> {
  return single(
    expected,
    (found) => (typeof found === "string" && shape.test(found) ? found : undefined),
    type,
  )
}
