/**
 * Hands units, Compose stacks and databases over to the cluster. If their first start fails, the service is
 * removed again, and each node starts what it ran before (SPEC SU12).
 */

import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig, ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../../protocol/default-paths.ts"
import { err, ok, type Result, reasonOf } from "../../../../protocol/result.ts"
import { pollUntil } from "../../../host/kernel/waiting/poll.ts"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import { expectedFailure, failure, print } from "../../../host/output.ts"
import { stacksIn } from "../../../resources/compose/check.ts"
import type { ComposeResource } from "../../../resources/compose/description.ts"
import { upCommand } from "../../../resources/compose/tool.ts"
import { mirrorsIn } from "../../../resources/directory/mirror-of.ts"
import { EarlierUnits, type UnitAnswer, type UnitQuestion } from "../../../resources/systemd/earlier-units.ts"
import { unitNames } from "../../../resources/systemd/group.ts"
import type { StatusAnswer } from "../../../status/report/answer.ts"
import { fetchStatus } from "../../agent-client.ts"
import { applyText } from "../../config/apply.ts"
import { copiesOf } from "../../config/preview/copies.ts"
import { withoutService, withVersion } from "../../config/text/cluster-text.ts"
import { askNode } from "../../questions.ts"
import { awaitStart, NotStarted } from "../first-start.ts"
import { Instances } from "../instances.ts"
import { mirrorAsker } from "../mirror/ask.ts"
import { uncoverOn } from "../mirror/leftovers.ts"
import type { Mirror } from "../mirror/plan.ts"
import { endSet } from "../release.ts"
import { currentFile } from "../services.ts"
import type { AskStack } from "./compose.ts"
import { stackAsker } from "./compose-nodes.ts"
import { EarlierDatabase } from "./earlier-database.ts"

export interface Addition {
  readonly name: string
  /** The service, and then its clone if it has one. */
  readonly added: readonly string[]
  readonly next: ClusterConfig
  /** The file without and with the service. */
  readonly before: string
  readonly after: string
  readonly originals?: Mirror["originals"] | undefined
  readonly isForced: boolean
  readonly runtimeDirectory: string
}

/** In ms. */
const pollInterval = 300
/** In ms. systemd calls a simple unit active before its program has read its configuration. */
const restoredFor = 1_000

export class Adoption {
  readonly #addition: Addition
  readonly #resources: readonly ResourceConfig[]
  readonly #here = new EarlierUnits()
  readonly #askStack: AskStack
  readonly #database: EarlierDatabase | undefined
  /** The units that ran before. With an `error`, that is not known. */
  readonly #earlier: { readonly node: string; readonly unit: string; readonly error?: string }[] = []

  constructor(addition: Addition) {
    const { services, clones = [] } = addition.next
    this.#addition = addition
    this.#askStack = stackAsker(addition.runtimeDirectory)
    this.#resources = [...services, ...clones].flatMap(({ name, resources }) =>
      addition.added.includes(name) ? resources : [],
    )
    const [data] = this.#resources.flatMap((resource) => ("data" in resource ? String(resource.data) : []))
    this.#database =
      data === undefined ? undefined : new EarlierDatabase(addition.name, data, addition.runtimeDirectory)
  }

  /** The nodes that ran a unit before. */
  get earlierNodes(): readonly string[] {
    return [...new Set(this.#earlier.flatMap(({ node, error }) => (error === undefined ? node : [])))]
  }

  /** Call right before the change. Throws if the agents would stop the units, and start them nowhere. */
  async prepare(): Promise<void> {
    const { name, next, isForced } = this.#addition
    for (const node of this.#nodes)
      for (const unit of this.#programs) {
        const answer = await this.#ask(node, "note", unit)
        if (answer.kind === "error") this.#earlier.push({ node, unit, error: answer.error })
        else if (answer.value.state === "running") this.#earlier.push({ node, unit })
      }
    for (const { name: node } of next.nodes) await this.#database?.note(node)
    if (isForced || this.earlierNodes.length === 0) return
    const reasons = await Promise.all(this.#nodes.map((node) => this.#whyNotOn(node)))
    if (!reasons.includes(undefined))
      throw failure(`${name} was not added, because no node would start it: ${reasons.join("; ")}`)
  }

  /** Resolves when the service runs, or has to wait for the end of maintenance. */
  async complete(): Promise<void> {
    const { name, runtimeDirectory, isForced } = this.#addition
    // The nodes make their images before the service counts as starting.
    const preparedBy = performance.now() + (mirrorsIn(this.#resources)[0]?.startTimeout ?? 0)
    try {
      await awaitStart(name, runtimeDirectory, {
        extraTime: this.#time,
        isChanging: async () => performance.now() < preparedBy || this.#isChanging(),
        runOn: (node) => this.#runOn(node),
      })
    } catch (cause) {
      if (!(cause instanceof NotStarted)) throw cause
      // The failures of a clone are not those of its service.
      const hasFailed = cause.hasFailed || this.#addition.added.length > 1
      // A database that only waits, for example for an operator's decision, keeps running meanwhile.
      const isDisturbed = this.earlierNodes.length > 0 || (await this.#database?.isDisturbed())
      if (!isDisturbed && (isForced || !hasFailed)) throw cause
      print(`${name} does not start, so it is removed again`)
      const lines = await this.#putBack(cause)
      throw failure(
        [`${name} was not added, because its first start failed (${cause.state})`, ...lines].join("\n"),
      )
    }
  }

  /** The units, and the files of Compose stacks, which are treated like units. */
  get #programs(): readonly string[] {
    return [...unitNames(this.#resources), ...stacksIn(this.#resources).map(({ file }) => file)]
  }

  #stackOf(program: string): ComposeResource | undefined {
    return stacksIn(this.#resources).find(({ file }) => file === program)
  }

  get #nodes(): readonly string[] {
    const { name, next } = this.#addition
    const service = next.services.find((each) => each.name === name)
    return next.nodes.filter(({ id }) => service?.nodes.includes(id)).map((node) => node.name)
  }

  /** In ms: what a stop and a start may take. */
  get #time(): number {
    return this.#resources.reduce((sum, { startTimeout, stopTimeout }) => sum + startTimeout + stopTimeout, 0)
  }

  async #whyNotOn(node: string): Promise<string | undefined> {
    const { name, next } = this.#addition
    const answer = await this.#statusOf(node)
    if (answer.kind === "error") return answer.error
    const { status, host } = answer.value
    if (status.node.standby) return `${node} is in standby`
    const isGated = next.services.some((service) => service.name === name && service.proof.kind === "gate")
    return isGated && host.gate.kind === "missing" ? `${node} has no gate (${host.gate.reason})` : undefined
  }

  /** The agent's next monitor may be seconds away. For a node that cannot be asked, its status holds. */
  async #runOn(node: string): Promise<string | undefined> {
    let run = ""
    for (const unit of this.#programs) {
      const answer = await this.#ask(node, "look", unit)
      if (answer.kind === "error") continue
      if (answer.value.state !== "running") return undefined
      run += answer.value.run
    }
    return run
  }

  async #isChanging(): Promise<boolean> {
    for (const { name } of this.#addition.next.nodes)
      for (const unit of this.#programs) {
        const answer = await this.#ask(name, "look", unit)
        if (answer.kind === "ok" && answer.value.state === "changing") return true
      }
    return false
  }

  /** Returns what has become of each unit. */
  async #putBack({ message }: NotStarted): Promise<readonly string[]> {
    await this.#remove().catch((cause) => {
      const commands = this.#addition.added.map((name) => `quorumbeat service remove ${name}`).join(" and ")
      const starts = this.#earlier.map(
        ({ node, unit, error }) => `, then start ${unit} on ${node}${error ? " if it ran there" : ""}`,
      )
      throw failure(
        `${message}\nIt could not be removed: ${expectedFailure(cause).message}\nRun ${commands}${starts.join("")}`,
      )
    })
    const mirror = await this.#restoreOriginals()
    const database: string[] = []
    const earlier = this.#database
    if (earlier !== undefined)
      for (const { name: node } of this.#addition.next.nodes) {
        const lines = (await this.#awaitRelease(node))
          ? await waitingFor(`PostgreSQL on ${node}`, () => earlier.restore(node))
          : [`NOT RESTORED: PostgreSQL on ${node} (the agent has not released it)`]
        database.push(...lines)
      }
    const byNode = [...Map.groupBy(this.#earlier, ({ node }) => node)].map(async ([node, units]) => {
      const lines: string[] = []
      for (const { unit, error } of units) {
        const reason = error ?? (await this.#restore(node, unit))
        const stack = this.#stackOf(unit)
        const start = stack === undefined ? `systemctl start ${unit}` : upCommand(stack)
        const advice = `${error === undefined ? "Run there" : "If it ran there"}: ${start}`
        lines.push(
          reason === undefined
            ? `${unit} runs on ${node} again`
            : `NOT RESTORED: ${unit} on ${node} (${reason}). ${advice}`,
        )
      }
      return lines
    })
    return [
      ...mirror,
      ...database,
      ...(await waitingFor("the units to start again", () => Promise.all(byNode))).flat(),
    ]
  }

  /** The images stay, because the program may have written to them before it failed. */
  async #restoreOriginals(): Promise<readonly string[]> {
    const [mirror] = mirrorsIn(this.#resources)
    if (mirror === undefined) return []
    const { runtimeDirectory, originals = [] } = this.#addition
    const ask = mirrorAsker(runtimeDirectory)
    const lines: string[] = []
    for (const node of this.#nodes) {
      const isReleased = await this.#awaitRelease(node)
      for (const path of mirror.paths) {
        // Beside a directory that was empty, only an earlier service can have left an original.
        const restoresOriginal = originals.some(
          (original) => original.node === node && original.path === path,
        )
        const answer = isReleased
          ? await uncoverOn(node, { path, restoresOriginal }, ask)
          : err("the agent has not released it")
        lines.push(
          answer.kind === "ok"
            ? `${path} on ${node} is as before`
            : `NOT RESTORED: ${path} on ${node} (${answer.error}). See docs/how-to/set-up/mirrored-directories.md#remove-the-service`,
        )
      }
    }
    return [
      ...lines,
      `${mirror.images} stays on both nodes, with anything that the program wrote meanwhile; delete it if you do not need that`,
    ]
  }

  /** The earlier file also takes back a new watchdog and longer timings, but would undo another's change. */
  async #remove(): Promise<void> {
    const { name, next, added, before, after, runtimeDirectory } = this.#addition
    await this.#database?.release(() => copiesOf(name, { next, text: after }, runtimeDirectory))
    if (mirrorsIn(this.#resources).length > 0) await endSet(new Instances(name, runtimeDirectory))
    const { text: current, active } = await currentFile(runtimeDirectory)
    const version = active.version + 1
    const apply = (text: string): Promise<number> =>
      applyText({ text, file: defaultPaths.config, runtimeDirectory, findings: [] }, { yes: true })
    const removeOnly = () => apply(added.reduce((text, each) => withoutService(text, each, version), current))
    if (withVersion(current, version) === withVersion(after, version))
      await apply(withVersion(before, version)).catch(removeOnly)
    else await removeOnly()
  }

  /** Returns whether the node's agent has let go of the service. */
  async #awaitRelease(node: string): Promise<boolean> {
    const holdsUnits = (answer: Result<StatusAnswer, string>): boolean => {
      if (answer.kind === "error") return false
      const { status, drop_ins_pending, stops_pending } = answer.value
      return (
        drop_ins_pending ?? stops_pending ?? status.services.some(({ name }) => name === this.#addition.name)
      )
    }
    const last = await pollUntil(
      () => this.#statusOf(node),
      (answer) => !holdsUnits(answer),
      this.#time,
      pollInterval,
    )
    return !holdsUnits(last)
  }

  /** Returns the reason of a failure. */
  async #restore(node: string, unit: string): Promise<string | undefined> {
    if (!(await this.#awaitRelease(node))) return "the agent has not released it"
    const restore = () => this.#ask(node, "restore", unit)
    await pollUntil(
      restore,
      (answer) => answer.kind === "error" || answer.value.state !== "changing",
      this.#time,
      pollInterval,
    )
    await sleep(restoredFor)
    const answer = await restore()
    if (answer.kind === "error") return answer.error
    if (answer.value.state === "running") return undefined
    return this.#stackOf(unit) ? "it does not start" : `it does not start; see journalctl -u ${unit}`
  }

  async #statusOf(node: string): Promise<Result<StatusAnswer, string>> {
    const { runtimeDirectory } = this.#addition
    const own = await fetchStatus(runtimeDirectory, "often")
    const peer = own.status.peers.find(({ name }) => name === node)
    return peer === undefined ? ok(own) : askNode<StatusAnswer>(runtimeDirectory, peer, { kind: "status" })
  }

  async #ask(node: string, verb: UnitQuestion["verb"], unit: string): Promise<Result<UnitAnswer, string>> {
    const { runtimeDirectory, next } = this.#addition
    const stack = this.#stackOf(unit)
    if (stack !== undefined)
      return this.#askStack(node, { verb, file: unit, engine: stack.engine, project: stack.project })
    const others = next.services
      .flatMap(({ resources }) => resources)
      .filter((each) => !this.#resources.includes(each))
    const question = { kind: "unit", verb, unit } as const
    return askAboutUnit(runtimeDirectory, node, question, () => this.#here.answer(question, others))
  }
}

/** `here` answers for the machine on which the command runs. */
export async function askAboutUnit(
  runtimeDirectory: string,
  node: string,
  question: UnitQuestion,
  here = (): Promise<UnitAnswer> => new EarlierUnits().answer(question, []),
): Promise<Result<UnitAnswer, string>> {
  const peer = (await fetchStatus(runtimeDirectory)).status.peers.find(({ name }) => name === node)
  if (peer !== undefined) return askNode<UnitAnswer>(runtimeDirectory, peer, question)
  return waitingFor(`systemd to show ${question.unit}`, here).then(ok, (cause) => err(reasonOf(cause)))
}
