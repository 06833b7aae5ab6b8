/** Serves `GET /metrics` on the address that the operator chose. The metrics contain no secrets. */

import type { Server, ServerResponse } from "node:http"
import type { ClusterConfig, UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { exposition, expositionType, type Metric } from "../../../protocol/exposition.ts"
import type { VerdictSummary } from "../../../protocol/verdict.ts"
import { createHttpServer } from "../../host/http/http-server.ts"
import type { SuccessorRun } from "../../status/report/answer.ts"
import type { StatusReport } from "../messages.ts"
import { checkMetrics } from "./check-metrics.ts"
import { corosyncMetrics } from "./corosync-metrics.ts"
import { Counters } from "./counters.ts"
import { type MetricSources, nodeMetrics } from "./node-metrics.ts"
import { pointerMetrics } from "./pointer-metrics.ts"
import { successorMetric } from "./successor-metric.ts"
import { verdictMetrics } from "./verdict-metrics.ts"

/** Time in ms before retrying an address that could not be bound. It may be configured later. */
const retry = 10_000

export class MetricsServer {
  readonly #server: Server
  readonly #counters = new Counters()
  readonly #judge: (report: StatusReport) => VerdictSummary
  #report: StatusReport | undefined
  #faults: ReadonlySet<string> = new Set()
  #again: NodeJS.Timeout | undefined
  /** Reports a request that failed because of an internal error. */
  failed: (reason: string) => void = () => undefined
  successorRuns: (status: StatusReport["status"]) => readonly SuccessorRun[] = () => []
  #configuration: ClusterConfig

  /** `unusable` is called if the address cannot be bound, and again only if the reason changes. */
  constructor(
    address: UdpAddress,
    configuration: ClusterConfig,
    judge: (report: StatusReport) => VerdictSummary,
    unusable: (reason: string) => void,
  ) {
    this.#configuration = configuration
    this.#judge = judge
    this.#server = createHttpServer({
      bodyBytesMax: 0,
      serve: ({ method, path }, response) => {
        if (method !== "GET" || path !== "/metrics") return refuse(response, 404, "GET /metrics")
        if (this.#report === undefined) return refuse(response, 503, "the agent is starting")
        const text = this.#text(this.#report)
        response.writeHead(200, { "content-type": expositionType }).end(text)
      },
      refuse,
      failed: (reason) => this.failed(reason),
    })
    let known = ""
    const listen = (): void => void this.#server.listen(address.port, address.host)
    this.#server.on("error", ({ message }) => {
      if (this.#server.listening) return
      if (message !== known) unusable(message)
      known = message
      this.#again = setTimeout(listen, retry)
    })
    listen()
  }

  configure(configuration: ClusterConfig): void {
    this.#configuration = configuration
  }

  /** `faults` are the checks that find a fault in the machine. */
  see(report: StatusReport, faults: ReadonlySet<string>): void {
    this.#report = report
    this.#faults = faults
    this.#counters.see(report.status)
  }

  close(): void {
    clearTimeout(this.#again)
    this.#server.close()
    this.#server.closeAllConnections()
  }

  #text(report: StatusReport): string {
    const { status, host } = report
    const known = {
      status,
      host,
      config: this.#configuration,
      counters: this.#counters,
      faults: this.#faults,
    }
    return exposition(agentMetrics(known, this.#judge(report), this.successorRuns(status)))
  }
}

export function agentMetrics(
  known: MetricSources,
  verdict: VerdictSummary,
  runs: readonly SuccessorRun[],
): readonly Metric[] {
  return [
    ...nodeMetrics(known),
    ...verdictMetrics(verdict),
    successorMetric(runs),
    ...pointerMetrics(known.status),
    ...checkMetrics(known.status),
    ...corosyncMetrics(known),
  ]
}

function refuse(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status).end(`${message}\n`)
}
