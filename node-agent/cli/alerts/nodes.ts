/** The nodes' side of `quorumbeat alerts`: changes and tests their receivers through the agent. */
import { randomUUID } from "node:crypto"
import { existsSync } from "node:fs"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type {
  ChangeAnswer,
  ListAnswer,
  ReceiverQuestion,
  ReceiverRequest,
  SettingsAnswer,
  TestAnswer,
  TestAttempt,
} from "../../control/receivers/requests.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { expectedFailure, failure, succeeded, warn } from "../../host/output.ts"
import type { WitnessApi } from "../../host/witness/api.ts"
import { unwatchedNode } from "../../host/witness/receivers.ts"
import { isRelay, type Receiver, readAlertFile } from "../../paging/page.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { agentOption, askAboutReceivers, fetchConfiguration, fetchStatus } from "../agent-client.ts"
import type { Options, Values } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import type { configOption } from "../paths.ts"
import { askNode } from "../questions.ts"
import { clusterHere, findWitness, witnessOptions } from "../witness/client.ts"

export const senderOptions = { ...witnessOptions, ...agentOption } as const satisfies Options

/** Who sends a cluster's alerts. At least one of the two can be used. */
export interface Senders {
  /** Undefined if the cluster has none. */
  readonly witness: WitnessApi | undefined
  /** The error says why they cannot be reached from here. Undefined for Corosync, which has no agents. */
  readonly nodes: Result<Nodes, string> | undefined
}

export async function findSenders(values: Values<typeof senderOptions>): Promise<Senders> {
  const here = clusterHere(values.config)
  const isOwn = here !== undefined && here.name === (values.cluster ?? here.name)
  if (isOwn && here.witness === undefined && values.url === undefined) {
    const nodes = await findNodes(here.name, values)
    if (nodes.kind === "ok") return { witness: undefined, nodes }
    throw failure(`cluster ${here.name} has no witness, so this needs the agent of a node: ${nodes.error}`)
  }
  const witness = await findWitness(here, values)
  const isCorosync = isOwn && !existsSync(values.config)
  return { witness, nodes: isCorosync ? undefined : await findNodes(witness.cluster, values) }
}

/** Only the nodes send to a mail relay. */
export async function findRelaySenders(values: Values<typeof senderOptions>): Promise<Senders> {
  const cluster = values.cluster ?? clusterHere(values.config)?.name
  const nodes = cluster === undefined ? err("this machine is not a node") : await findNodes(cluster, values)
  if (nodes.kind === "ok") return { witness: undefined, nodes }
  throw failure(`only nodes send to smtp+plain, so this needs the agent of a node: ${nodes.error}`)
}

export async function findNodes(
  cluster: string,
  values: Values<typeof agentOption & typeof configOption>,
): Promise<Result<Nodes, string>> {
  const { "runtime-dir": directory, config } = values
  const elsewhere = err(`this machine is not a node of cluster ${cluster}`)
  if (!existsSync(config) && !existsSync(directory)) return elsewhere
  try {
    if ((await fetchConfiguration(directory)).name !== cluster) return elsewhere
    const nodes = new Nodes(directory, (await fetchStatus(directory)).status)
    // An older agent fails here, before anything changes.
    await nodes.list()
    return ok(nodes)
  } catch (cause) {
    return err(expectedFailure(cause).message)
  }
}

/** What one node has after a change. */
export interface NodeCopy {
  readonly node: string
  /** Why it does not have the change yet. */
  readonly error?: string
  readonly written: readonly string[]
}

export interface NodeTest {
  readonly node: string
  /** Why no test was sent. */
  readonly error?: string | undefined
  readonly attempts: readonly TestAttempt[]
}

/** In ms. A test has two attempts of up to 20 s each. */
const copyTimeout = 20_000
const testTimeout = 60_000
const pollInterval = 300

export class Nodes {
  readonly #directory: string
  readonly #status: NodeStatus
  readonly #names: readonly string[]

  constructor(runtimeDirectory: string, status: NodeStatus) {
    this.#directory = runtimeDirectory
    this.#status = status
    this.#names = [status.node, ...status.peers].map(({ name }) => name).toSorted()
  }

  async list(): Promise<ListAnswer> {
    return succeeded(await askAboutReceivers<ListAnswer>(this.#directory, { kind: "receivers-list" }))
  }

  /** This node's receivers with their secrets, except mail relays, to which only nodes send. */
  async forWitness(): Promise<Result<readonly Receiver[], string>> {
    const answer = await askAboutReceivers<SettingsAnswer>(this.#directory, { kind: "settings" })
    return answer.kind === "ok" ? ok(answer.value.receivers.filter((each) => !isRelay(each))) : answer
  }

  /** Changes this node's copy. The agents pass it on, even if the command is interrupted. */
  async change(request: ReceiverRequest & { kind: "add" | "remove" }): Promise<ChangeAnswer> {
    const answer = await askAboutReceivers<ChangeAnswer>(this.#directory, request)
    if (answer.kind === "error") throw failure(`the nodes' receivers are unchanged: ${answer.error}`)
    noteChange(answer.value.change !== "unchanged")
    return answer.value
  }

  /** Waits until all nodes that answer have the same receivers, and warns about the others. */
  async awaitCopies(): Promise<readonly NodeCopy[]> {
    const copies = await waitingFor("the other nodes to store the change", () =>
      Promise.all(this.#names.map((node) => this.#awaitCopy(node))),
    )
    for (const { error } of copies) if (error !== undefined) warn(error)
    return copies
  }

  async #awaitCopy(node: string): Promise<NodeCopy> {
    const look = async () => {
      const answer = await this.#ask<ListAnswer>(node, { kind: "receivers-list" })
      return { answer, isBehind: answer.kind === "ok" && answer.value.digest !== (await this.list()).digest }
    }
    const { answer, isBehind } = await pollUntil(look, (seen) => !seen.isBehind, copyTimeout, pollInterval)
    if (answer.kind === "error") {
      const when = answer.code === "older-agent" ? "after its upgrade" : "when it is back"
      return { node, written: [], error: `${answer.error}; it gets the change from another node ${when}` }
    }
    const { written } = answer.value
    if (!isBehind) return { node, written }
    return { node, written, error: `${node} has not stored the change yet; \`quorumbeat status\` says why` }
  }

  /** Also warns if a delivered test does not mean that a dead machine is paged. */
  async test(name: string, nodes = this.#names): Promise<readonly NodeTest[]> {
    const unwatched = unwatchedNode(await fetchConfiguration(this.#directory))
    if (unwatched !== undefined) warn(`${unwatched.text}. Run ${unwatched.fix}`)
    const question = { kind: "receivers-test", name, id: randomUUID() } as const
    const testFrom = async (node: string): Promise<NodeTest> => {
      const answer = await pollUntil(
        () => this.#ask<TestAnswer>(node, question),
        (seen) => seen.kind === "error" || seen.value.attempts !== undefined,
        testTimeout,
        pollInterval,
      )
      if (answer.kind === "error") return { node, attempts: [], error: answer.error }
      const { attempts } = answer.value
      if (attempts === undefined) return { node, attempts: [], error: "the test did not finish in time" }
      return { node, attempts, error: attempts.length > 0 ? undefined : `${node} has no receiver ${name}` }
    }
    return waitingFor("the nodes to send their tests", () => Promise.all(nodes.map(testFrom)))
  }

  /** Applied rules replace the receivers of `alerts add`, so the nodes must not keep the old ones. */
  async follow(rules: string): Promise<void> {
    const { added: all, relays = [] } = await this.list()
    const added = all.filter((name) => !relays.includes(name))
    if (added.length === 0) return
    const { receivers } = succeeded(readAlertFile(rules))
    for (const name of added) {
      const settings = receivers.find((receiver) => receiver.name === name)
      await this.change(
        settings ? { kind: "add", settings, isWhole: true } : { kind: "remove", name, isKnown: true },
      )
      if (settings === undefined)
        warn(
          `the file has no receiver ${name}, so the nodes no longer page it either; see \`quorumbeat alerts add --help\``,
        )
    }
    await this.awaitCopies()
  }

  async #ask<Answer extends object>(
    node: string,
    question: ReceiverQuestion & ReceiverRequest,
  ): ReturnType<typeof askNode<Answer>> {
    const peer = this.#status.peers.find(({ name }) => name === node)
    if (peer === undefined) return askAboutReceivers<Answer>(this.#directory, question)
    const answer = await askNode<Answer>(this.#directory, peer, question)
    if (answer.code !== "older-agent") return answer
    return {
      ...err(`${node} runs release 0.4.0 or older, which pages only with its own alerts.toml`),
      code: answer.code,
    }
  }
}
