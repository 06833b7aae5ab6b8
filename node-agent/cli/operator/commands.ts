/**
 * The commands with which operators control the cluster: `service`, `node`, `maintenance`, `ticket`,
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
import type { OperatorCommand } from "../../core/step/events.ts"
import { usageFailure, warn } from "../../host/output.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { membershipOf } from "../../status/verdict/membership.ts"
import { agentOption, withAgent } from "../agent-client.ts"
import { action, type Description } from "../command-line/description.ts"
import { command } from "../command-line/parse.ts"
import { freshStatus } from "../config/ordering.ts"
import { extendTicket } from "../joining/extend-ticket.ts"
import { agentAt, agentsAwaiting } from "../site-agent.ts"
import { agentAction, confirmation, confirmed, coreAction, hasTerminal } from "./action.ts"
import { addService } from "./add-service.ts"
import { awaitUnguarded } from "./enabled-units.ts"
import { Instances } from "./instances.ts"
import { removeNode } from "./remove-node.ts"
import { printCopies, reinitReplica, restartInstances } from "./replicas.ts"
import { removeService } from "./services.ts"
import { movingAlong } from "./target-site.ts"
import { testWatchdog } from "./test-watchdog.ts"

const lastingOrders = `Your order (stop, auto, manual, move, standby or maintenance) applies until you change it, even at other sites and
after a restart of all agents.
The command works on any node. It returns when all nodes have stored the order, or names those that have not.`

type OnService = Exclude<
  Extract<OperatorCommand, { service: ServiceName }>,
  { to: NodeId } | { node: NodeId }
>

function onService(kind: OnService["kind"], summary: string): Description {
  return coreAction({
    summary,
    words: ["SERVICE"],
    command: ([name]) => ({ kind, service: serviceName(name) }),
  })
}

export const service = command("service", {
  summary: "add, start, stop, move or remove a service",
  about: "Starts, stops and moves services, and decides whether the cluster manages them automatically.",
  notes: lastingOrders,
  actions: {
    start: onService("service-start", "start the service on the node that the configuration prefers"),
    stop: onService("service-stop", "stop the service and keep it stopped"),
    auto: onService("service-automatic", "let the cluster start the service and fail it over"),
    manual: onService("service-manual", "leave the service alone until an operator starts or stops it"),
    cleanup: coreAction({
      summary: "clear the service's failures and try again",
      about: `Clears the service's failures and tries again. If a command resource without a monitor has failed to stop on this node,
first make sure that its program has ended, because another node may start the service after the cleanup.`,
      words: ["SERVICE"],
      command: ([name]) => ({ kind: "service-cleanup", service: serviceName(name) }),
    }),
    move: coreAction({
      summary: "switchover: stop the service, then start it on another node",
      about: `Stops the service, then starts it on another node (switchover). The service fails back to that node
whenever the node can run it, unless you use --once or a start there fails. On a terminal, the command waits
and says where the service runs. A move to another site takes the ticket and its other services along.`,
      words: ["SERVICE", "NODE"],
      options: {
        once: { about: "move once; the service does not fail back to NODE later" },
        force: { about: "move it even if clients could not reach it on NODE" },
        yes: { about: "do not ask on a terminal if other services move along" },
      },
      examples: ["service move ledger a2"],
      async command([name, target], fetch, { once, force, yes }) {
        const status = await fetch()
        const to = findTarget(status, name, target)
        const risk = yes || !hasTerminal() ? undefined : movingAlong(status, name, to)
        if (risk !== undefined) await confirmed(risk)
        return {
          kind: "service-move",
          service: serviceName(name),
          to,
          ...(once && { once }),
          ...(force && { force }),
        }
      },
    }),
    "accept-loss": coreAction({
      summary: "continue with the data of NODE, which lacks writes, because no in-sync replica will return",
      about: `Continues with the data of NODE, although it lacks acknowledged writes: after the loss of all in-sync replicas, or
after a point-in-time restore. First shows where each copy ends. A node without usable data is refused.`,
      words: ["SERVICE", "NODE"],
      options: { create: { about: "if NODE has no data: start with an empty database, or a new mirror" } },
      risk: ([name, target]) => `acknowledged writes to ${name} that ${target} does not have will be lost`,
      async command([name, target], fetch, { create, "runtime-dir": directory }) {
        const status = await fetch()
        const node = findTarget(status, name, target)
        const agent = await agentAt(directory, status.peers.find(({ id }) => id === node)?.site)
        const there = await withAgent(agent, fetch)
        const service = there.services.find((each) => each.name === name)
        printCopies(service)
        if (service?.at_holder !== undefined)
          warn(`ticket ${service.ticket} would move to site ${there.node.site}, with all its services`)
        return { kind: "service-accept-loss", service: serviceName(name), node, ...(create && { create }) }
      },
    }),
    restart: agentAction({
      summary: "restart the instances of a service with replicas one at a time, replicas first",
      about: `Restarts the instances of a service with replicas, or only that of NODE. Replicas come first, and each is back in
sync before the next. A PostgreSQL primary restarts in place. Any other primary is switched over to a replica.`,
      words: ["SERVICE", "[NODE]"],
      examples: ["service restart accounts"],
      run: ([name, only], directory) => restartInstances(new Instances(name, directory), only),
    }),
    reinit: action({
      summary: "replace the PostgreSQL replica or the mirror on NODE with a new copy of the primary",
      changes: true,
      words: ["SERVICE", "NODE"],
      options: {
        "delete-first": { about: "delete the old data before the copy, if there is no room for both" },
        ...confirmation,
        ...agentOption,
      },
      examples: ["service reinit accounts a2"],
      run: ({ words: [name, target], values }) =>
        reinitReplica(new Instances(name, values["runtime-dir"]), target, {
          yes: values.yes === true,
          deletesFirst: values["delete-first"] === true,
        }),
    }),
    add: addService,
    remove: agentAction({
      summary: "stop the service, then remove it from the configuration of the running cluster",
      about: `Stops the service, then removes it from the configuration of the running cluster. Its data stays. The primary of a
PostgreSQL service becomes an ordinary writable server, and its replicas remain standbys. A mirrored directory
becomes a plain one, with the data on the node that ran the service last.`,
      words: ["SERVICE"],
      risk: ([name]) => `service ${name} will be stopped and deleted from the configuration`,
      run: removeService,
    }),
  },
})

function onNode(kind: "node-standby" | "node-online", summary: string): Description {
  return coreAction({
    summary,
    words: ["NODE"],
    command: async ([name], status) => ({ kind, node: findNode(await status(), name) }),
  })
}

export const node = command("node", {
  summary: "put a node in standby, bring it back online, remove it, or move it to new hardware",
  about: "Controls whether a node may run services.",
  examples: ["node standby a2"],
  notes: lastingOrders,
  actions: {
    standby: onNode(
      "node-standby",
      "move all services off the node and keep them off; it still votes for quorum",
    ),
    online: onNode("node-online", "let the node run services again; this alone causes no failback"),
    remove: removeNode,
    "test-watchdog": testWatchdog,
    adopt: coreAction({
      summary:
        "take over the identity of the node whose state is on this machine, after moving its disk to new hardware. " +
        "If the state comes from a backup, stop the agent and remove state.json first",
      risk: () => "if this node's old machine is running, now or later, services can run twice (split brain)",
      command: () => ({ kind: "machine-adopt" }),
    }),
  },
})

/** The maintenance of a service is an order of its own, which outlasts that of the site. */
async function warnOfMaintained(ended: string | undefined, runtimeDirectory: string): Promise<void> {
  if (ended !== undefined) return
  const { maintenance: isOn, services } = await freshStatus(runtimeDirectory)
  if (!isOn)
    for (const { name } of services.filter((each) => each.maintenance))
      warn(`${name} stays in maintenance: quorumbeat maintenance off ${name}`)
}

function onMaintenance(kind: "maintenance-on" | "maintenance-off", summary: string): Description {
  return coreAction({
    summary,
    words: ["[SERVICE]"],
    options: { "this-site": { about: "without SERVICE: apply only to the site of this node" } },
    command: ([name], _status, { "this-site": isLocal }) => {
      if (name === undefined) return { kind, service: undefined, ...(isLocal && { isLocal }) }
      if (isLocal)
        throw usageFailure("--this-site takes no SERVICE: the maintenance of a service holds at all sites")
      return { kind, service: serviceName(name) }
    },
    settle: ([name], directory) =>
      (kind === "maintenance-on" ? awaitUnguarded : warnOfMaintained)(name, directory),
  })
}

export const maintenance = command("maintenance", {
  summary: "turn maintenance mode on or off",
  about: `Keeps the cluster from acting while you work on the services by hand. Without SERVICE the action applies to the
whole cluster; with SERVICE it applies to one service and leaves the cluster's setting unchanged.`,
  examples: ["maintenance on ledger"],
  notes: `Leases still expire as usual. If a node loses quorum or the ticket, or its agent stops, its services stop, and they do not start
anywhere until maintenance ends.
${lastingOrders}`,
  actions: {
    on: onMaintenance(
      "maintenance-on",
      "do not start, stop or fail over services, even if monitors or nodes fail",
    ),
    off: onMaintenance("maintenance-off", "let the cluster manage services again"),
  },
})

export const ticket = command("ticket", {
  summary: "move a ticket and its services to another site",
  about: "Moves a ticket, and with it all services that need the ticket, to another site (site switchover).",
  notes: "The services stop before the other site gets the ticket.",
  actions: {
    move: coreAction({
      summary: "move the ticket to SITE",
      words: ["TICKET", "SITE"],
      options: { force: { about: "move it even if clients could not reach a service at SITE" } },
      examples: ["ticket move main south"],
      command: ([name, site], _status, { force }) => ({
        kind: "ticket-move",
        ticket: ticketName(name),
        to: siteId(site),
        ...(force && { force }),
      }),
    }),
    extend: action({
      summary: "let SITE take over the services of the ticket",
      changes: true,
      about: `Adds a site to those that may hold the ticket. All sites must be up. The
ticket's services stop for a few seconds, so the command shows the change and asks first.`,
      words: ["TICKET", "SITE"],
      options: {
        address: {
          value: "SERVICE=ADDRESS",
          multiple: true,
          about:
            "virtual IP of a service at SITE, with its prefix length. Needed for each service that has one",
        },
        yes: { about: "do not ask before the services stop" },
        ...agentOption,
      },
      examples: ["ticket extend main south --address web=10.2.0.50/24"],
      run: ({ words: [name, site], values }) =>
        extendTicket({ ticket: name, site, addresses: values.address }, values["runtime-dir"], values.yes),
    }),
  },
})

export const fence = command("fence", {
  summary: "confirm that an absent node is down (manual fencing)",
  about: `Tells the cluster that a node no longer runs any service, because it is powered off or because you have seen that its
services are stopped. Services that wait for the node to be fenced then fail over.`,
  notes: `The cluster cannot check this. If the node still runs its services, they run twice (split brain). A confirmation expires with
the current membership: if a node joins or leaves before the failover, confirm again. Confirm again, too, if the node's
agent has started or the ticket has been granted again since.`,
  actions: {
    confirm: coreAction({
      summary: "confirm that the node runs no services",
      words: ["NODE"],
      examples: ["fence confirm a2 --yes"],
      risk: ([name]) => `if ${name} still runs a service, that service will run twice`,
      basis: membershipOf,
      agents: ([name], directory) => agentsAwaiting(directory, name),
      command: async ([name], status) => ({ kind: "fence-confirm", node: findNode(await status(), name) }),
    }),
  },
})

export function findNode(status: NodeStatus, nameOrId: string): NodeId {
  const found = nodeIn(status, nameOrId)
  if (found !== undefined) return found
  const names = nodesOf(status).map(({ name }) => name)
  throw usageFailure(
    `${nameOrId}: not a node of cluster ${status.cluster}, which has ${names.sort().join(", ")}`,
  )
}

/** Finds the node for a service. If the operator named a site, the error suggests the right command. */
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
