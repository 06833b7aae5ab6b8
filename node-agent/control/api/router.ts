/** Gives each command of an operator to the ring that is in charge of it (SPEC O9). */
import * as v from "valibot"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { parseJsonAs } from "../../../protocol/json.ts"
import { nodeId } from "../../../protocol/units.ts"
import { type CommandResult, refused } from "../../core/step/effects.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import {
  nodesToAsk,
  type Peer,
  siteInCharge,
  type Unreached,
  unreachedText,
} from "../../status/verdict/in-charge.ts"
import { parseCommand } from "./command-schema.ts"
import { ForwardedCommands, type ForwardingQuestion, forward, type Outcome } from "./forwarding.ts"

/** This node's agent. */
export interface Local {
  readonly config: () => ClusterConfig | undefined
  /** A status from after the call, if the real-time process sends one in time. */
  readonly status: () => Promise<NodeStatus | undefined>
  /** Gives the command to the core, and notes it in the history. Undefined if there is no answer. */
  readonly run: (command: OperatorCommand, by: string) => Promise<CommandResult | undefined>
  /** Like `run`, for a command that was given on this node. */
  readonly runOwn: Local["run"]
}

export interface Request {
  readonly command: OperatorCommand
  readonly by: string
  /** A `performance.now()`. */
  readonly deadline: number
}

const forwardedSchema = v.object({ command: v.unknown(), by: v.string(), ifInCharge: v.boolean() })

/** In ms. The search for the ring in charge ends when only the time to order the command is left (O2). */
const orderTime = 10_000

function isRouted(command: OperatorCommand): boolean {
  if ("service" in command) return command.service !== undefined
  return ["ticket-move", "node-standby", "node-online"].includes(command.kind)
}

/** The other commands are statements about the machine or the site at which they are given. */
function mayBeForwarded(command: OperatorCommand): boolean {
  return isRouted(command) || ["fence-confirm", "configure", "ask"].includes(command.kind)
}

export class Router {
  readonly #local: Local
  readonly #forwarded = new ForwardedCommands()

  constructor(local: Local) {
    this.#local = local
  }

  /** Undefined if the local core does not answer. */
  async route(request: Request): Promise<CommandResult | undefined> {
    const { command, by } = request
    const config = this.#local.config()
    if (config === undefined || !isRouted(command)) return this.#local.runOwn(command, by)
    if (config.sites.length === 1) return this.#atOwnSite(request)
    let named: string | undefined
    for (;;) {
      const status = await this.#local.status()
      if (status === undefined) return refused("busy", "the agent is starting")
      const site = named ?? siteInCharge(status, config, command) ?? status.node.site
      if (command.kind === "service-cleanup") return this.#cleanUp(request, status, site)
      const outcome = await this.#atSite(request, status, site, { ifInCharge: true })
      const mayLift = outcome?.kind === "done" || outcome?.reason === "older-agent"
      if (mayLift && site !== status.node.site && liftsOrderIn(status, command))
        return this.#liftHere(request, outcome)
      if (outcome?.kind === "done") return this.#withPreference(request, status, site, outcome)
      if (outcome?.site === undefined) return outcome
      if (performance.now() > request.deadline - orderTime) return refused("not-here", outcome.message)
      named = outcome.site === status.node.site ? undefined : outcome.site
    }
  }

  /** Gives the command to the ring of this node, whichever ring is in charge. */
  async routeTo(id: number, request: Request): Promise<CommandResult | undefined> {
    const node = this.#local.config()?.nodes.find((each) => each.id === id)
    if (node === undefined) return refused("unknown-node", `there is no node ${id}`)
    const outcome = await this.#toFirstOf([node], request, { ifInCharge: false })
    if (typeof outcome !== "string") return outcome
    const cause = outcome === "older-agent" ? "runs a release before 0.4.0" : "does not answer"
    return refused(outcome, `${node.name} ${cause}, and has not received the command`)
  }

  /** Answers the node `from`. A command is never forwarded a second time. */
  answer(from: string, question: ForwardingQuestion): Promise<object> {
    return this.#forwarded.answer(question, async (text) => {
      const forwarded = parseJsonAs(forwardedSchema, text)
      const command = parseCommand(JSON.stringify(forwarded?.command ?? null))
      if (forwarded === undefined || command === undefined || !mayBeForwarded(command))
        return refused("unreadable", "this command cannot be given from another node")
      const status = forwarded.ifInCharge ? await this.#local.status() : undefined
      if (forwarded.ifInCharge && status === undefined) return refused("busy", "the agent is starting")
      const config = this.#local.config()
      const site = status && config && siteInCharge(status, config, command)
      if (site !== undefined && site !== status?.node.site)
        return {
          ...refused("not-here", "the ticket is changing sites, so nothing was done; try again"),
          site,
        }
      const result = await this.#local.run(command, `${forwarded.by} (from ${from})`)
      return result ?? refused("timeout", "not confirmed in time; it may still take effect")
    })
  }

  async #atSite(request: Request, status: NodeStatus, site: string, how: How): Promise<Outcome | undefined> {
    if (site === status.node.site) return this.#atOwnSite(request)
    const outcome = await this.#toFirstOf(nodesToAsk(status, site), request, how)
    if (typeof outcome !== "string") return outcome
    // Without quorum, a node cannot tell whether the rest of its own site is in charge.
    if (outcome === "not-heard" && !status.rights.voice.held)
      return refused("no-quorum", `this node has no quorum, and site ${site} does not answer`)
    return refused(outcome, unreachedText(status, site, outcome))
  }

  /** A node that is kept out of the ring may still be heard by its members. */
  async #atOwnSite(request: Request): Promise<Outcome | undefined> {
    const result = await this.#local.runOwn(request.command, request.by)
    const status = lacksQuorum(result) ? await this.#local.status() : undefined
    if (status === undefined) return result
    const others = nodesToAsk(status, status.node.site).filter(({ state }) => state !== "alive")
    const outcome = await this.#toFirstOf(others, request, { ifInCharge: true })
    return typeof outcome === "string" || lacksQuorum(outcome) ? result : outcome
  }

  /** Goes on to the next node only if the command has certainly not been ordered. */
  async #toFirstOf(
    nodes: readonly Pick<Peer, "id" | "name">[],
    { command, by, deadline }: Request,
    how: How,
  ): Promise<Outcome | Unreached> {
    let failure: Outcome | Unreached = "not-heard"
    for (const { id, name } of nodes) {
      const ask = (text: string) => this.#local.run({ kind: "ask", node: nodeId(id), text }, by)
      const outcome = await forward({ name, ask }, JSON.stringify({ command, by, ...how }), deadline)
      if (outcome === "not-heard") continue
      if (outcome !== "older-agent" && !lacksQuorum(outcome)) return outcome
      failure = outcome === "older-agent" ? outcome : refused("no-quorum", `${name} has no quorum`)
    }
    return failure
  }

  /** Each site counts the failures of its own nodes. The result is that of the site in charge. */
  async #cleanUp(request: Request, status: NodeStatus, inCharge: string): Promise<CommandResult | undefined> {
    const results = await Promise.all(
      status.sites.map(async ({ name }) => ({
        name,
        result: await this.#atSite(request, status, name, { ifInCharge: false }),
      })),
    )
    const cleared = results.filter(({ result }) => result?.kind === "done").map(({ name }) => name)
    const { result } = results.find(({ name }) => name === inCharge) ?? {}
    if (result === undefined || cleared.length === 0) return result
    if (cleared.length < results.length)
      return withRemark(result, `failures were cleared only at ${cleared.join(", ")}`)
    return results.find((each) => each.result?.kind === "done" && !each.result.isUnchanged)?.result ?? result
  }

  /** Older agents do not spread orders. One that stayed here would keep this site from taking over. */
  async #liftHere({ command, by }: Request, atHolder: CommandResult): Promise<CommandResult> {
    const status = await this.#local.status()
    if (status === undefined || !liftsOrderIn(status, command)) return atHolder
    const isLifted = (await this.#local.runOwn(command, by))?.kind === "done"
    return withRemark(atHolder, `site ${status.node.site} has ${isLifted ? "" : "not "}lifted its own order`)
  }

  /** The holder turns a move to another site into a ticket move. The node is chosen by that site's ring. */
  async #withPreference(
    request: Request,
    status: NodeStatus,
    holder: string,
    moved: CommandResult,
  ): Promise<CommandResult> {
    const { command } = request
    if (command.kind !== "service-move") return moved
    const target = [status.node, ...status.peers].find(({ id }) => id === command.to)
    if (target === undefined || target.site === holder) return moved
    const result = await this.#atSite(request, status, target.site, { ifInCharge: false })
    if (result?.kind === "done") return moved
    return withRemark(
      moved,
      `site ${target.site} has not confirmed that ${target.name} gets ${command.service} (${result?.message ?? "no answer"})`,
    )
  }
}

interface How {
  /** The receiver refuses with `not-here` if it knows that another site is in charge. */
  readonly ifInCharge: boolean
}

function liftsOrderIn({ services, maintenance }: NodeStatus, command: OperatorCommand): boolean {
  const service = services.find(({ name }) => "service" in command && name === command.service)
  if (command.kind === "service-start") return service?.reason_code === "stopped-by-operator"
  if (command.kind === "service-automatic") return service?.mode === "manual"
  return command.kind === "maintenance-off" && service?.maintenance === true && !maintenance
}

function lacksQuorum(result: CommandResult | undefined): boolean {
  return result?.kind === "refused" && result.reason === "no-quorum"
}

function withRemark(result: CommandResult, remark: string): CommandResult {
  const message = `${result.message}; ${remark}`
  return result.kind === "done"
    ? { kind: "done", message, remarks: [...(result.remarks ?? []), remark] }
    : { ...result, message }
}
