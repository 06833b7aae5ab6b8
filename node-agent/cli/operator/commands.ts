/**
 * The commands by which operators change what the cluster does: `service`, `node`, `maintenance`, `ticket`,
 * `fence`.
 */
import {
  type NodeId,
  nodeId,
  type ServiceName,
  serviceName,
  siteId,
  ticketName,
} from "../../../protocol/units.ts"
import type { NodeStatus } from "../../core/status.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import { usageFailure } from "../command.ts"
import { type Action, type Actions, operatorCommand } from "./action.ts"
import { addAddress, removeService } from "./services.ts"

const untilAllMembers = "The command returns when all members of the site have received it."

type OnService = Exclude<
  Extract<OperatorCommand, { service: ServiceName }>,
  { to: NodeId } | { node: NodeId }
>

function onService(kind: OnService["kind"], ...help: readonly string[]): Action {
  return { words: ["SERVICE"], help, command: ([name = ""]) => ({ kind, service: serviceName(name) }) }
}

export const service = operatorCommand(
  "service",
  {
    summary: "start, stop or move a service, or change its mode",
    about: "Starts, stops and moves services, and decides whether the cluster may do so by itself.",
    example: "move ledger a2",
    notes: untilAllMembers,
  },
  {
    start: onService("service-start", "start the service on the node that the configuration prefers"),
    stop: onService("service-stop", "stop the service and keep it stopped"),
    auto: onService("service-automatic", "let the cluster start and move the service"),
    manual: onService("service-manual", "leave the service as it is until an operator starts or stops it"),
    cleanup: onService("service-cleanup", "forget the service's failures and try again"),
    move: {
      words: ["SERVICE", "NODE"],
      help: [
        "stop the service, then start it on another node of the same site.",
        "It returns to that node whenever the node can run it, unless the move is made with --once",
      ],
      once: (command) => (command.kind === "service-move" ? { ...command, once: true } : command),
      command: async ([name = "", target = ""], status) => ({
        kind: "service-move",
        service: serviceName(name),
        to: findTarget(await status(), name, target),
      }),
    },
    "accept-loss": {
      words: ["SERVICE", "NODE"],
      help: [
        "of a service with replicas whose in-sync nodes do not come back:",
        "continue with the data of NODE, although writes are missing there",
      ],
      risk: ([name, target]) =>
        `writes to ${name} that clients were told of and ${target} does not have are lost`,
      command: async ([name = "", target = ""], status) => ({
        kind: "service-accept-loss",
        service: serviceName(name),
        node: findTarget(await status(), name, target),
      }),
    },
    add: {
      words: ["ip", "ADDRESS", "[NAME]"],
      help: ["add a service to the running cluster: a floating address, for example 10.0.0.50/24"],
      run: addAddress,
    },
    remove: {
      words: ["SERVICE"],
      help: ["stop the service, then remove it from the configuration of the running cluster"],
      risk: ([name]) => `service ${name} stops, and its part of the configuration is deleted`,
      run: removeService,
    },
  },
)

function onNode(kind: "node-standby" | "node-online", ...help: readonly string[]): Action {
  return {
    words: ["NODE"],
    help,
    command: async ([name = ""], status) => ({ kind, node: findNode(await status(), name) }),
  }
}

export const node = operatorCommand(
  "node",
  {
    summary: "keep services off a node, let them come back, or move it to new hardware",
    about: "Decides whether a node may run services. NODE belongs to the site of the agent on this machine.",
    example: "standby a2",
    notes: `A node stays in standby when its agent restarts. Standby ends when all agents of the site have been stopped.
${untilAllMembers}`,
  },
  {
    standby: onNode(
      "node-standby",
      "run no services on the node; its services stop and then start elsewhere.",
      "The node still votes",
    ),
    online: onNode("node-online", "let the node run services again; this alone moves no service back"),
    adopt: {
      words: [],
      help: [
        "make this machine the node whose state it has, after its disk was moved to new hardware.",
        "If the state comes from a backup, stop the agent and remove state.json first",
      ],
      command: () => ({ kind: "machine-adopt" }),
      risk: () => "if the former machine of this node runs, now or later, services can run twice",
    },
  },
)

function onMaintenance(kind: "maintenance-on" | "maintenance-off", ...help: readonly string[]): Action {
  return {
    words: ["[SERVICE]"],
    help,
    command: ([name]) => ({ kind, service: name === undefined ? undefined : serviceName(name) }),
  }
}

export const maintenance = operatorCommand(
  "maintenance",
  {
    summary: "make the cluster leave services alone, or act again",
    about: `Keeps the cluster from acting while people work on the services themselves. Without SERVICE the action applies to the
whole site; with SERVICE it applies to one service and leaves the setting of the site as it is.`,
    example: "on ledger",
    notes: `Rights still end as usual. If a node loses its rights or its agent stops, its services stop, and they start nowhere
until maintenance ends. Each site has its own setting: if another site gets the ticket, the services start there.
${untilAllMembers}`,
  },
  {
    on: onMaintenance(
      "maintenance-on",
      "start, stop and move nothing, even if monitors report failures or nodes fail",
    ),
    off: onMaintenance("maintenance-off", "let the cluster act again"),
  },
)

export const ticket = operatorCommand(
  "ticket",
  {
    summary: "hand a ticket and its services to another site",
    about: "Moves a ticket, and with it all services that need the ticket, to another site.",
    example: "move main south",
    notes: "The services stop here before the other site gets the ticket.",
  },
  {
    move: {
      words: ["TICKET", "SITE"],
      help: ["hand the ticket to the site"],
      command: ([name = "", site = ""]) => ({
        kind: "ticket-move",
        ticket: ticketName(name),
        to: siteId(site),
      }),
    },
  },
)

export const fence = operatorCommand(
  "fence",
  {
    summary: "confirm that an absent node no longer acts",
    about: `Tells the cluster that a node runs no services any more, because it is switched off or because you have seen that its
services are stopped. Services that are blocked until then start on other nodes.`,
    example: "confirm a2 --yes",
    notes: `The cluster cannot check this. If the node does run its services, they run twice. The confirmation holds for the
present start of the node's agent and not for later ones.`,
  },
  {
    confirm: {
      words: ["NODE"],
      help: ["confirm that the node runs no services"],
      command: async ([name = ""], status) => ({
        kind: "fence-confirm",
        node: findNode(await status(), name),
      }),
      risk: ([name]) => `if ${name} still runs a service, that service will run twice`,
    },
  },
)

/** Part of `quorumbeat witness`. */
export const witnessActions: Actions = {
  accept: { words: [], help: [], command: () => ({ kind: "witness-accept" }) },
  reclaim: {
    words: [],
    help: [],
    command: () => ({ kind: "witness-reclaim" }),
    risk: () => "if another copy of this node still runs, services will run twice",
  },
}

export function findNode(status: NodeStatus, nameOrId: string): NodeId {
  const found = nodeIn(status, nameOrId)
  if (found !== undefined) return found
  const names = nodesOf(status).map(({ name }) => name)
  throw usageFailure(
    `${nameOrId}: not a node of cluster ${status.cluster}, which has ${names.sort().join(", ")}`,
  )
}

/** Finds the node for a service. If the operator named a site, the error names the right command. */
function findTarget(status: NodeStatus, service: string, target: string): NodeId {
  const ticket = status.services.find(({ name }) => name === service)?.ticket
  const isSite = status.sites.some(({ name }) => name === target)
  if (nodeIn(status, target) === undefined && isSite && ticket !== undefined) {
    throw usageFailure(
      `${target} is a site, and all services of ticket ${ticket} move to another site together; ` +
        `use \`quorumbeat ticket move ${ticket} ${target}\``,
    )
  }
  return findNode(status, target)
}

function nodeIn(status: NodeStatus, nameOrId: string): NodeId | undefined {
  const node = nodesOf(status).find(({ name, id }) => name === nameOrId || String(id) === nameOrId)
  return node === undefined ? undefined : nodeId(node.id)
}

function nodesOf({ node, peers }: NodeStatus): readonly { readonly id: number; readonly name: string }[] {
  return [node, ...peers]
}
