/**
 * The local API: HTTP over a Unix socket that only the agent's user can open.
 *
 * `GET /v1/status` asks the real-time process for its state, and returns the newest status with its age.
 * `POST /v1/commands` hands an operator's command to the ring in charge and waits for the answer.
 */

import { chmodSync, existsSync, rmSync } from "node:fs"
import type { Server, ServerResponse } from "node:http"
import { dirname, join } from "node:path"
import { setImmediate as afterInput, setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { tryOr } from "../../../protocol/result.ts"
import {
  type AdjustedInstant,
  elapsed,
  type ServiceName,
  type WallTime,
  wallTime,
} from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import { createRuntimeDirectory } from "../../host/files/lease.ts"
import { createHttpServer, type ReceivedRequest } from "../../host/http/http-server.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type {
  ActiveVirtualIps,
  FailedStop,
  FileFault,
  Impairment,
  PointerDoubt,
  StatusAnswer,
  SuccessorRun,
  UnboundHealthPort,
} from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { type ClientQuestion, clientQuestion } from "../clients/questions.ts"
import type { HistoryEntry } from "../history/history.ts"
import { inSlices } from "../history/slices.ts"
import type { FromControl, StatusReport } from "../messages.ts"
import type { RunningConfiguration } from "../own-file.ts"
import type { NodeReceivers } from "../receivers/node-receivers.ts"
import { receiverRequestSchema } from "../receivers/requests.ts"
import { type RehearsalResult, rehearsalResult } from "../services/failed-rehearsals.ts"
import type { LocalDataWatch } from "../services/local-data.ts"
import { statusDelay } from "../status/reporter.ts"
import { parseCommand } from "./command-schema.ts"
import { type InstanceAnswer, type InstanceRequest, instanceRequestSchema } from "./instance-requests.ts"
import { Router } from "./router.ts"

/** Names the user who gave a command, percent-encoded. Only used for display. */
export const userHeader = "quorumbeat-user"
/** The id of the node whose ring gets a command, instead of the ring in charge (SPEC O9.6). */
export const nodeHeader = "quorumbeat-node"

export const apiSocketPath = (runtimeDirectory: string): string => join(runtimeDirectory, "agent.sock")

/** In ms. An ordered message takes a few token rotations, and so does accepting a switchover. */
const commandTimeout = 20_000
/** In ms. With slow timings, the ring needs this long to deliver a configuration of maximum size. */
const configureTimeout = 80_000
/** In ms. The votes of a destroyed site must expire before the change. */
const destroyedTimeout = 600_000
/** In bytes. The longest command contains a whole configuration, and little more. */
const commandBytesMax = bounds.documentCharacters + 4_000
/** Maximum number of pending commands. */
const commandsMax = 16

/** In ms. */
const firstStatusTimeout = 2_000
/** In ms. A process that answers a probe later may have lost its rights since its last status. */
const probeTimeout = 200
/** In ms. A requested status is sent within 200 ms. The rest allows for a busy machine. */
const newStatusTimeout = 1_000

export class LocalApi {
  readonly #server: Server
  readonly #command: (request: number, command: OperatorCommand, by?: string) => void
  readonly #keepRecord: (request: number) => void
  readonly #waiting = new Map<number, (result: CommandResult) => void>()
  #status: StatusReport | undefined
  /** The active configuration. */
  configuration: RunningConfiguration | undefined
  /** What is known about the witness, for display. */
  witness: { readonly location: string | undefined; readonly answerTimes: readonly number[] } | undefined
  virtualIps: (status: NodeStatus) => readonly ActiveVirtualIps[] = () => []
  unacceptedKey: () => StatusAnswer["unaccepted_key"] = () => undefined
  outdatedKey: () => StatusAnswer["outdated_key"] = () => undefined
  fileFaults: () => readonly FileFault[] = () => []
  receivers: NodeReceivers | undefined
  areDropInsPending = (): boolean => false
  failedStops: () => readonly FailedStop[] = () => []
  impairments: () => readonly Impairment[] = () => []
  pointerDoubts: () => readonly PointerDoubt[] = () => []
  unboundHealthPorts: () => readonly UnboundHealthPort[] = () => []
  successorRuns: (status: NodeStatus) => readonly SuccessorRun[] = () => []
  instance: (request: InstanceRequest) => InstanceAnswer = () => ({ error: "the agent is starting" })
  clients: (question: ClientQuestion | RehearsalResult) => Promise<object> = async () => ({
    error: "the agent is starting",
  })
  /** Sends to the real-time process. Without it, a status is not checked. */
  send: ((message: FromControl) => void) | undefined
  #nextStatus = Promise.withResolvers<void>()
  /** When the state was reported, whereas `at` of the status also advances with each confirmation. */
  #reportedAt: AdjustedInstant | undefined
  #isOverdue = false
  /** Concurrent requests share one check. */
  #checking: Promise<void> | undefined
  /** Called when an operator's command arrives. Returns the function that records its result. */
  noteCommand: (by: string, command: OperatorCommand) => (result?: CommandResult) => void = () => () =>
    undefined
  /** Called when a `service cleanup` that was given on this node has been accepted. */
  cleanedUp: (service: ServiceName) => void = () => undefined
  localData: LocalDataWatch | undefined
  /** The changes whose removed services and clones may still be stopping. */
  unsettledChanges = 0
  /** Reads this node's history. */
  historySince: (from: WallTime) => Promise<readonly HistoryEntry[]> = async () => []
  /** Reports a request that failed because of an internal error. */
  failed: (reason: string) => void = () => undefined
  #requests = 0
  #pendingCommands = 0
  readonly router = new Router({
    config: () => this.configuration?.config,
    status: async () => {
      this.lookAgain()
      if (this.send !== undefined) await this.#awaitStatus(newStatusTimeout)
      return this.#status?.status
    },
    run: (command, by) => this.runAs(command, by),
    runOwn: (command, by) => this.#runOwn(command, by),
  })

  constructor(
    command: (request: number, command: OperatorCommand, by?: string) => void,
    keepRecord: (request: number) => void,
  ) {
    this.#command = command
    this.#keepRecord = keepRecord
    this.#server = createHttpServer({
      bodyBytesMax: commandBytesMax,
      serve: (request, response) => this.#serve(request, response),
      refuse: (response, status, error) => answer(response, status, { error }),
      failed: (reason) => this.failed(reason),
    })
  }

  /**
   * Replaces the socket file of a previous control process. The agent's lock guarantees that no process still
   * listens on it. Does nothing as long as the server listens and its socket file exists.
   */
  async listen(path: string): Promise<void> {
    if (this.#server.listening && existsSync(path)) return
    this.#server.close()
    createRuntimeDirectory(dirname(path))
    rmSync(path, { force: true })
    await new Promise<void>((resolve, reject) => {
      const before = process.umask(0o177)
      this.#server.once("error", reject)
      this.#server.listen(path, () => {
        this.#server.off("error", reject)
        chmodSync(path, 0o600)
        resolve()
      })
      process.umask(before)
    })
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  get status(): StatusReport | undefined {
    return this.#status
  }

  set status(report: StatusReport) {
    this.#status = report
    this.#reportedAt = report.at
    this.#isOverdue = false
    this.#nextStatus.resolve()
    this.#nextStatus = Promise.withResolvers()
  }

  /** The real-time process has found that the status was still true at `at`. */
  confirm(at: AdjustedInstant): void {
    if (this.#status !== undefined) this.#status = { ...this.#status, at }
  }

  /** Asks for a new status soon. */
  lookAgain(): void {
    this.send?.({ kind: "status-wanted" })
  }

  /** For commands of the control process itself. Resolves with `undefined` if there is no answer. */
  run(command: OperatorCommand, by?: string): Promise<CommandResult | undefined> {
    return this.#run((request) => this.#command(request, command, by), timeoutFor(command))
  }

  /** Like `run`, for a command that the history lists. */
  async runAs(command: OperatorCommand, by: string): Promise<CommandResult | undefined> {
    const note = this.noteCommand(by, command)
    const result = await this.run(command, by)
    note(result)
    return result
  }

  async #runOwn(command: OperatorCommand, by: string): Promise<CommandResult | undefined> {
    const result = await this.runAs(command, by)
    if (command.kind === "service-cleanup" && result?.kind === "done") this.cleanedUp(command.service)
    return result
  }

  answered(request: number, result: CommandResult): void {
    this.#waiting.get(request)?.(result)
  }

  async #serve(request: ReceivedRequest, response: ServerResponse): Promise<void> {
    const { path, query } = request
    const route = `${request.method} ${path}`
    if (route === "GET /v1/status") {
      if (query.has("often") || this.#status === undefined) this.lookAgain()
      await this.#answerStatus(response)
    } else if (route === "GET /v1/configuration") answer(response, 200, this.configuration?.config ?? {})
    else if (route === "GET /v1/configuration/file")
      answer(response, 200, { text: this.configuration?.text ?? "" })
    else if (route === "GET /v1/history") await this.#answerHistory(response, query)
    else if (route === "POST /v1/commands") await this.#answerCommand(request, response)
    else if (route === "POST /v1/instances") this.#answerInstance(request, response)
    else if (route === "POST /v1/receivers") await this.#answerReceivers(request, response)
    else if (route === "POST /v1/clients") await this.#answerClients(request, response)
    else if (route === "POST /v1/blackbox")
      await this.#answerWith(response, () => this.#run(this.#keepRecord, commandTimeout))
    else answer(response, 404, { error: "no such resource" })
  }

  async #answerStatus(response: ServerResponse): Promise<void> {
    // A control process that has just restarted gets its first status within a second.
    if (this.#status === undefined) await this.#awaitStatus(firstStatusTimeout)
    else if (this.send !== undefined && !this.#isOverdue) {
      this.#checking ??= this.#check().finally(() => {
        this.#checking = undefined
      })
      await this.#checking
    }
    if (this.#status === undefined) answer(response, 503, { error: "the agent is starting" })
    else answer(response, 200, this.answerTo(this.#status))
  }

  /**
   * Gets a new status, unless there is one so recent that the real-time process would delay the next. A lease
   * may be shorter than even that, so a probe must then show that the process still runs.
   */
  async #check(): Promise<void> {
    const before = this.#reportedAt
    const isRecent = before !== undefined && ageOf({ at: before }) < statusDelay
    const probe = () => this.#run((request) => this.send?.({ kind: "probe", request }), probeTimeout)
    if (isRecent && (await probe()) !== undefined) return
    this.lookAgain()
    await this.#awaitStatus(newStatusTimeout)
    this.#isOverdue = this.#reportedAt === before
  }

  async #awaitStatus(timeout: number): Promise<void> {
    // If this process was stalled, its timers fire before it reads what has arrived meanwhile.
    const expired = sleep(timeout, undefined, { ref: false }).then(() => afterInput())
    await Promise.race([this.#nextStatus.promise, expired])
  }

  /** A report of the real-time process, with what only this process knows. */
  answerTo({ at, status, host, unprovedStops }: StatusReport): StatusAnswer {
    const virtualIps = this.virtualIps(status)
    const witness_location = this.witness?.location
    const failedStops = this.failedStops()
    const impairments = this.impairments()
    const fileFaults = [...this.fileFaults(), ...(this.receivers?.fileFaults ?? [])]
    const doubts = this.pointerDoubts()
    const unbound = this.unboundHealthPorts()
    return {
      age_ms: ageOf({ at }),
      overdue: this.#isOverdue || undefined,
      status,
      host,
      unproved_stops: unprovedStops(),
      witness_location,
      witness_answer_ms: this.witness?.answerTimes[0],
      witness_second_answer_ms: this.witness?.answerTimes[1],
      unaccepted_key: this.unacceptedKey(),
      outdated_key: this.outdatedKey(),
      file_faults: fileFaults.length > 0 ? fileFaults : undefined,
      ...this.receivers?.status,
      failed_stops: failedStops.length > 0 ? failedStops : undefined,
      impairments: impairments.length > 0 ? impairments : undefined,
      virtual_ips: virtualIps.length > 0 ? virtualIps : undefined,
      unbound_health_ports: unbound.length > 0 ? unbound : undefined,
      pointer_doubts: doubts.length > 0 ? doubts : undefined,
      drop_ins_pending: this.areDropInsPending() || undefined,
      stops_pending: this.unsettledChanges > 0 || undefined,
      ...this.localData?.status,
      successor_runs: this.successorRuns(status),
    }
  }

  /** `?since_ms=` is a wall-clock time. Without it, the whole stored history is returned. */
  async #answerHistory(response: ServerResponse, query: URLSearchParams): Promise<void> {
    const since = Number(query.get("since_ms") ?? 0)
    if (!Number.isFinite(since)) return answer(response, 400, { error: "since_ms is not a number" })
    const parts: string[] = []
    for await (const entries of inSlices(await this.historySince(wallTime(since))))
      parts.push(JSON.stringify(entries).slice(1, -1))
    answerText(response, 200, `{"entries":[${parts.join(",")}]}`)
  }

  #answerInstance({ body }: ReceivedRequest, response: ServerResponse): void {
    const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), instanceRequestSchema), body)
    if (parsed.success) answer(response, 200, this.instance(parsed.output))
    else answer(response, 400, { error: "the body is not a valid request" })
  }

  async #answerClients({ body }: ReceivedRequest, response: ServerResponse): Promise<void> {
    const parsed = v.safeParse(
      v.pipe(v.string(), v.parseJson(), v.union([clientQuestion, rehearsalResult])),
      body,
    )
    if (parsed.success) answer(response, 200, await this.clients(parsed.output))
    else answer(response, 400, { error: "the body is not a valid request" })
  }

  async #answerReceivers({ body }: ReceivedRequest, response: ServerResponse): Promise<void> {
    const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), receiverRequestSchema), body)
    if (!parsed.success) answer(response, 400, { error: "the body is not a valid request" })
    else if (this.receivers === undefined) answer(response, 503, { error: "this node does not page" })
    else answer(response, 200, await this.receivers.answer(parsed.output))
  }

  async #answerCommand(request: ReceivedRequest, response: ServerResponse): Promise<void> {
    const command = parseCommand(request.body)
    if (command === undefined) {
      answer(response, 400, { error: "the body is not a valid command" })
      return
    }
    const by = userOf(request)
    if (by === undefined) {
      answer(response, 400, { error: `the header ${userHeader} is not percent-encoded` })
      return
    }
    const node = request.headers[nodeHeader]
    const routed = { command, by, deadline: performance.now() + timeoutFor(command) }
    await this.#answerWith(response, () => {
      if (node === undefined) return this.router.route(routed)
      const isSelf = Number(node) === this.#status?.status.node.id
      return isSelf ? this.#runOwn(command, by) : this.router.routeTo(Number(node), routed)
    })
  }

  async #answerWith(response: ServerResponse, run: () => Promise<CommandResult | undefined>): Promise<void> {
    if (this.#pendingCommands >= commandsMax)
      return answer(response, 429, { error: "too many pending commands" })
    this.#pendingCommands += 1
    const result = await run().finally(() => {
      this.#pendingCommands -= 1
    })
    if (result === undefined) answer(response, 504, { error: "no answer; the command may still take effect" })
    else answer(response, 200, result)
  }

  async #run(ask: (request: number) => void, timeout: number): Promise<CommandResult | undefined> {
    this.#requests += 1
    const request = this.#requests
    const result = await new Promise<CommandResult | undefined>((resolve) => {
      const timer = setTimeout(() => resolve(undefined), timeout)
      this.#waiting.set(request, (given) => {
        clearTimeout(timer)
        resolve(given)
      })
      ask(request)
    })
    this.#waiting.delete(request)
    return result
  }
}

/** Maximum time in ms for the agent to answer the command. */
export function timeoutFor(command: OperatorCommand): number {
  if (command.kind !== "configure") return commandTimeout
  return (command.destroyed ?? []).length === 0 ? configureTimeout : destroyedTimeout
}

/** In whole ms. */
export function ageOf({ at }: Pick<StatusReport, "at">): number {
  return Math.round(Math.max(elapsed(at, monotonicNow()), 0))
}

/** `undefined` if the header is not percent-encoded. */
function userOf({ headers }: ReceivedRequest): string | undefined {
  return tryOr(() => decodeURIComponent(String(headers[userHeader] ?? "")), undefined)
}

function answer(response: ServerResponse, status: number, body: object): void {
  answerText(response, status, JSON.stringify(body))
}

function answerText(response: ServerResponse, status: number, json: string): void {
  response.writeHead(status, { "content-type": "application/json" })
  response.end(`${json}\n`)
}
