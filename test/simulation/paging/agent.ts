/** The parts of one control process that report problems and page directly, wired as in `control.ts`. */
import { PageExchange } from "../../../node-agent/control/receivers/page-exchange.ts"
import { ProblemReporter } from "../../../node-agent/control/status/problems.ts"
import { withLinks, withVerdict } from "../../../node-agent/control/witness/with-verdict.ts"
import { observationOf } from "../../../node-agent/paging/observation.ts"
import {
  idlePager,
  type Observation,
  observe,
  type Pager,
  settled,
  takeDue,
} from "../../../node-agent/paging/pager.ts"
import { merged } from "../../../node-agent/paging/shared/pages.ts"
import {
  type Destinations,
  destinationsOf,
  pageReportOf,
  share,
} from "../../../node-agent/paging/shared/sharing.ts"
import { restoredPager, storedPages } from "../../../node-agent/paging/stored.ts"
import { type Host, wallClock } from "../../../node-agent/simulation/machine.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { ReportedEvent, Summary } from "../../../protocol/witness/summaries.ts"
import { answerWith, statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"
import { alertFile, type SimulatedReceiver } from "./receiver.ts"

export interface AgentSetting {
  readonly world: World
  /** Undefined if the node has no alert rules. */
  readonly receiver: SimulatedReceiver | undefined
  readonly hostFaults: ReadonlyMap<number, Partial<StatusAnswer>>
  readonly hasReports: boolean
  readonly sharesPages: boolean
  /** The agent that answers a question about pages, if any does. */
  readonly peerOf: (from: number, to: number) => PagingAgent | undefined
  readonly isLost: (event: Pick<ReportedEvent, "id" | "kind" | "subject">) => boolean
}

const uplinkCheckedEveryMs = 30_000

const lifeOf = ({ life, controlLife }: Host): string => `${life} ${controlLife}`

export class PagingAgent {
  pager: Pager
  readonly #host: Host
  readonly #life: string
  readonly #setting: AgentSetting
  readonly #reporter = new ProblemReporter()
  readonly #destinations: Destinations
  readonly #exchange: PageExchange = new PageExchange({
    pages: () => this.pager.pages,
    merge: (pages) => {
      this.pager = { ...this.pager, pages: merged(this.pager.pages, pages) }
    },
    ask: (to, question, done) => {
      const peer = this.#setting.peerOf(this.#host.id, to)
      done(peer && { kind: "done", message: JSON.stringify(peer.#exchange.answer(this.#host.id, question)) })
    },
  })
  #latest: { readonly status: NodeStatus; readonly at: number } | undefined
  #uplink: { readonly isCut?: boolean; readonly nextAt: number } = { nextAt: 0 }
  #observation: Observation | undefined

  /** Of the `previous` process on this machine, only `pages.json` remains. */
  constructor(host: Host, setting: AgentSetting, previous: PagingAgent | undefined) {
    this.#host = host
    this.#life = lifeOf(host)
    this.#setting = setting
    this.#destinations = destinationsOf(host.config.name, alertFile.receivers)
    this.pager = restoredPager(storedPages(previous?.pager ?? idlePager, host.config.name)) ?? idlePager
  }

  get hasEnded(): boolean {
    return this.#life !== lifeOf(this.#host)
  }

  /** Whether the path to the witness is broken. */
  get isCutOff(): boolean {
    const { witness, cuts } = this.#setting.world
    return !witness.up || [this.#host.id, this.#host.site].some((from) => cuts.has(`${from}>@witness`))
  }

  /** Call once a second. While the real-time process is frozen, its last status grows old. */
  tick(): void {
    const { world, hasReports, isLost, receiver } = this.#setting
    const { id, frozen, config } = this.#host
    this.#checkUplink()
    if (!frozen) this.#latest = { status: statusAt(world, id), at: world.now }
    if (this.#latest === undefined) return
    const { status, at } = this.#latest
    this.#reporter.see(status, world.now)
    const answerOf = () => this.#answerOf(status, at)
    if (hasReports && this.#reporter.tick(answerOf, config, world.now, wallClock(this.#host, world.now)))
      world.event(id, { kind: "problems-changed" })
    if (receiver === undefined) return
    if (this.#setting.sharesPages) this.#exchange.see(status)
    const events = status.events.filter((event) => !isLost(event))
    this.#observation = observationOf({ ...status, events }, config, this.#reporter.direct)
  }

  #answerOf(status: NodeStatus, at: number): StatusAnswer {
    const { world, hostFaults } = this.#setting
    return { ...answerWith(status, world.now - at), ...hostFaults.get(this.#host.id) }
  }

  /** Stands in for `UplinkWatch`, without which a member that has nothing to post misses a lost witness. */
  #checkUplink(): void {
    const { world } = this.#setting
    const { id, config } = this.#host
    if (config.witness === undefined || world.now < this.#uplink.nextAt) return
    const isCut = this.isCutOff
    if (isCut !== this.#uplink.isCut)
      world.event(id, { kind: "uplink-checked", problem: isCut ? "unreachable" : undefined })
    this.#uplink = { isCut, nextAt: world.now + uplinkCheckedEveryMs }
  }

  /** Runs the pager on the latest status, and sends what is due. */
  page(now: WallTime): void {
    const { receiver } = this.#setting
    if (receiver === undefined || this.#observation === undefined) return
    const setting = { rules: alertFile.rules, cluster: this.#host.config.name }
    const observed = observe(this.pager, this.#observation, setting, now)
    const shared = share(observed, this.#observation, this.#destinations, now)
    const { pager, due } = takeDue(shared, alertFile.receivers, setting, now)
    this.pager = pager
    for (const attempt of due) {
      const result = receiver.attempt(`node ${this.#host.id}`, attempt.queued.notification, now)
      this.pager = settled(this.pager, attempt, result, setting).pager
    }
    this.#exchange.spread()
    if (this.#setting.sharesPages) this.#reporter.paged = pageReportOf(this.pager, this.#destinations, now)
  }

  /** Adds the verdict and the problems to a summary of the core. */
  postOf(summary: Summary): Summary {
    const { world, hasReports, isLost } = this.#setting
    let post = summary
    if (this.#latest !== undefined && summary.view !== undefined) {
      const answer = this.#answerOf(this.#latest.status, this.#latest.at)
      post = withVerdict(post, answer, judge(answer), wallClock(this.#host, world.now))
      post = withLinks(post, answer, this.#host.config)
    }
    post = { ...post, events: post.events.filter((event) => !isLost(event)) }
    return hasReports ? this.#reporter.attachTo(post) : post
  }
}
