/** The steps of the check of a witness. Each returns what it has observed, or throws the reason. */
import { setTimeout as sleep } from "node:timers/promises"
import { parseJson } from "../../../../protocol/json.ts"
import { err, ok, type Result } from "../../../../protocol/result.ts"
import { millis } from "../../../../protocol/units.ts"
import type { LeaseAnswer, LeaseTag } from "../../../../protocol/witness/lease.ts"
import { waitingFor } from "../../kernel/waiting/progress.ts"
import { answers } from "../answers.ts"
import { askWitness, callWitness, fetchWitness, readWitness, refusalOf, type WitnessApi } from "../api.ts"
import { fetchWitnessKeys } from "../keys.ts"
import { putRegistration } from "../registration.ts"
import { CheckNode, type ClaimParts, deadMan, leaseTtl } from "./node.ts"

export interface StepOptions {
  /** In ms: how long to wait for each thing that the witness does in the background. */
  readonly timeout: number
  readonly webhook: string | undefined
  readonly signal: AbortSignal
}

/** Until the alarm and its page, and then longer than the 10 s after which an idle object leaves memory. */
const silenceMs = 2 * deadMan + 15_000
/** Each request counts towards the quota that real clusters share. */
const pollMs = 3_000
const memoText = "written by the first holder"

export class Steps {
  readonly #api: WitnessApi
  readonly #url: string
  readonly #options: StepOptions
  readonly #first: CheckNode
  readonly #rival: CheckNode
  #witnessKey = ""
  #tag: LeaseTag | undefined

  constructor(api: WitnessApi, options: StepOptions) {
    this.#api = api
    this.#url = (api.localUrl ?? api.url).replace(/\/+$/, "")
    this.#options = options
    this.#first = new CheckNode(api, 1)
    this.#rival = new CheckNode(api, 2)
  }

  async access(): Promise<string> {
    this.#witnessKey = valueIn(await fetchWitnessKeys(this.#url, this.#api.publicKey)).newest
    valueIn(await callWitness(this.#api, { method: "GET", path: "/v1/witness/usage" }))
    return "the witness answers, and accepts the operator credential"
  }

  async dashboard(): Promise<string> {
    const request = { method: "GET", publicKey: this.#api.publicKey }
    const { status, headers } = valueIn(await fetchWitness(`${this.#url}/assets/browser.js`, request))
    const type = headers["content-type"] ?? "no content type"
    if (status === 200 && type.includes("javascript")) return "its script is served"
    throw new Error(`expected its script, found status ${status} with ${type}`)
  }

  async register(): Promise<string> {
    const pair = [this.#first, this.#rival]
    valueIn(await putRegistration(this.#api, CheckNode.registration(pair), {}))
    // Other isolates of the Worker learn new keys with a delay.
    for (const node of pair) await this.#until("a signed reply", () => node.post(this.#witnessKey))
    return "both nodes get signed replies"
  }

  async receiver(): Promise<string> {
    const url = JSON.stringify(this.#options.webhook)
    const text = `group_wait = "1s"\n[[receiver]]\nname = "check"\nkind = "webhook"\nurl = ${url}\n`
    valueIn(
      await callWitness(this.#api, { method: "PUT", path: "/alerts/rules", body: { type: "toml", text } }),
    )
    return "the webhook is stored"
  }

  async grant(): Promise<string> {
    await this.#expect("granted", this.#first, { memo: { base: 0, text: memoText } })
    const from = performance.now()
    await this.#expect("renewed", this.#first, {})
    const took = Math.round(performance.now() - from)
    return `node 1 got the vote, and renewed it in ${took} ms over a new connection`
  }

  async refusal(): Promise<string> {
    await this.#expect("refused: no-former-member", this.#rival, {})
    await this.#expect("refused: not-waited", this.#rival, await this.#wait(leaseTtl / 2))
    return "node 2 was refused, also after half of the lease"
  }

  async handover(): Promise<string> {
    const before = this.#tag?.epoch ?? 0
    await this.#expect("granted", this.#rival, await this.#wait(1.1 * leaseTtl))
    if (this.#tag?.epoch !== before + 1)
      throw new Error(`expected epoch ${before + 1}, found ${this.#tag?.epoch}`)
    await this.#expect("refused: no-former-member", this.#first, {})
    return "node 2 got the vote after the lease had expired, and node 1 was refused"
  }

  /** Reading changes no site's state, so only the alarm can have done it. */
  async alarm(): Promise<string> {
    await waitingFor("the alarm", () => sleep(silenceMs, undefined, this.#options))
    return this.#until("the alarm", async () => {
      const read = await readWitness(this.#api, { method: "GET", path: "" }, answers.cluster)
      if (read.kind === "error") return read
      const isSilent = read.value.sites[0]?.state === "silent"
      return isSilent ? ok("the witness noticed the silent site") : err("the silent site was not noticed")
    })
  }

  page(): Promise<string> {
    return this.#until("the page", async () => {
      const read = await readWitness(
        this.#api,
        { method: "GET", path: "/alerts/deliveries" },
        answers.deliveries,
      )
      if (read.kind === "error") return read
      const page = read.value.deliveries.find(({ action }) => action === "trigger")
      if (page?.state === "delivered") return ok("the webhook accepted the alert about the silent site")
      return err(page === undefined ? "no alert was queued" : `the alert is ${page.state}: ${page.reason}`)
    })
  }

  /** Only the stored holder with the stored tag gets a renewal. */
  async storage(): Promise<string> {
    const answer = await this.#expect("renewed", this.#rival, {})
    if (!("memo" in answer) || answer.memo?.text !== memoText) throw new Error("the site's state is lost")
    return `the vote and the site's state are unchanged after ${silenceMs / 1_000} s without a request`
  }

  /** Ignores an interruption. A registration may have taken effect although its answer was lost. */
  async cleanup(): Promise<string> {
    let reason = ""
    for (const pause of [0, pollMs, pollMs]) {
      await sleep(pause)
      await askWitness(this.#api, { method: "DELETE", path: "" })
      const left = await askWitness(this.#api, { method: "GET", path: "" })
      const body =
        left.kind === "ok" ? parseJson<{ error?: { reason?: string } }>(left.value.text) : undefined
      if (body?.error?.reason === "unknown-cluster") return "the cluster is deleted"
      if (left.kind === "error") reason = left.error
      else
        reason = left.value.isOk ? "the cluster still exists" : refusalOf(left.value.status, left.value.text)
    }
    throw new Error(`${reason}; run \`quorumbeat witness delete --cluster ${this.#api.cluster}\``)
  }

  async #expect(expected: string, node: CheckNode, parts: ClaimParts): Promise<LeaseAnswer> {
    const [answer] = valueIn(await node.post(this.#witnessKey, { seen: this.#tag, ...parts })).answers
    const found = answer?.kind === "refused" ? `refused: ${answer.reason}` : (answer?.kind ?? "no answer")
    if (answer === undefined || found !== expected)
      throw new Error(`expected "${expected}", found "${found}"`)
    if (answer.kind !== "refused") this.#tag = { epoch: answer.epoch, seq: answer.seq }
    return answer
  }

  /** A lease expires by the claimant's clock (SPEC W11). */
  async #wait(duration: number): Promise<ClaimParts> {
    await sleep(duration, undefined, this.#options)
    return { waited: this.#tag && { ...this.#tag, waited: millis(duration) } }
  }

  #until<T>(what: string, attempt: () => Promise<Result<T, string>>): Promise<T> {
    const deadline = performance.now() + this.#options.timeout
    return waitingFor(what, async () => {
      for (;;) {
        const result = await attempt()
        if (result.kind === "ok" || performance.now() > deadline) return valueIn(result)
        await sleep(pollMs, undefined, this.#options)
      }
    })
  }
}

function valueIn<T>(result: Result<T, string>): T {
  if (result.kind === "error") throw new Error(result.error)
  return result.value
}
