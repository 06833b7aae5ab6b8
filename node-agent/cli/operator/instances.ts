/** What the commands that work on the instances of a service with replicas share. */

import { setTimeout as sleep } from "node:timers/promises"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { InstanceAnswer } from "../../control/api/instance-requests.ts"
import type { JobKind, JobsReport } from "../../control/services/replica/instance-jobs.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { failure, ignoreFailure, print, succeeded, usageFailure } from "../../host/output.ts"
import type { ServiceEntry } from "../../status/report/status.ts"
import { askOwnNode, fetchStatus, OlderAgent, type OtherAgent, withAgent } from "../agent-client.ts"
import { askNode } from "../questions.ts"
import { agentFor } from "../site-agent.ts"
import { operatorName } from "./name.ts"

export type Replica = NonNullable<ServiceEntry["replicas"]>[number]

/** Times in ms. */
const poll = 200
const silenceMax = 30_000

export function replicaOn({ replicas = [] }: ServiceEntry, node: string): Replica | undefined {
  return replicas.find((each) => each.node === node)
}

export class Instances {
  readonly name: string
  readonly runtimeDirectory: string
  readonly #printed = new Set<string>()
  #holder: Promise<OtherAgent | undefined> | undefined

  constructor(name: string, runtimeDirectory: string) {
    this.name = name
    this.runtimeDirectory = runtimeDirectory
  }

  /** The service in a status that is newer than this call, if possible from the site that runs it. */
  async service(): Promise<ServiceEntry> {
    this.#holder ??= agentFor(this.runtimeDirectory, this.name).catch(ignoreFailure)
    const holder = await this.#holder
    const from = performance.now()
    for (; performance.now() - from < silenceMax; await sleep(poll)) {
      const asked = performance.now()
      const { status, age_ms } = await withAgent(holder, () => fetchStatus(this.runtimeDirectory, "often"))
      const service = status.services.find(({ name }) => name === this.name)
      if (service === undefined) throw usageFailure(`there is no service ${this.name}`)
      if (asked - age_ms >= from) return service
    }
    throw failure("the agent's status is out of date: see quorumbeat status")
  }

  /** Throws unless the service has an open primary that the cluster manages. */
  async running(): Promise<ServiceEntry & { readonly primary: string }> {
    const service = await this.service()
    if (service.replicas === undefined) throw usageFailure(`${this.name} is not a service with replicas`)
    if (service.maintenance) throw failure(`${this.name} is in maintenance: end that first`)
    const primary = service.replicas.find(({ role }) => role === "primary")?.node
    if (primary === undefined) throw failure(`${this.name} has no running primary: see quorumbeat status`)
    return { ...service, primary }
  }

  /**
   * Returns `undefined` if the condition has not held continuously for `steady` ms before the timeout. `what`
   * completes "waiting for".
   */
  async until(
    what: string,
    holds: (service: ServiceEntry) => boolean,
    timeout: number,
    steady = 0,
  ): Promise<ServiceEntry | undefined> {
    return waitingFor(what, async () => {
      const deadline = performance.now() + timeout
      for (let since: number | undefined; performance.now() < deadline;) {
        const service = await this.service()
        since = holds(service) ? (since ?? performance.now()) : undefined
        if (since !== undefined && performance.now() - since >= steady) return service
      }
      return undefined
    })
  }

  async ask(node: string, begin?: JobKind): Promise<Result<JobsReport, string>> {
    const request = { kind: "instance", service: this.name, begin, by: operatorName() } as const
    const { status } = await fetchStatus(this.runtimeDirectory)
    const peer = status.peers.find(({ name }) => name === node)
    if (peer !== undefined) return askNode<JobsReport>(this.runtimeDirectory, peer, request)
    const answer = await askOwnNode(this.runtimeDirectory, request).catch((cause): InstanceAnswer => {
      if (cause instanceof OlderAgent) return { error: cause.message }
      throw cause
    })
    return "error" in answer ? err(`${node}: ${answer.error}`) : ok(answer)
  }

  /** Has the node do a job, and prints its new notes meanwhile. Returns the job's advice, if it has any. */
  async run(node: string, kind: JobKind): Promise<string | undefined> {
    return waitingFor(`the ${kind} of ${this.name} on ${node}`, async () => {
      this.#newNotes(await this.service(), node)
      succeeded(await this.ask(node, kind))
      for (let heardAt = performance.now(); ;) {
        for (const text of this.#newNotes(await this.service(), node)) print(`${node}: ${text}`)
        const answer = await this.ask(node)
        if (answer.kind === "error") {
          if (performance.now() - heardAt < silenceMax) continue
          throw failure(`${answer.error}; the ${kind} may still be running: see quorumbeat status`)
        }
        heardAt = performance.now()
        const { job } = answer.value
        if (job?.kind !== kind)
          throw failure(
            `the agent of ${node} has started again, and the result of the ${kind} is unknown: see quorumbeat status`,
          )
        if (job.state === "failed") throw failure(`${node}: ${job.text}`)
        if (job.state === "done") return job.text
      }
    })
  }

  #newNotes(service: ServiceEntry, node: string): readonly string[] {
    const texts = (replicaOn(service, node)?.notes ?? []).map(({ text }) => text)
    const unknown = texts.filter((text) => !this.#printed.has(`${node} ${text}`))
    for (const text of unknown) this.#printed.add(`${node} ${text}`)
    return unknown
  }
}
