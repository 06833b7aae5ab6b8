/** The parts of the CIB that concern the whole cluster: its properties, nodes, alerts and access rules. */
import { type Explanation, notNeeded } from "../draft.ts"
import { truthOf } from "../values.ts"
import type { Cib, Settings } from "./cib.ts"
import type { Node } from "./corosync.ts"
import type { Judgement } from "./kept.ts"
import type { Owner } from "./ledger.ts"
import { childrenOf } from "./xml.ts"

export const noUtilization = "placement does not consider capacity"

const outcomes: readonly (readonly [RegExp, Judgement, Explanation])[] = [
  [
    /^(dc-version|cluster-infrastructure|cluster-name|last-lrm-refresh|expected-quorum-votes)$/,
    "lost",
    notNeeded("Pacemaker's own record"),
  ],
  [
    /^(pe-.*|cluster-(recheck-interval|delay|ipc-limit)|batch-limit|dc-deadtime|.*-(escalation|threshold))$/,
    "lost",
    notNeeded("tunes Pacemaker itself"),
  ],
  [/^(have-watchdog|(stonith|fencing)-watchdog-timeout)$/, "changed", "the agent feeds the watchdog itself"],
  [/^(stonith|fencing)-enabled$/, "changed", "each service has a fencing method, its `proof`"],
  [/^no-quorum-policy$/, "changed", "nodes without quorum stop their services; two nodes need a witness"],
  [/^symmetric-cluster$/, { kept: "symmetric-cluster" }, "decides the `nodes` of each service"],
  [/^start-failure-is-fatal$/, { kept: "start-failure-is-fatal" }, "a failed start moves the service"],
  [/^(stop-all-resources|is-managed-default)$/, "changed", "decides the `mode` of each service"],
  [/^(stonith|fencing)-(action|timeout)$/, "lost", notNeeded("no fence device uses it")],
  [/^priority-fencing-delay$/, "lost", notNeeded("only the side with quorum fences")],
  [/^placement-strategy$/, "lost", noUtilization],
  [/^maintenance-mode$/, "lost", "a temporary state, not a setting; see `quorumbeat maintenance on`"],
]

/** `owners` are all resources, which a property under a rule may affect. */
export function readProperties(cib: Cib, owners: readonly Owner[]): Settings {
  const { ledger } = cib
  const properties = cib.settings(childrenOf(cib.configuration, "crm_config"), "cluster_property_set", owners)
  for (const [name, { element }] of properties) {
    const [, verdict, reason = ""] = outcomes.find(([pattern]) => pattern.test(name)) ?? []
    if (verdict === "lost") ledger.otherwiseLost(element, reason)
    else if (verdict !== undefined) ledger.note(element, verdict, reason)
  }
  const fatal = properties.get("start-failure-is-fatal")
  if (fatal !== undefined && truthOf(fatal.value) === false)
    ledger.note(
      fatal.element,
      "changed",
      "minor resources without a migration-threshold are retried in place, but any other failed start moves the service at once",
    )
  if (truthOf(properties.get("maintenance-mode")?.value))
    ledger.questions.add(
      "Pacemaker is in maintenance mode, so it leaves its resources running when it stops. End that mode " +
        "before the cut-over.",
    )
  if (truthOf(properties.get("have-watchdog")?.value)) ledger.questions.add(sbdQuestion)
  return properties
}

export const sbdQuestion =
  "SBD holds the watchdog device, which the agent needs. At the cut-over, disable sbd.service and stop Corosync after Pacemaker."

export function noteNodes(cib: Cib, nodes: readonly Node[]): void {
  const { ledger } = cib
  for (const element of cib.section("nodes")) {
    const node = nodes.find((each) => each.element === element)
    if (element.attributes.type === "remote") ledger.refuse(element, "remote nodes are not supported", [])
    else if (node === undefined) ledger.note(element, "lost", "corosync.conf does not have this node")
    else ledger.note(element, node.name === node.uname ? { kept: "name" } : "changed", `node ${node.name}`)
    if (node === undefined) continue
    for (const set of childrenOf(element, "utilization")) ledger.note(set, "lost", noUtilization)
    for (const [name, pair] of cib.settings([element], "instance_attributes", [])) {
      const isState = name === "standby" || name === "maintenance"
      const reason = isState ? notNeeded("it is off") : "nodes have no attributes"
      if (!isState || !truthOf(pair.value)) ledger.note(pair.element, "lost", reason)
      else {
        ledger.note(
          pair.element,
          "lost",
          "a temporary state, not a setting; see `quorumbeat node standby NODE`",
        )
        ledger.questions.add(`${node.name} is in ${name}, but the new cluster will run services on it.`)
      }
    }
  }
}

export function noteOtherSections({ ledger, configuration }: Cib): void {
  const reasons = new Map<string, Explanation>([
    ["alerts", "alert agents are not run; see `quorumbeat alerts --help`"],
    ["acls", "only root can change the cluster"],
    ["tags", notNeeded("constraints that name a tag apply to its resources")],
  ])
  for (const section of configuration.children) {
    const reason = reasons.get(section.tag)
    if (reason !== undefined)
      ledger.note(section, "lost", section.children.length === 0 ? notNeeded("it is empty") : reason)
  }
}
