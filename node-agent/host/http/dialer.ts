/**
 * Opens a connection to a server: address, proxy, TLS and the check of the certificate. No request is sent
 * before that check.
 *
 * Addresses are tried one after the other without giving up the earlier ones (RFC 8305). Node's own
 * `autoSelectFamily` abandons an attempt after 250 ms, which is less than the round trip to a far witness.
 */

import type { X509Certificate } from "node:crypto"
import { connect, isIP, type LookupFunction, type Socket } from "node:net"
import type { SecureContext } from "node:tls"
import packageJson from "../../../package.json" with { type: "json" }
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { PostFault } from "../../status/report/witness-faults.ts"
import { wallNow } from "../kernel/clock.ts"
import { AddressBook } from "./addresses.ts"
import { type CertificateExpiry, chainOf, expiryOf } from "./certificate-expiry.ts"
import { mayNeedAuthority, witnessUriPrefix } from "./certificate-fault.ts"
import { faultOf } from "./faults.ts"
import { http, tls } from "./node-http.ts"
import {
  hostOf,
  type ProxyServer,
  type ProxyVariables,
  portOf,
  proxmoxProxy,
  proxyFor,
  proxyVariables,
} from "./proxy.ts"
import { authoritiesVersion, trustedAuthorities } from "./system-authorities.ts"

/** Cloudflare's Browser Integrity Check refuses requests without this header. */
export const userAgent = { "user-agent": `quorumbeat/${packageJson.version}` }

export interface Trust {
  /** PEM certificates to trust in addition to those of Node and of the system. */
  readonly authorities?: readonly string[] | undefined
  /** Accepts a server's certificate that no authority vouches for. */
  readonly isPinned?: ((certificate: X509Certificate) => boolean) | undefined
}

export interface DialerOptions extends Trust {
  /** Replaces the system resolver for servers, but not for proxies. It may reject addresses. */
  readonly lookup?: LookupFunction | undefined
  /** Replaces the system resolver for proxies, if `lookup` is given. */
  readonly proxyLookup?: LookupFunction | undefined
  /** Keeps the addresses over a restart. */
  readonly addressFile?: string | undefined
  /** Replaces the environment. */
  readonly proxies?: ProxyVariables | undefined
  /** Replaces /etc/pve/datacenter.cfg. */
  readonly datacenterFile?: string | undefined
}

export interface Connection {
  readonly socket: Socket
  /** The proxy that forwards plain HTTP requests. It needs whole URLs and its headers in each of them. */
  readonly forwarder: ProxyServer | undefined
  /** False once the name of the server or proxy has moved to other addresses. */
  isCurrent(): boolean
  /** True if a new connection would be tried from another local address. */
  hasBetterSource(): boolean
}

/** The local address from which to try a server first. `undefined` leaves the choice to the kernel. */
export type SourceChoice = (address: string) => string | undefined

/** The server or its proxy, with its known addresses in the order in which they are tried. */
export interface FirstHop {
  readonly host: string
  readonly addresses: readonly string[]
}

type Opened = Result<Connection, PostFault>

/** In ms: the head start of each address over the next. */
const headStart = 250
/** In ms: the head start of a direct connection over Proxmox's proxy. */
const directHeadStart = 500

export class Dialer {
  readonly #variables: ProxyVariables
  readonly #servers: AddressBook
  readonly #proxies: AddressBook
  readonly #datacenterFile: string | undefined
  #datacenter: { proxy?: ProxyServer | undefined; reading?: Promise<void> | undefined } = {}
  #trust: Trust
  #context: SecureContext | undefined
  /** A list of our own costs 13 MB (measured), so it is built only if Node's authorities are not enough. */
  #needsSystemAuthorities = false
  /** The version of the system's lists in `#context`. `undefined` if it has only Node's authorities. */
  #authoritiesVersion: string | undefined
  /** The subjectAltName of the last certificate that was refused. */
  refusedNames: string | undefined
  sourceFor: SourceChoice = () => undefined

  constructor(options: DialerOptions) {
    this.#variables = options.proxies ?? proxyVariables()
    this.#servers = new AddressBook(options.lookup, options.addressFile)
    this.#proxies = options.lookup === undefined ? this.#servers : new AddressBook(options.proxyLookup)
    this.#datacenterFile = options.datacenterFile
    this.#trust = options
  }

  /** Replaces the given parts, for new connections. */
  trust(trust: Trust): void {
    this.#trust = { ...this.#trust, ...trust }
    if ("authorities" in trust) this.#context = undefined
  }

  /** Looks up the name of the server or its proxy in the background. */
  refresh(url: URL): void {
    const { book, host } = this.#firstHop(url, this.#proxyFor(url))
    void book.refresh(host)
  }

  firstHopTo(url: URL): FirstHop {
    const { book, host } = this.#firstHop(url, this.#proxyFor(url))
    return { host, addresses: book.known(host) }
  }

  /** The fault to report if a connection is still waiting for a name server. */
  lookupFault(url: URL): PostFault | undefined {
    const proxy = this.#proxyFor(url)
    const { book, host } = this.#firstHop(url, proxy)
    if (book.known(host).length > 0) return undefined
    return proxy === undefined ? "name-not-resolved" : "proxy-unreachable"
  }

  /** `signal` ends the attempt. It has no effect on a connection that was returned. */
  async open(url: URL, signal: AbortSignal): Promise<Opened> {
    const context = url.protocol === "https:" ? this.#secureContext() : undefined
    const opened = await this.#open(url, signal)
    if (opened.kind === "ok" || !mayNeedAuthority(opened.error)) return opened
    if (this.#authoritiesVersion !== authoritiesVersion()) {
      this.#needsSystemAuthorities = true
      this.#context = undefined
    }
    return this.#context === context ? opened : await this.#open(url, signal)
  }

  /** Opens a connection only to read the dates of the chain. `undefined` if no date was checked. */
  async certificateExpiry(
    url: URL,
    signal: AbortSignal,
  ): Promise<Result<CertificateExpiry | undefined, PostFault>> {
    if (url.protocol !== "https:") return ok(undefined)
    const opened = await this.open(url, signal)
    if (opened.kind === "error") return opened
    const { socket } = opened.value
    const chain = socket instanceof tls.TLSSocket && socket.authorized ? chainOf(socket) : []
    socket.destroy()
    const [leaf] = chain
    if (leaf === undefined || this.#trust.isPinned?.(leaf)) return ok(undefined)
    return ok(expiryOf(chain, () => trustedAuthorities(this.#trust.authorities), wallNow()))
  }

  #secureContext(): SecureContext {
    if (this.#context !== undefined) return this.#context
    const { authorities = [] } = this.#trust
    const usesOwnList = this.#needsSystemAuthorities || authorities.length > 0
    this.#authoritiesVersion = usesOwnList ? authoritiesVersion() : undefined
    this.#context = tls.createSecureContext(usesOwnList ? { ca: [...trustedAuthorities(authorities)] } : {})
    return this.#context
  }

  async #open(url: URL, signal: AbortSignal): Promise<Opened> {
    const proxy = proxyFor(url, this.#variables)
    if (typeof proxy === "object") return await this.#openVia(url, proxy, signal)
    if (proxy === "unset" && url.protocol === "https:") return await this.#openOnProxmox(url, signal)
    const opened = await this.#openVia(url, undefined, signal)
    return proxy === "invalid" && opened.kind === "error" && isNetworkFault(opened.error)
      ? err("proxy-invalid")
      : opened
  }

  #proxyFor(url: URL): ProxyServer | undefined {
    const proxy = proxyFor(url, this.#variables)
    return typeof proxy === "object" ? proxy : undefined
  }

  #firstHop(url: URL, proxy: ProxyServer | undefined): { book: AddressBook; host: string } {
    return { book: proxy === undefined ? this.#servers : this.#proxies, host: hostOf(proxy?.url ?? url) }
  }

  /** Proxmox's proxy is meant for downloads and may be a guest, so it is only the second choice. */
  #openOnProxmox(url: URL, signal: AbortSignal): Promise<Opened> {
    const datacenter = this.#datacenter
    datacenter.reading ??= proxmoxProxy(this.#datacenterFile).then((proxy) => {
      this.#datacenter = { proxy }
    })
    const race = new Race(directHeadStart, signal)
    race.add((each) => this.#openVia(url, undefined, each))
    const ready = datacenter.proxy === undefined ? datacenter.reading : Promise.resolve()
    return race.finish(
      ready.then(() => {
        const { proxy } = this.#datacenter
        if (proxy !== undefined) race.add((each) => this.#openVia(url, proxy, each))
      }),
    )
  }

  #openVia(url: URL, proxy: ProxyServer | undefined, signal: AbortSignal): Promise<Opened> {
    const { book, host } = this.#firstHop(url, proxy)
    const race = new Race(headStart, signal)
    const tried = new Set<string>()
    const tryKnown = (): void => {
      for (const address of book.known(host).filter((each) => !tried.has(each))) {
        tried.add(address)
        const source = this.sourceFor(address)
        const isCurrent = () => book.isCurrent(host, address)
        const hasBetterSource = () => (this.sourceFor(address) ?? source) !== source
        // A firewall may pass only the address that the kernel chooses, so that one is tried too.
        for (const from of new Set([source, undefined]))
          race.add(async (each) => {
            const socket = await this.#attempt(url, proxy, { address, from }, each)
            if (socket.kind === "error") return socket
            book.noteReached(host, address)
            const forwarder = url.protocol === "http:" ? proxy : undefined
            return ok({ socket: socket.value, forwarder, isCurrent, hasBetterSource })
          })
      }
    }
    tryKnown()
    return race.finish(
      book.refresh(host).then((error) => {
        tryKnown()
        if (tried.size === 0) race.add(async () => err(proxy ? "proxy-unreachable" : faultOf(error)))
      }),
    )
  }

  async #attempt(
    url: URL,
    proxy: ProxyServer | undefined,
    { address, from }: { readonly address: string; readonly from: string | undefined },
    signal: AbortSignal,
  ): Promise<Step> {
    const hop = proxy?.url ?? url
    const tcp = connect({
      host: address,
      port: portOf(hop),
      noDelay: true,
      ...(from && { localAddress: from }),
    })
    let step = await until(tcp, "connect", signal)
    if (proxy !== undefined) {
      if (step.kind === "ok" && hop.protocol === "https:")
        step = await this.#secure(tcp, hop, undefined, signal)
      if (step.kind === "error") return isNetworkFault(step.error) ? err("proxy-unreachable") : step
      if (url.protocol === "https:") step = await tunnel(step.value, url, proxy, signal)
    }
    if (step.kind === "ok" && url.protocol === "https:")
      step = await this.#secure(step.value, url, this.#trust.isPinned, signal)
    if (step.kind === "error") tcp.destroy()
    return step
  }

  async #secure(inner: Socket, url: URL, isPinned: Trust["isPinned"], signal: AbortSignal): Promise<Step> {
    const host = hostOf(url)
    const socket = tls.connect({
      socket: inner,
      host,
      ...(isIP(host) === 0 && { servername: host }),
      secureContext: this.#secureContext(),
      // Node still checks the chain and the name, and the result is enforced below.
      rejectUnauthorized: false,
    })
    const step = await until(socket, "secureConnect", signal)
    if (step.kind === "error" || socket.authorized) return step
    const certificate = socket.getPeerX509Certificate()
    if (certificate !== undefined && isPinned?.(certificate)) return step
    this.refusedNames = certificate?.subjectAltName
    socket.destroy()
    if (isPinned !== undefined && certificate?.subjectAltName?.includes(`URI:${witnessUriPrefix}`))
      return err("certificate-other-witness")
    return err(faultOf(Object.assign(new Error(), { code: String(socket.authorizationError) })))
  }
}

type Step = Result<Socket, PostFault>

function isNetworkFault(fault: PostFault): boolean {
  return fault !== "tls" && !fault.startsWith("certificate-") && !fault.startsWith("proxy-")
}

/** Destroys the socket unless it emits the event. The listener for errors stays, so that none is thrown. */
function until(socket: Socket, event: string, signal: AbortSignal): Promise<Step> {
  return new Promise((resolve) => {
    let isSettled = false
    const settle = (step: Step): void => {
      if (isSettled) return
      isSettled = true
      signal.removeEventListener("abort", abort)
      if (step.kind === "error") socket.destroy()
      resolve(step)
    }
    const abort = (): void => settle(err("timeout"))
    socket.on("error", (cause) => settle(err(faultOf(cause))))
    socket.once("close", () => settle(err("connection-lost")))
    socket.once(event, () => settle(ok(socket)))
    signal.addEventListener("abort", abort)
    if (signal.aborted) abort()
  })
}

function tunnel(socket: Socket, url: URL, proxy: ProxyServer, signal: AbortSignal): Promise<Step> {
  const path = `${url.hostname}:${portOf(url)}`
  const headers = { host: path, connection: "keep-alive", ...userAgent, ...proxy.headers }
  return new Promise((resolve) => {
    http
      .request({ method: "CONNECT", path, headers, signal, createConnection: () => socket })
      .on("error", () => resolve(err(signal.aborted ? "timeout" : "proxy-refused")))
      .on("connect", ({ statusCode = 0 }) => {
        if (statusCode >= 200 && statusCode < 300) resolve(ok(socket))
        else resolve(err(statusCode === 407 ? "proxy-password" : "proxy-refused"))
      })
      .end()
  })
}

type Attempt = (signal: AbortSignal) => Promise<Opened>

/** Starts each attempt when the previous one has failed or has had its head start. The first success wins. */
class Race {
  readonly #headStart: number
  readonly #waiting: Attempt[] = []
  readonly #running = new Set<AbortController>()
  readonly #result = Promise.withResolvers<Opened>()
  readonly #signal: AbortSignal
  readonly #abort = (): void => this.#end(err(this.#fault ?? "timeout"))
  #timer: NodeJS.Timeout | undefined
  #fault: PostFault | undefined
  #isComplete = false
  #isOver = false

  constructor(headStart: number, signal: AbortSignal) {
    this.#headStart = headStart
    this.#signal = signal
    signal.addEventListener("abort", this.#abort)
    if (signal.aborted) this.#abort()
  }

  add(attempt: Attempt): void {
    this.#waiting.push(attempt)
    if (this.#timer === undefined || this.#running.size === 0) this.#next()
  }

  /** No attempt is added after `complete`. If all have failed before, it gets one more head start. */
  finish(complete: Promise<void>): Promise<Opened> {
    void complete.then(() => {
      this.#isComplete = true
      if (this.#running.size === 0) this.#next()
    })
    return this.#result.promise
  }

  #next(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#isOver) return
    const attempt = this.#waiting.shift()
    if (attempt !== undefined) void this.#run(attempt)
    else if (this.#running.size === 0)
      this.#timer = setTimeout(this.#abort, this.#isComplete ? 0 : this.#headStart)
  }

  async #run(attempt: Attempt): Promise<void> {
    const controller = new AbortController()
    this.#running.add(controller)
    this.#timer = setTimeout(() => this.#next(), this.#headStart)
    const opened = await attempt(controller.signal)
    this.#running.delete(controller)
    if (opened.kind === "ok") return this.#isOver ? void opened.value.socket.destroy() : this.#end(opened)
    // An address of a family without a route says less than one that answered.
    const { error } = opened
    const known = this.#fault
    if (known === undefined || known === "unreachable" || (isNetworkFault(known) && !isNetworkFault(error)))
      this.#fault = error
    this.#next()
  }

  #end(opened: Opened): void {
    this.#isOver = true
    clearTimeout(this.#timer)
    this.#signal.removeEventListener("abort", this.#abort)
    for (const each of this.#running) each.abort()
    this.#result.resolve(opened)
  }
}
