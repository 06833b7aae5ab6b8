/** The client with which a new node calls the node that invited it (`server.ts`). */
import type { TLSSocket } from "node:tls"
import { codeOf, err, ok, type Result } from "../../../protocol/result.ts"
import { https } from "../http/node-http.ts"
import { waitingFor } from "../kernel/waiting/progress.ts"
import type { FarEnd } from "./far-end.ts"
import type { NewNode } from "./new-node.ts"
import type { Place } from "./reach.ts"
import { type Admission, type JoinPlan, sealed, tokenIdentity, type Welcome } from "./server.ts"
import type { Invitation } from "./token.ts"

/** In ms. A live configuration change may take several steps, each with up to 35 s of waiting. */
const changeTimeout = 120_000
const answerTimeout = 30_000

export class Caller {
  readonly #invitation: Pick<Invitation, "host" | "port" | "secret">
  readonly #identity: string
  /** The local address of the last connection, at which other nodes can reach this node. */
  ownAddress = ""
  /** The shortest TCP handshake with the inviting node, in ms. */
  roundTrip: number | undefined

  constructor(invitation: Pick<Invitation, "host" | "port" | "secret">, identity = tokenIdentity) {
    this.#invitation = invitation
    this.#identity = identity
  }

  welcome(): Promise<Result<Welcome, string>> {
    const { host, port } = this.#invitation
    return waitingFor(`the inviting node at ${host}, TCP port ${port}`, () => this.#ask("GET", "/welcome"))
  }

  /** Asks the other node to send a probe to this address, over its link with the given index. */
  probe(place: Place, link: number): Promise<Result<object, string>> {
    return this.#ask("POST", "/probe", { ...place, link })
  }

  arrived(): Promise<Result<{ readonly arrived: number }, string>> {
    return this.#ask("GET", "/arrived")
  }

  /** The inner result is an error if the path could not be tested. */
  testPath(index: number, to: Place): Promise<Result<Result<FarEnd, string>, string>> {
    return this.#ask("POST", "/path", { index, to })
  }

  /** Whether the inviting node reaches the witness. */
  witness(): Promise<Result<{ readonly isReached: boolean }, string>> {
    return waitingFor("the inviting node to test the witness", () => this.#ask("GET", "/witness"))
  }

  plan(node: Omit<NewNode, "publicKey">): Promise<Result<JoinPlan, string>> {
    return this.#ask("POST", "/plan", node)
  }

  join(node: NewNode): Promise<Result<Admission, string>> {
    return waitingFor("the cluster to add this node", () => this.#ask("POST", "/node", node, changeTimeout))
  }

  joined(name: string): Promise<Result<object, string>> {
    return this.#ask("POST", "/joined", name)
  }

  #ask<T>(method: string, path: string, body?: unknown, timeout = answerTimeout): Promise<Result<T, string>> {
    const { host, port, secret } = this.#invitation
    return new Promise((resolve) => {
      const options = {
        ...sealed,
        host,
        port,
        method,
        path,
        timeout,
        agent: false,
        pskCallback: () => ({ psk: Buffer.from(secret), identity: this.#identity }),
        // The pre-shared key replaces the certificate.
        checkServerIdentity: () => undefined,
      }
      const request = https.request(options)
      const began = performance.now()
      request.on("socket", (socket) =>
        socket.once("connect", () => {
          this.roundTrip = Math.min(this.roundTrip ?? Number.POSITIVE_INFINITY, performance.now() - began)
        }),
      )
      request.on("timeout", () => request.destroy(new Error("no answer")))
      request.on("error", (cause) => resolve(err(reasonFor(cause, `${host}:${port}`))))
      request.on("response", (response) => {
        this.ownAddress = (response.socket as TLSSocket).localAddress ?? ""
        let text = ""
        response.setEncoding("utf8")
        response.on("data", (part: string) => {
          text += part
        })
        response.on("end", () => {
          const answer = JSON.parse(text)
          resolve(response.statusCode === 200 ? ok(answer) : err(String(answer.error)))
        })
      })
      request.end(body === undefined ? "" : JSON.stringify(body))
    })
  }
}

function reasonFor(cause: Error, place: string): string {
  const code = codeOf(cause) ?? cause.message
  if (code === "ECONNREFUSED")
    return `${place}: no invitation is open; it was used or cancelled, or has expired, so run quorumbeat invite on that node`
  if (code === "ECONNRESET")
    return `${place}: the invitation has ended; repeat \`quorumbeat invite\` there, and this command with its token`
  if (code === "EPROTO" || code.startsWith("ERR_SSL"))
    return `${place}: a different invitation is open there; use its token`
  return `${place}: cannot be reached over TCP (${code}); is the port open in both firewalls?`
}
