/** The keys that say where and when a service runs, from locations and meta attributes. */

import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { storageByName } from "../../../../protocol/configuration/storage.ts"
import { type Explanation, notNeeded, remarkOf, type Table, withoutReview } from "../draft.ts"
import { clamp, durationOf, truthOf } from "../values.ts"
import type { Cib, Settings } from "./cib.ts"
import type { Location } from "./constraints.ts"
import type { Node } from "./corosync.ts"
import type { Arrangement } from "./importance.ts"
import type { Judgement, KeptKind } from "./kept.ts"
import type { Primitive } from "./resources.ts"
import { infinity, roleOf, scoreOf, sumOfScores } from "./values.ts"
import { subtree } from "./xml.ts"

export interface SourceCluster {
  readonly cib: Cib
  readonly nodes: readonly Node[]
  readonly properties: Settings
}

export interface Placement {
  /** In order of preference. */
  readonly nodes: readonly string[]
  /** The minor resources that may run on only some of these nodes. */
  readonly scopes?: ReadonlyMap<Primitive, readonly string[]>
  readonly keys: Table
  readonly questions: readonly string[]
}

/** `locations` are those of the members. */
export function placementOf(
  surroundings: SourceCluster,
  { members, minors }: Arrangement,
  locations: readonly Location[],
  stopped: ReadonlySet<Primitive>,
): Placement {
  const { cib, properties } = surroundings
  const required = members.filter((member) => !minors.has(member))
  const scores = nodeScores(surroundings, required, locations)
  const nodes = [...scores.keys()]
  const spread = Math.max(...scores.values()) - Math.min(...scores.values())
  const isClone = members[0]?.form === "clone"
  const isInOrder = spread === 0 && surroundings.nodes.every(({ name }, index) => name === nodes[index])
  const isDefault = nodes.length === surroundings.nodes.length && (isInOrder || isClone)
  for (const { element, check } of locations)
    if (check === undefined)
      cib.ledger.note(element, "changed", withoutReview(`nodes = ${nodes.join(", ")}`), members)
  const scopes = new Map<Primitive, readonly string[]>()
  for (const [member, { needs }] of minors) {
    const allowed = nodeScores(surroundings, [member], locations)
    const own = nodes.filter(
      (node) => allowed.has(node) && needs.every((needed) => scopes.get(needed)?.includes(node) ?? true),
    )
    if (own.length < nodes.length) scopes.set(member, own)
  }
  for (const { element, members: named, scores: own, check } of locations) {
    const excludes =
      check?.key === "require" || [...own].some(([node, score]) => score < 0 && !nodes.includes(node))
    if (excludes && named.every((member) => minors.has(member)))
      cib.ledger.note(
        element,
        "changed",
        `excludes nodes for the whole service, and in Pacemaker only for ${named[0]?.id} and its dependents`,
        members,
      )
  }
  const meta = new Meta(cib, members)
  checkClones(meta, nodes.length)
  const listed = { nodes: isDefault ? undefined : nodes }
  const idle = idleMembers(meta, properties, stopped)
  const questions = locations.flatMap((location) => questionsOn(location, nodes))
  if (isClone) {
    for (const { element } of idle)
      cib.ledger.refuse(element, "is stopped or unmanaged, but a clone always runs", members)
    return { nodes, keys: { clone: true, ...listed }, questions }
  }
  const stickiness = members.map((member) => {
    const setting = member.meta.get("resource-stickiness") ?? properties.get("default-resource-stickiness")
    const reason = "a service fails back only if its location scores outweigh this; see `failback_after_s`"
    if (setting !== undefined) cib.ledger.note(setting.element, "changed", reason, [member])
    return scoreOf(setting?.value) ?? 0
  })
  const failsBack = spread > 0 && Math.min(spread, infinity) > sumOfScores(stickiness)
  const keys = {
    ...listed,
    mode: idle.length > 0 ? "manual" : undefined,
    failback_after_s: failsBack ? 1 : undefined,
    ...failureKeys(meta),
  }
  const ids = idle.map(({ id }) => id).join(", ")
  const question = `${ids}: stopped or unmanaged in Pacemaker, so the whole service waits for \`quorumbeat service start SERVICE\`.`
  return { nodes, scopes, keys, questions: idle.length > 0 ? [...questions, question] : questions }
}

/** For scores whose effect the operator may not expect. */
function questionsOn({ element, scores, check }: Location, nodes: readonly string[]): readonly string[] {
  const { id } = element.attributes
  if (check !== undefined) {
    const isCounted = subtree(element).some(({ attributes }) => "score-attribute" in attributes)
    return isCounted && /\S\s+\S/.test(check.sensor.parameters.get("host_list")?.value ?? "")
      ? [
          `${id} preferred the node that reaches the most hosts, but its check passes if one host answers. For an order, write one check for each host.`,
        ]
      : []
  }
  return [...scores]
    .filter(([node, score]) => score < 0 && score > -infinity && !nodes.includes(node))
    .map(
      ([node]) =>
        `the negative score of ${id} excludes ${node}, so nothing fails over to it. If it is meant as a last resort, add it to \`nodes\`.`,
    )
}

/** The nodes that may run all members, the best first. As in Pacemaker, a negative score excludes a node. */
function nodeScores(
  { nodes, properties }: SourceCluster,
  members: readonly Primitive[],
  locations: readonly Location[],
): ReadonlyMap<string, number> {
  const isOptIn = truthOf(properties.get("symmetric-cluster")?.value) === false
  const resources = Map.groupBy(locations, ({ members: [first] }) => first && outermost(first))
  const allows = (member: Primitive, node: string): boolean => {
    const scores = (resources.get(outermost(member)) ?? []).flatMap(({ scores }) => scores.get(node) ?? [])
    return scores.length === 0 ? !isOptIn : sumOfScores(scores) >= 0
  }
  const representatives = [...new Map(members.map((member) => [outermost(member), member])).values()]
  // Pacemaker breaks ties by the name of the node.
  const scored = nodes
    .toSorted((a, b) => a.uname.localeCompare(b.uname, "en", { numeric: true }))
    .filter(({ name }) => representatives.every((member) => allows(member, name)))
    .map(({ name }) => [name, sumOfScores(locations.map(({ scores }) => scores.get(name) ?? 0))] as const)
  return new Map(scored.sort(([, a], [, b]) => b - a))
}

function outermost({ clone, group, element }: Primitive) {
  return clone ?? group ?? element
}

/** The meta attributes of one service's members. */
class Meta {
  readonly #cib: Cib
  readonly members: readonly Primitive[]

  constructor(cib: Cib, members: readonly Primitive[]) {
    this.#cib = cib
    this.members = members
  }

  /** Notes the outcome for each member that has the attribute. */
  judge(
    name: string,
    outcomeOf: (value: string, member: Primitive) => readonly [Judgement, Explanation],
  ): void {
    for (const member of this.members) {
      const setting = member.meta.get(name)
      if (setting === undefined) continue
      const [verdict, reason] = outcomeOf(setting.value, member)
      if (verdict === "refused")
        this.#cib.ledger.refuse(setting.element, remarkOf(verdict, reason).reason, [member])
      else this.#cib.ledger.note(setting.element, verdict, reason, [member])
    }
  }

  values(name: string): readonly string[] {
    return this.members.flatMap(({ meta }) => meta.get(name)?.value ?? [])
  }
}

function checkClones(meta: Meta, nodeCount: number): void {
  const demand = (name: string, holds: (value: string) => boolean, refusal: string): void =>
    meta.judge(name, (value, { form }) => {
      if (form === "single") return ["lost", notNeeded("applies only to clones")]
      const kept: KeptKind = /^(promot|master)/.test(name) ? "promotion-option" : "clone-option"
      return holds(value) ? [{ kept }, "as in Pacemaker"] : ["refused", refusal]
    })
  const isOne = (value: string): boolean => Number(value) === 1
  for (const name of ["promoted-max", "master-max", "promoted-node-max", "master-node-max"])
    demand(name, isOne, "a service has exactly one primary")
  demand("promotable", (value) => truthOf(value) !== undefined, "expected true or false")
  demand("clone-node-max", isOne, "a node runs one instance")
  demand("globally-unique", (value) => !truthOf(value), "the instances of a clone are all alike")
  demand(
    "clone-max",
    (value) => Number(value) >= nodeCount,
    `an instance runs on each of the ${nodeCount} nodes; exclude the others with location constraints`,
  )
  meta.judge("remote-node", () => ["refused", "guest nodes are not supported"])
  meta.judge("collocated", (value) =>
    truthOf(value) === false
      ? ["refused", "a service runs on one node"]
      : ["lost", notNeeded("it is the default")],
  )
}

/** The members that Pacemaker would not start. */
function idleMembers(
  meta: Meta,
  properties: Settings,
  stopped: ReadonlySet<Primitive>,
): readonly Primitive[] {
  const idle = new Set(meta.members.filter((member) => stopped.has(member)))
  const judge = (isIdle: boolean, member: Primitive): readonly [Judgement, Explanation] => {
    if (isIdle) idle.add(member)
    return idle.size > 0 ? ["changed", 'mode = "manual"'] : [{ kept: "started" }, "the cluster starts it"]
  }
  meta.judge("target-role", (value, member) => {
    const role = roleOf(value)
    if (role === undefined || role === "unpromoted")
      return ["refused", "expected Started, Promoted or Stopped"]
    return judge(role === "stopped", member)
  })
  meta.judge("is-managed", (value, member) => judge(truthOf(value) === false, member))
  meta.judge("maintenance", (value, member) => judge(truthOf(value) === true, member))
  const isAllIdle =
    truthOf(properties.get("stop-all-resources")?.value) ||
    truthOf(properties.get("is-managed-default")?.value) === false
  return isAllIdle ? meta.members : [...idle]
}

/** The threshold must be above each `restart_limit`. For both keys, 0 means never. */
function failureKeys(meta: Meta): Table {
  const limited = meta.members.filter(
    (member) => member.form === "single" || member.meta.has("migration-threshold"),
  )
  const threshold = limited.length === 0 ? undefined : Math.max(...limited.map(thresholdOf))
  meta.judge("migration-threshold", (_, { form }) => [
    "changed",
    form === "single"
      ? "`restart_limit`. Required resources share one count, and a node that has reached it remains a last resort"
      : "a failed primary fails over at once, and its node remains a last resort",
  ])
  const secondsOf = (value: string): number => Math.ceil((durationOf(value) || Number.MAX_VALUE) / 1_000)
  const timeouts = meta.values("failure-timeout").map(secondsOf)
  const timeout = timeouts.length === 0 ? undefined : Math.min(Math.max(...timeouts), bounds.placementSeconds)
  meta.judge("failure-timeout", (value) => [
    secondsOf(value) === timeout && timeouts.length === meta.members.length
      ? { kept: "failure-timeout" }
      : "changed",
    "`failure_timeout_s` of the whole service",
  ])
  return { migration_threshold: threshold, failure_timeout_s: timeout }
}

/** Pacemaker restarts a failed resource in place until it reaches its threshold, by default for ever. */
export function restartLimitOf(member: Primitive, members: readonly Primitive[]): number | undefined {
  const leaves = member.operations.some(
    ({ attributes }) =>
      attributes.name === "monitor" && /^(standby|fence)$/.test(attributes["on-fail"] ?? ""),
  )
  // The services that use a clone's disk must stop before it restarts (SPEC S38.4).
  const hasDisk = members.some(({ type }) => storageByName(type) === "exclusive-disk")
  const staysInPlace = member.form === "single" || (member.form === "clone" && !hasDisk)
  return leaves || !staysInPlace ? undefined : thresholdOf(member) - 1 || undefined
}

function thresholdOf({ meta }: Primitive): number {
  return clamp(scoreOf(meta.get("migration-threshold")?.value) || infinity, 1, bounds.failures)
}
