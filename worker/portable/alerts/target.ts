/**
 * Checks where notifications may be sent, so that a receiver's URL cannot be used to reach internal networks
 * through the witness (SSRF). The check runs when a receiver is stored and again before each attempt.
 * Redirects are never followed.
 *
 * The hosted witness refuses EVERY literal address, because services have names, and a list of private ranges
 * would never be complete. A Worker cannot see which address a name resolves to, but the platform's `fetch`
 * reaches only public addresses.
 *
 * A deployment inside the operator's network may allow private receivers. Link-local addresses are refused
 * even there, because cloud machines use one for their metadata service, which hands out credentials.
 */
import { err, ok, type Result } from "../../../protocol/result.ts"

/** `public`: for the hosted witness. `private-allowed`: for a witness inside the operator's network. */
export type TargetPolicy = "public" | "private-allowed"

const privateSuffixes = ["localhost", "local", "internal", "lan", "home.arpa", "onion", "test", "invalid"]
const portsAllowed = ["", "443", "8443"]
/** The standard ports and the usual alternatives of mail providers. Cloudflare blocks port 25. */
const mailPortsAllowed = [465, 587, 2465, 2525, 2587]
/** Names and addresses of metadata services that are not link-local. */
const metadataHosts = [
  "metadata",
  "metadata.google.internal",
  "[fd00:ec2::254]",
  "100.100.100.200",
  "192.0.0.192",
]

/** The URL, or a message for operators that explains why it is refused. */
export function webhookTarget(text: string, policy: TargetPolicy): Result<URL, string> {
  if (!URL.canParse(text)) return err("not a URL; expected for example https://alerts.example.com/hook")
  const url = new URL(text)
  if (url.protocol !== "https:" && url.protocol !== "http:")
    return err(`blocked: only https${policy === "public" ? " is" : " and http are"} allowed`)
  return allowed(url, policy, notPublicHttp(url))
}

export interface MailServer {
  /** An IPv6 address is in brackets. */
  readonly host: string
  readonly port: number
  readonly tls: "implicit" | "starttls" | "none"
}

/** A relay takes mail without TLS and without a login. Usually only the nodes can reach it. */
export function isRelay({ kind, url }: { readonly kind: string; readonly url?: unknown }): boolean {
  return kind === "mail" && String(url).startsWith("smtp+plain:")
}

/** Like `webhookTarget`, for the URL of a mail server. */
export function mailTarget(text: string, policy: TargetPolicy): Result<MailServer, string> {
  const [, scheme, authority] = /^(smtps?|smtp\+plain):\/\/([^/\\?#\s]+)\/?$/.exec(text) ?? []
  // The parser normalises host names and addresses only for the schemes of the web.
  const asWeb = `https://${authority}`
  if (scheme === undefined || !URL.canParse(text) || !URL.canParse(asWeb))
    return err(
      "expected smtps://HOST[:PORT] for TLS (port 465), or smtp://HOST[:PORT] for STARTTLS (port 587)",
    )
  if (scheme === "smtp+plain") {
    const relay = allowed(new URL(asWeb), policy, "mail without TLS is only for a relay in your own network")
    const port = Number(new URL(text).port || 25)
    return relay.kind === "ok" ? ok({ host: relay.value.hostname, port, tls: "none" }) : relay
  }
  const tls = scheme === "smtps" ? "implicit" : "starttls"
  const port = Number(new URL(text).port || (tls === "implicit" ? 465 : 587))
  if (port === 465 && tls === "starttls") return err("port 465 starts with TLS; write smtps://")
  if (port === 587 && tls === "implicit") return err("port 587 uses STARTTLS; write smtp://")
  const wrongPort = `port ${port} is not one for mail submission (${mailPortsAllowed.join(", ")})`
  const url = allowed(new URL(asWeb), policy, mailPortsAllowed.includes(port) ? undefined : wrongPort)
  return url.kind === "ok" ? ok({ host: url.value.hostname, port, tls }) : url
}

/** `objection` is what the policy `public` has against the scheme or the port. */
function allowed(url: URL, policy: TargetPolicy, objection: string | undefined): Result<URL, string> {
  if (url.username !== "" || url.password !== "")
    return err(
      "blocked: the URL contains credentials, which would appear in logs; set username and password instead",
    )
  // The parser writes every form of IPv4 address as four decimal numbers, and puts IPv6 addresses in
  // brackets.
  const host = url.hostname.replace(/(?<!\.)\.+$/, "").toLowerCase()
  const forbidden = neverAllowed(host)
  const reason = policy === "public" ? (objection ?? notPublic(host)) : forbidden
  if (reason === undefined) return ok(url)
  return err(`blocked: ${reason}${forbidden === undefined ? allowedByOption : ""}`)
}

const allowedByOption =
  "; on a witness of your own, add --allow-private-receivers to QUORUMBEAT_WITNESS_OPTIONS in /etc/default/quorumbeat-witness, and restart quorumbeat-witness"

function notPublicHttp({ protocol, port }: URL): string | undefined {
  if (protocol !== "https:") return "only https is allowed"
  return portsAllowed.includes(port) ? undefined : `port ${port} is not 443 or 8443`
}

function notPublic(host: string): string | undefined {
  if (host.startsWith("[") || /^[0-9.]+$/.test(host))
    return `${host} is an IP address, but a host name is required`
  if (!host.includes(".")) return `${host} has no domain`
  const suffix = privateSuffixes.find((each) => host.endsWith(`.${each}`))
  return suffix === undefined ? undefined : `.${suffix} names are not public`
}

function neverAllowed(host: string): string | undefined {
  if (host === "") return "the URL has no host"
  if (metadataHosts.includes(host)) return `${host} is a metadata service`
  // 169.254.0.0/16 itself, mapped to IPv6 (::ffff:a9fe:...) and translated (64:ff9b::a9fe:...); fe80::/10.
  const isLinkLocal = /^169\.254\.|^\[(::ffff:|64:ff9b::|::)a9fe:|^\[fe[89ab][0-9a-f]:/.test(host)
  return isLinkLocal ? `${host} is link-local, like cloud metadata services` : undefined
}
