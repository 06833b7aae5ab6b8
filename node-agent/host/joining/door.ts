/**
 * Where a new node asks to join: HTTPS on a node of the cluster, for as long as one invitation lasts. Both
 * sides prove with TLS that they know the secret of the invitation (PSK), so neither needs a certificate, and
 * nobody else can read the ring key on its way. The first node that joins uses the invitation up.
 */
import type { Server, ServerResponse } from "node:http"
import type { Socket } from "node:net"
import * as v from "valibot"
import { isGroup, isWildcard, parseUdpAddress } from "../../../protocol/configuration/address.ts"
import type { Result } from "../../../protocol/result.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { protocolVersions, type VersionRange } from "../../../protocol/version.ts"
import { createHttpServer, type HttpService, type ReceivedRequest } from "../http/http-server.ts"
import { wallNow } from "../kernel/clock.ts"
import type { VirtualIp } from "../kernel/machine-addresses.ts"
import { bracketed, type NewNode } from "./new-node.ts"
import { inZoneOf, type Place, sendProbe } from "./reach.ts"

/** TLS 1.2, because Node has no pre-shared keys for later versions. ECDHE keeps recorded traffic secret. */
export const sealed = {
  ciphers: "ECDHE-PSK-CHACHA20-POLY1305",
  minVersion: "TLSv1.2",
  maxVersion: "TLSv1.2",
} as const
/** What a machine with a token calls itself. */
export const tokenIdentity = "new-node"

/** What a new node learns before it joins. */
export interface Welcome {
  /** Public keys of the nodes by name, so that one can repeat its join. Nodes before 0.3.0 send none. */
  readonly keys?: Readonly<Record<string, string>>
  readonly program: string
  readonly versions: VersionRange
  readonly now: number
  /** Names that are taken. */
  readonly nodes: readonly string[]
  readonly sites: readonly string[]
  /** The node that answers. */
  readonly node: string
  readonly site: string
  /** Where its ring listens. */
  readonly ring: Place
  /** All its networks, of which `ring` is the first. Before 0.3.0 this and the next two are missing. */
  readonly links?: readonly Place[]
  /** Those that may run at its site. */
  readonly virtualIps?: readonly VirtualIp[]
  /** The new machine takes the place of a node, whose addresses stay in the configuration. */
  readonly isReplacement?: boolean
}

/** What a node needs to be one. */
export interface Admission {
  readonly configuration: string
  readonly ringKey: string
  /** The other ring key, while one replaces another: by the end of its file's name (SPEC KR7). */
  readonly companions?: Readonly<Record<string, string>>
  /** The cluster has never run, so no vote can have been given. */
  readonly isNew: boolean
}

export interface Host {
  readonly welcome: () => Omit<Welcome, "now" | "versions">
  /** Datagrams of probes that have arrived at the ring's port. */
  readonly arrived: () => Promise<number>
  readonly admit: (node: NewNode) => Promise<Result<Admission, string>>
}

const newNode = v.object({
  name: v.string(),
  site: v.string(),
  links: v.array(v.string()),
  wan: v.optional(v.string()),
  publicKey: v.string(),
})
const probe = v.object({
  host: v.optional(v.string()),
  port: v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535)),
  link: v.optional(v.number(), 0),
})
const bodyBytesMax = 10_000

export class Door {
  readonly #secrets = new Map<string, Uint8Array>()
  readonly #server: Server
  readonly #host: Host
  /** The node that was admitted. It may ask again, because the answer can be lost. */
  #admitted: { readonly publicKey: string; readonly admission: Admission } | undefined
  readonly #joined: (name: string) => void

  constructor(host: Host, joined: (name: string) => void) {
    this.#host = host
    this.#joined = joined
    const pskCallback = (_socket: Socket, name: string) => {
      const secret = this.#secrets.get(name)
      return secret === undefined ? null : Buffer.from(secret)
    }
    const service: HttpService = {
      bodyBytesMax,
      serve: (request, response) =>
        this.#serve(request).then(
          (answer) => respond(response, 200, answer),
          (cause) => respond(response, 409, { error: reasonOf(cause) }),
        ),
      refuse: (response, status, error) => respond(response, status, { error }),
      // The joining node shows the error.
      failed: () => undefined,
    }
    this.#server = createHttpServer(service, { ...sealed, pskCallback })
  }

  /** Opens to a machine that has this secret, and calls itself `name`. */
  know(name: string, secret: Uint8Array): void {
    this.#secrets.set(name, secret)
  }

  open({ host, port }: Place): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject)
      this.#server.listen(port, host, resolve)
    })
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #serve({ method, path, body, remoteAddress }: ReceivedRequest): Promise<object> {
    switch (`${method} ${path}`) {
      case "GET /welcome":
        return { ...this.#host.welcome(), now: wallNow(), versions: protocolVersions }
      case "GET /arrived":
        return { arrived: await this.#host.arrived() }
      case "POST /probe":
        await this.#probe(v.parse(probe, JSON.parse(body)), remoteAddress ?? "")
        return {}
      case "POST /node":
        return this.#admit(v.parse(newNode, JSON.parse(body)))
      case "POST /joined": {
        const name = v.parse(v.string(), JSON.parse(body))
        setImmediate(() => this.#joined(name))
        return {}
      }
      default:
        throw new Error("no such request: both nodes need the same version of quorumbeat")
    }
  }

  /** Before 0.3.0 a machine names only the port, and means the address from which it asks. */
  async #probe({ host, port, link }: v.InferOutput<typeof probe>, asking: string): Promise<void> {
    if (host === undefined) return await sendProbe({ host: asking, port })
    const own = this.#host.welcome().links?.[link]
    const place = parseUdpAddress(bracketed(host), port)
    if (own === undefined || place === undefined || isGroup(place) || isWildcard(place))
      throw new Error(`${host} cannot be the address of link ${link + 1}`)
    await sendProbe(inZoneOf(own, { host: place.host, port }), own.host)
  }

  async #admit({ wan, ...node }: v.InferOutput<typeof newNode>): Promise<Admission> {
    if (this.#admitted?.publicKey === node.publicKey) return this.#admitted.admission
    if (this.#admitted !== undefined)
      throw new Error("this invitation has been used; make another one with `quorumbeat invite`")
    const admission = await this.#host.admit({ ...node, wan })
    if (admission.kind === "error") throw new Error(admission.error)
    this.#admitted = { publicKey: node.publicKey, admission: admission.value }
    return admission.value
  }
}

function respond(response: ServerResponse, status: number, value: object): void {
  response.writeHead(status, { "content-type": "application/json" })
  response.end(JSON.stringify(value))
}
