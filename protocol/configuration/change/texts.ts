/** Human-readable differences between two configurations. The values of secret keys are never shown. */
import type { ClusterConfig } from "../cluster.ts"
import { nodeKeys, witnessKeys } from "../keys.ts"
import type { Kinds } from "../kind.ts"
import type { ConfigChange } from "./change.ts"
import { type ChangedKey, compare, type Difference } from "./compare.ts"
import { changesVotes, layoutOf } from "./votes.ts"

/**
 * How a node's file differs from the configuration of its cluster, one line for each difference, for example
 * `service web: address 10.0.0.50/24 in the file, 10.0.0.51/24 in the cluster`. Empty if the checksums are
 * the same.
 */
export function fileDifferences(
  file: ClusterConfig,
  cluster: ClusterConfig,
  kinds: Kinds,
): readonly string[] {
  if (file.checksum === cluster.checksum) return []
  const differences = compare(file, cluster, kinds)
  if (differences.length === 0)
    return [`version ${file.version} in the file, ${cluster.version} in the cluster`]
  const lines = differences.map((difference) => {
    const subject = subjectOf(difference)
    if (difference.kind !== "changed") {
      // Nodes are matched by id, so one with another id is both removed and added.
      const [ours, theirs] = [file, cluster].map(({ nodes }) =>
        nodes.find(({ name }) => name === difference.name),
      )
      return difference.table === "node" && ours !== undefined && theirs !== undefined
        ? `${subject}: id ${ours.id} in the file, ${theirs.id} in the cluster`
        : `${subject}: only in the ${difference.kind === "removed" ? "file" : "cluster"}`
    }
    const { resource, values } = difference
    const service = [...file.services, ...(file.clones ?? [])].find(({ name }) => name === difference.name)
    const of = resource === undefined || service?.resources.length === 1 ? "" : ` of ${resource}`
    const key = `${keyOf(difference)}${of}`
    if (values === undefined) return `${subject}: ${key} differs`
    const [ours = "not set", theirs = "not set"] = values
    return `${subject}: ${key} ${ours} in the file, ${theirs} in the cluster`
  })
  return [...new Set(lines)]
}

/** The lines that `config apply` prints before a change, for example `~ node a1: votes 1 -> 2`. */
export function changeLines(
  from: ClusterConfig,
  to: ClusterConfig,
  { differences, replacedServices }: ConfigChange,
): readonly string[] {
  // These restart as a whole, so each gets one line. A service also restarts for the watchdog of a node.
  const restarted = replacedServices
    .filter((name) => to.services.some((service) => service.name === name))
    .map((name) => `~ service ${name}`)
  const lines = differences.filter(changesValue).map((difference) => {
    const { kind, table } = difference
    const subject = subjectOf(difference)
    if (kind === "added") return `+ ${subject}${detailsOf(difference, to)}`
    if (difference.kind !== "changed")
      return `- ${subject}${table === "node" ? detailsOf(difference, from) : ""}`
    const isWhole =
      table === "pointer" ||
      table === "clone" ||
      table === "fence device" ||
      restarted.includes(`~ ${subject}`)
    return isWhole ? `~ ${subject}` : changedLine(difference)
  })
  return [...new Set([...lines, ...restarted, ...majorityLines(from, to)])]
}

/** False for a key that keeps its default while its table, for example `[links]`, is added or removed. */
function changesValue(difference: Difference): boolean {
  if (!isInSingleTable(difference) || difference.values === undefined) return true
  const [from, to] = difference.values
  const fallback = difference.key?.default
  return !(from === undefined && to === fallback) && !(to === undefined && from === fallback)
}

function changedLine(difference: Difference & ChangedKey): string {
  const { key, values, resource } = difference
  const subject = subjectOf(difference)
  const name = resource === undefined ? keyOf(difference) : `${keyOf(difference)} of ${resource}`
  if (values === undefined) return `~ ${subject}: ${name} changes`
  const isPublicKey = key === nodeKeys.publicKey || key === witnessKeys.publicKey
  if (isPublicKey && !values.includes(undefined)) return `~ ${subject}: another public key`
  const change = values
    .map((value) => value ?? (key?.default === undefined ? "none" : "default"))
    .join(" -> ")
  return isInSingleTable(difference) ? `~ ${subject} ${name}: ${change}` : `~ ${subject}: ${name} ${change}`
}

function detailsOf({ table, name }: Difference, { nodes, tickets }: ClusterConfig): string {
  const ticket = tickets.find((each) => table === "ticket" && each.name === name)
  if (ticket !== undefined) return `: sites ${ticket.sites.join(" ")}`
  const node = nodes.find((each) => table === "node" && each.name === name)
  if (node === undefined) return ""
  const hosts = node.links.map(({ host }) => host).join(" ")
  return ` (id ${node.id}, site ${node.site}, ${hosts}, votes ${node.votes})`
}

/** The majority of a site is not a key. It is derived from several keys. */
function majorityLines(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  return from.sites.flatMap(({ name }) => {
    const before = layoutOf(from, name)
    const after = layoutOf(to, name)
    if (before === undefined || after === undefined || !changesVotes(from, to, name)) return []
    return [
      `~ site ${name}: majority ${before.majority} -> ${after.majority}, witness ${before.weight} -> ${after.weight}`,
    ]
  })
}

function subjectOf(difference: Difference): string {
  const { table, name } = difference
  if (isInSingleTable(difference)) return String(difference.path[0])
  return table === "cluster" ? table : `${table} ${name}`
}

function keyOf(difference: Difference & ChangedKey): string {
  return difference.path.slice(isInSingleTable(difference) ? 1 : 0).join(".")
}

/** For example in `[timings]`. */
function isInSingleTable(
  difference: Difference,
): difference is Difference & ChangedKey & { table: "cluster" } {
  return difference.kind === "changed" && difference.table === "cluster" && difference.path.length > 1
}
