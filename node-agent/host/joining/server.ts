/**
 * The join server: HTTPS on a cluster node for the lifetime of one invitation. Both sides prove with TLS-PSK
 * that they know the invitation's secret, so neither needs a certificate, and no third party can read the
 * ring key in transit. The invitation is bound to the first machine that asks for the file (SPEC LC29).
 */

import { generateKeyPairSync } from "node:crypto"
import type { Server, ServerResponse } from "node:http"
import type { Socket } from "node:net"
import * as v from "valibot"
import { isGroup, isWildcard, parseUdpAddress } from "../../../protocol/configuration/address.ts"
import type { Result } from "../../../protocol/result.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { VersionRange } from "../../../protocol/version.ts"
import { createHttpServer, type HttpService, type ReceivedRequest } from "../http/http-server.ts"
import { wallNow } from "../kernel/clock.ts"
import type { VirtualIp } from "../kernel/machine-addresses.ts"
import { type FarEnd, hostPlace } from "./far-end.ts"
import { bracketed, type NewNode, newNode } from "./new-node.ts"
import { inZoneOf, type Place, sendProbe } from "./reach.ts"

/** TLS 1.2, because Node has no pre-shared keys for later versions. ECDHE gives forward secrecy. */
export const sealed = {
  ciphers: "ECDHE-PSK-CHACHA20-POLY1305",
  minVersion: "TLSv1.2",
  maxVersion: "TLSv1.2",
} as const
/** The PSK identity of a machine that has a token. */
export const tokenIdentity = "new-node"

/** The information that a new node receives before it joins. */
export interface Welcome {
  /** Public keys by node name, so that a node can repeat its join. Nodes before 0.3.0 send none. */
  readonly keys?: Readonly<Record<string, string>>
  readonly program: string
  /** Only those that can read the configuration, so that an older machine stops before it is added. */
  readonly versions: VersionRange
  readonly now: number
  /** Node names that are already in use. */
  readonly nodes: readonly string[]
  readonly sites: readonly string[]
  /** The responding node. */
  readonly node: string
  readonly site: string
  /** Its ring address. */
  readonly ring: Place
  /** All its links, starting with `ring`. Nodes before 0.3.0 omit this field and the next two. */
  readonly links?: readonly Place[]
  /** The virtual IPs that may run at the new node's site. */
  readonly virtualIps?: readonly VirtualIp[]
  /** The new machine replaces a node, whose addresses stay in the configuration. */
  readonly isReplacement?: boolean
  /** The site of the new node, which may not exist yet. Nodes before 0.3.0 omit this field and the next. */
  readonly invitedTo?: string
  /** What the machine should test, apart from `links`. */
  readonly paths?: readonly Path[]
  /** The node answers `POST /plan`, which those before 0.3.0 do not. */
  readonly hasPlans?: true
  /** The witness as the new node's site reaches it, with its private CA. Nodes before 0.3.0 omit it. */
  readonly witness?:
    | { readonly url: string; readonly publicKey: string; readonly authority?: string | undefined }
    | undefined
}

/** The way to a node of the cluster: over the WAN, or over the link with this index. */
export interface Path {
  readonly node: string
  readonly link: number | "wan"
  readonly place: Place
}

/** What would change if a machine joined. */
export interface JoinPlan {
  /** The text of `cluster.toml` now, and with the node. They are equal for a known node. */
  readonly before: string
  readonly after: string
  /** The names of the nodes that are down. */
  readonly down: readonly string[]
  /** Why the cluster would refuse the node for now. It completes "waiting for". Since 0.5.0. */
  readonly awaited?: string | undefined
}

/** Everything that a machine needs to become a node. */
export interface Admission {
  readonly configuration: string
  readonly ringKey: string
  /** The other ring key during a rotation, indexed by its file name suffix (SPEC KR7). */
  readonly companions?: Readonly<Record<string, string>>
  /** The certificates of the witness's private CA, as PEM. Nodes before 0.3.0 send none. */
  readonly witnessAuthority?: string | undefined
  /** The cluster's credential for the witness, if the inviting node has one. */
  readonly witnessCredential?: string | undefined
  /** The inviting node has hand-written alert rules, which are its own and are not copied. */
  readonly hasAlertsFile?: boolean
  /** The cluster has never run, so no vote can have been cast. */
  readonly isNew: boolean
  /** The node is alone at a site that is on no ticket, so it has cast no vote either. */
  readonly isNewSite?: boolean
}

export interface Host {
  readonly welcome: () => Omit<Welcome, "now">
  /** Number of probe datagrams that have arrived at the ring port. */
  readonly arrived: () => Promise<number>
  /** Tests the path with this index. An error means that it cannot be tested. */
  readonly testPath: (index: number, to: Place) => Promise<Result<FarEnd, string>>
  readonly reachesWitness: () => Promise<boolean>
  /** The invitation is now bound to this machine, which is about to get the file. */
  readonly bound?: (name: string, address: string) => void
  /** Changes nothing. */
  readonly plan: (node: NewNode) => Promise<JoinPlan>
  readonly admit: (node: NewNode) => Promise<Result<Admission, string>>
}

const pathTest = v.object({ index: v.number(), to: hostPlace })
const probe = v.object({
  host: v.optional(v.string()),
  port: v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535)),
  link: v.optional(v.number(), 0),
})
const bodyBytesMax = 10_000

export class JoinServer {
  readonly #secrets = new Map<string, Uint8Array>()
  readonly #server: Server
  readonly #host: Host
  #machine: { readonly name: string; readonly address: string } | undefined
  /** The node that is being or was admitted. It may ask again, because the response can be lost. */
  #admitted: { readonly publicKey: string; readonly admission: Promise<Admission> } | undefined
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

  /** Accepts a machine that presents the identity `name` and has this secret. */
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

  async #serve({ method, path, body, remoteAddress = "" }: ReceivedRequest): Promise<object> {
    this.#refuseOthers(remoteAddress)
    switch (`${method} ${path}`) {
      case "GET /welcome":
        return { ...this.#host.welcome(), now: wallNow(), hasPlans: true }
      case "GET /arrived":
        return { arrived: await this.#host.arrived() }
      case "GET /witness":
        return { isReached: await this.#host.reachesWitness() }
      case "POST /probe":
        await this.#probe(v.parse(probe, JSON.parse(body)), remoteAddress)
        return {}
      case "POST /path": {
        const { index, to } = v.parse(pathTest, JSON.parse(body))
        return this.#host.testPath(index, to)
      }
      case "POST /plan": {
        const node = v.parse(v.omit(newNode, ["publicKey"]), JSON.parse(body))
        // The machine creates its key only when it joins.
        const publicKey = String(generateKeyPairSync("ed25519").publicKey.export({ format: "jwk" }).x)
        const plan = await this.#host.plan({ ...node, publicKey, acceptsWatchdog: true })
        this.#bind(node.name, remoteAddress)
        return plan
      }
      case "POST /node": {
        const node = v.parse(newNode, JSON.parse(body))
        this.#bind(node.name, remoteAddress)
        return this.#admit(node)
      }
      case "POST /joined": {
        const name = v.parse(v.string(), JSON.parse(body))
        if ((await this.#admitted?.admission) === undefined) throw new Error("no node has been admitted")
        setImmediate(() => this.#joined(name))
        return {}
      }
      default:
        throw new Error("no such request: both nodes need the same version of quorumbeat")
    }
  }

  /** The machine may change its name, for example after a typo. */
  #bind(name: string, address: string): void {
    this.#refuseOthers(address)
    if (this.#machine?.name !== name) this.#host.bound?.(name, address)
    this.#machine = { name, address }
  }

  #refuseOthers(address: string): void {
    if (this.#machine === undefined || this.#machine.address === address) return
    throw new Error(
      `this invitation has already been used, from ${this.#machine.address}; create a new one with \`quorumbeat invite\``,
    )
  }

  /** Before 0.3.0 a machine sends only the port, and means the source address of its request. */
  async #probe({ host, port, link }: v.InferOutput<typeof probe>, asking: string): Promise<void> {
    if (host === undefined) return await sendProbe({ host: asking, port })
    const own = this.#host.welcome().links?.[link]
    const place = parseUdpAddress(bracketed(host), port)
    if (own === undefined || place === undefined || isGroup(place) || isWildcard(place))
      throw new Error(`${host} cannot be the address of link ${link + 1}`)
    await sendProbe(inZoneOf(own, { host: place.host, port }), own.host)
  }

  async #admit(node: NewNode): Promise<Admission> {
    if (this.#admitted?.publicKey === node.publicKey) return this.#admitted.admission
    if (this.#admitted !== undefined)
      throw new Error("this invitation has already been used; create a new one with `quorumbeat invite`")
    const admission = this.#host.admit(node).then((result) => {
      if (result.kind === "error") throw new Error(result.error)
      return result.value
    })
    // The change takes seconds, in which a second request must not start another one.
    this.#admitted = { publicKey: node.publicKey, admission }
    try {
      return await admission
    } catch (cause) {
      this.#admitted = undefined
      throw cause
    }
  }
}

function respond(response: ServerResponse, status: number, value: object): void {
  response.writeHead(status, { "content-type": "application/json" })
  response.end(JSON.stringify(value))
}
