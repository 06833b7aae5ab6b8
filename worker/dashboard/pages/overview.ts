/** The first page: is everything running, what is wrong, and would the cluster survive the next failure? */
import { type Element, h } from "../element.ts"
import type { Ballot, NodeRow, Overview, ServiceRow, SiteRow, Verdict } from "../overview.ts"
import { agoText } from "../words.ts"
import { type Action, badge, button, facts, section, stateBadge } from "./parts.ts"

export interface OverviewOptions {
  readonly now: number
  /** Whether the page can operate the cluster. The witness cannot. */
  readonly canOperate: boolean
}

export function overview(data: Overview, options: OverviewOptions): Element {
  const { services, nodes, sites, ballots: tickets } = data
  return h(
    "div",
    null,
    verdictBox(data.verdict),
    section(
      "Services",
      services.length === 0
        ? h(
            "p",
            null,
            data.verdict.kind === "unknown"
              ? "No services have been reported."
              : "The cluster has no services.",
          )
        : undefined,
      h("ul", { class: "cards" }, ...services.map((service) => serviceCard(service, options))),
    ),
    section("Nodes", h("ul", { class: "cards" }, ...nodes.map((node) => nodeCard(node, options)))),
    sites.length === 0
      ? undefined
      : section("Sites", h("ul", { class: "cards" }, ...sites.map((site) => siteCard(site, options)))),
    tickets.length === 0
      ? undefined
      : section(
          "Tickets",
          h("ul", { class: "cards" }, ...tickets.map((ticket) => ticketCard(ticket, options))),
        ),
    section("Cluster", clusterFacts(data), ...clusterActions(data, options)),
  )
}

const verdictWords: Readonly<Record<Verdict["kind"], string>> = {
  healthy: "Healthy",
  degraded: "Degraded",
  "service-down": "Degraded: a service is down",
  "no-rights": "No quorum: services may not run here",
  hangs: "The agent is not responding",
  unknown: "Unknown: no recent verdict from the nodes",
  silent: "Not reporting: services may be down",
}

function verdictBox({ kind, problems, notes, nextFailure }: Verdict): Element {
  const tone = kind === "healthy" ? "good" : kind === "degraded" || kind === "unknown" ? "between" : "bad"
  return h(
    "section",
    {
      class: `verdict ${tone}`,
      "data-verdict": kind,
      "data-next-failure": nextFailure,
      "aria-label": "Verdict",
    },
    h("p", { class: "headline", role: "status" }, badge(verdictWords[kind], tone)),
    problems.length === 0
      ? undefined
      : h(
          "ul",
          null,
          ...problems.map(({ text, fix }) =>
            h("li", null, text, fix === undefined ? undefined : h("span", { class: "fix" }, fix)),
          ),
        ),
    ...notes.map((note) => h("p", null, note)),
  )
}

/** Commands of the local API, which the agent's pages forward. */
const command = (body: object): Action["request"] => ({ method: "POST", path: "commands", body })

function serviceCard(service: ServiceRow, { canOperate }: OverviewOptions): Element {
  const { name, state, owner, remarks, replicas } = service
  return h(
    "li",
    { key: name },
    h("h3", null, name),
    stateBadge(state),
    facts([
      ["on", owner],
      [
        "replicas",
        replicas
          .map(({ node, role, inSync }) => `${node}: ${role}${inSync ? "" : ", may be missing writes"}`)
          .join("; "),
      ],
    ]),
    ...remarks.map((remark) => h("p", { class: "remark" }, remark)),
    canOperate ? h("p", { class: "actions" }, ...serviceActions(service).map(button)) : undefined,
  )
}

function serviceActions({ name, state, owner, controls, maintenance }: ServiceRow): readonly Action[] {
  const targets = controls?.targets ?? []
  const isUp = owner !== undefined || state === "running"
  return [
    isUp
      ? {
          label: "Stop",
          about: name,
          request: command({ kind: "service-stop", service: name }),
          confirm: `Stop ${name}? It stays stopped until an operator starts it.`,
        }
      : {
          label: "Start",
          about: name,
          request: command({ kind: "service-start", service: name }),
        },
    ...targets.map(
      ({ id, name: node }): Action => ({
        label: `Move to ${node}`,
        about: name,
        request: command({ kind: "service-move", service: name, to: id, once: true }),
        confirm: `Move ${name} to ${node}? Clients are interrupted during the switchover.`,
      }),
    ),
    {
      label: maintenance ? "End maintenance" : "Maintenance",
      about: name,
      request: command({ kind: maintenance ? "maintenance-off" : "maintenance-on", service: name }),
    },
  ]
}

function nodeCard(node: NodeRow, { now, canOperate }: OverviewOptions): Element {
  const { id, name, site, state, standby, heardAt, isHere, needsConfirmation } = node
  const actions: readonly Action[] = [
    ...(isHere
      ? [
          {
            label: standby ? "Online" : "Standby",
            about: name,
            request: command({ kind: standby ? "node-online" : "node-standby", node: id }),
            ...(standby ? {} : { confirm: `Move all services away from ${name}?` }),
          },
        ]
      : []),
    ...(needsConfirmation
      ? [
          {
            label: "Confirm that it is off",
            about: name,
            request: command({ kind: "fence-confirm", node: id }),
            confirm: `Is ${name} off? If it is still running a service, that service will run on two nodes.`,
          },
        ]
      : []),
  ]
  return h(
    "li",
    { key: name },
    h("h3", null, name),
    stateBadge(state),
    standby ? badge("standby", "between") : undefined,
    facts([
      ["site", site],
      ["last seen", heardAt === undefined ? undefined : agoText(heardAt, now)],
    ]),
    canOperate && actions.length > 0 ? h("p", { class: "actions" }, ...actions.map(button)) : undefined,
  )
}

function siteCard({ name, state, heardAt, remarks = [] }: SiteRow, { now }: OverviewOptions): Element {
  return h(
    "li",
    { key: name },
    h("h3", null, name),
    stateBadge(state),
    facts([["last seen", heardAt === undefined ? undefined : agoText(heardAt, now)]]),
    ...remarks.map((remark) => h("p", { class: "remark" }, remark)),
  )
}

function ticketCard({ title, move }: Ballot, { canOperate }: OverviewOptions): Element {
  const { ticket: name = title, targets = [] } = move ?? {}
  const moves = targets.map(
    (site): Action => ({
      label: `Move to ${site}`,
      about: `ticket ${name}`,
      request: command({ kind: "ticket-move", ticket: name, to: site }),
      confirm: `Move all services of ticket ${name} to site ${site}? They stop here first.`,
    }),
  )
  return h(
    "li",
    { key: name },
    h("h3", null, title),
    canOperate && moves.length > 0 ? h("p", { class: "actions" }, ...moves.map(button)) : undefined,
  )
}

function clusterFacts({ witness, from }: Overview): Element {
  const state =
    witness === undefined ? "none" : h("span", null, stateBadge(witness.state), ` ${witness.detail}`)
  return facts([
    ["witness", state],
    ["seen by", from],
  ])
}

function clusterActions(
  { maintenance }: Overview,
  { canOperate }: OverviewOptions,
): readonly (Element | undefined)[] {
  if (!canOperate) return []
  return [
    maintenance
      ? h("p", { class: "remark" }, "In maintenance: nothing is started, stopped or moved.")
      : undefined,
    h(
      "p",
      { class: "actions" },
      button({
        label: maintenance ? "End maintenance" : "Site maintenance",
        about: "everything at this site",
        request: command({ kind: maintenance ? "maintenance-off" : "maintenance-on" }),
        ...(maintenance ? {} : { confirm: "Start maintenance? There is no failover until it ends." }),
      }),
    ),
  ]
}
