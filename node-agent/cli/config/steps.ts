/**
 * Splits a configuration change into steps. Most changes take one. Two are needed if two nodes would keep
 * none of their links (SPEC LC9): the first adds the new links alongside an old one. If some nodes keep their
 * address, three are needed (`besideOneMoreLink`). Two are also needed if the first removes something that
 * the second adds again in another form. Removing a witness that several sites depend on takes one step for
 * each site (`witness-steps.ts`).
 */

import {
  type ConfigChange,
  configChange,
  exchangesWitness,
  servicesOnOtherTerms,
} from "../../../protocol/configuration/change/change.ts"
import { unsafeTransfers } from "../../../protocol/configuration/change/holdings.ts"
import { severedPairs } from "../../../protocol/configuration/change/paths.ts"
import { ticketsWithOtherSites } from "../../../protocol/configuration/change/sites.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { linksOf } from "../../../protocol/configuration/spare-links.ts"
import type { ServiceName, SiteId } from "../../../protocol/units.ts"
import { readDocument } from "../../host/files/configuration-document.ts"
import { readConfigText, sha256Hex } from "../../host/files/toml-file.ts"
import { kinds } from "../../resources/kinds.ts"
import { filesFromTarget, filesOneByOne } from "./one-by-one.ts"
import {
  withLinks,
  withoutService,
  withoutTickets,
  withoutWitness,
  withVersion,
} from "./text/cluster-text.ts"
import { filesWithoutWitness } from "./witness-steps.ts"

export interface Step {
  readonly text: string
  readonly from: ClusterConfig
  readonly to: ClusterConfig
  readonly change: ConfigChange
}

interface StepContext {
  /** Sites that an operator confirmed as destroyed (SPEC LC21). */
  readonly destroyed?: readonly SiteId[]
  /** The site at which the command runs. */
  readonly own?: SiteId | undefined
  /** All nodes of services with replicas are up, so those can start again without their in-sync sets. */
  readonly areReplicasUp?: boolean | undefined
  /** The next file names another witness, even if only its URL or only its key differs (SPEC LC14). */
  readonly replacesWitness?: boolean | undefined
}

/**
 * `text` is the file of `next`, and `previous` that of `active`. If the change is not possible, the only step
 * has the refusals.
 */
export function stepsTo(
  active: ClusterConfig,
  next: ClusterConfig,
  text: string,
  previous: string,
  { destroyed = [], own, areReplicasUp = false, replacesWitness = false }: StepContext = {},
): readonly Step[] {
  const direct = stepTo(active, next, text, destroyed)
  if (replacesWitness) {
    const without = filesWithoutWitness(active, { ...next, witness: undefined }, previous, own).at(-1)
    const files = [...(without ?? [withoutWitness(previous, active)]), text]
    return chained(active, next.version, files, destroyed) ?? [direct]
  }
  if (isPossible(direct)) return [direct]
  const reduced = withoutReplaced(active, next, previous, { destroyed, areReplicasUp })
  const ways = [
    ...besideOldLinks(active, next, text, previous),
    ...(reduced === undefined ? [] : [[reduced]]),
    ...filesWithoutWitness(active, next, previous, own),
    filesOneByOne(active, next, { previous, text, own }),
    filesFromTarget(active, next, { previous, text }),
  ]
  for (const between of ways) {
    const steps = chained(active, next.version, [...between, text], destroyed)
    if (steps !== undefined && steps.length > 0 && steps.every(isPossible)) return steps
  }
  return [direct]
}

/** The leading steps that this site can order. A single step is always returned, and the agent decides. */
export function stepsAt(steps: readonly Step[], own: SiteId): readonly Step[] {
  const foreign = steps.findIndex(({ change }) => change.site !== undefined && change.site !== own)
  return foreign === -1 || steps.length === 1 ? steps : steps.slice(0, foreign)
}

/** The steps that remain if the active configuration is an intermediate one (SPEC LC23). */
export function stepsLeft(active: ClusterConfig): readonly Step[] {
  const { nextStep } = active
  const next = nextStep && readDocument(nextStep.document)
  if (nextStep === undefined || next === undefined) return []
  return [stepTo(active, next.config, next.text, nextStep.destroyed), ...stepsLeft(next.config)]
}

/** Services that the step removes or changes, except those that only destroyed sites could run. */
export function stoppable({ from, change }: Step, destroyed: readonly SiteId[]): readonly ServiceName[] {
  return change.replacedServices.filter((name) => {
    const ticket = from.services.find((each) => each.name === name)?.ticket
    const sites = from.tickets.find((each) => each.name === ticket)?.sites ?? []
    return !sites.every((site) => destroyed.includes(site))
  })
}

/** The file with another version. Undefined if it cannot be read. */
export function atVersion(text: string, version: number): ReturnType<typeof read> {
  return read(withVersion(text, version))
}

/** One step per file that changes something, with increasing versions. Undefined if a file is invalid. */
function chained(
  active: ClusterConfig,
  version: number,
  files: readonly string[],
  destroyed: readonly SiteId[],
): readonly Step[] | undefined {
  const steps: Step[] = []
  const add = (file: string): Step | undefined => {
    const next = atVersion(file, version + steps.length)
    return next && stepTo(steps.at(-1)?.to ?? active, next.config, next.text, destroyed)
  }
  for (const file of files) {
    let step = add(file)
    // Of two equivalent files, keep the later one, which has the comments to preserve.
    if (step?.change.differences.length === 0 && steps.pop() !== undefined) step = add(file)
    if (step === undefined) return undefined
    if (step.change.differences.length > 0) steps.push(step)
  }
  return steps
}

function isPossible({ from, to, change }: Step): boolean {
  return change.refusals.length === 0 && servicesOnOtherTerms(from, to).length === 0
}

/**
 * The active file without the parts that cannot change in one step: tickets whose sites change, with their
 * services (SPEC LC18), services whose terms change (SPEC LC8, LC16) or whose resources pass to another
 * (SPEC LC27), and a witness that is being replaced (SPEC LC14).
 */
function withoutReplaced(
  active: ClusterConfig,
  next: ClusterConfig,
  previous: string,
  { destroyed = [], areReplicasUp }: StepContext,
): string | undefined {
  const tickets = ticketsWithOtherSites(active, next, destroyed)
  const givers = unsafeTransfers(active, next, kinds).map(({ giver }) => giver.service)
  const services = [...new Set([...servicesOnOtherTerms(active, next), ...givers])].filter(
    (name) => !active.services.some((each) => each.name === name && tickets.includes(each.ticket)),
  )
  // Removing such a service would lose its in-sync set.
  const isReplicated = active.services.some(
    ({ name, ticket, replicas }) =>
      replicas === true &&
      (tickets.includes(ticket) || services.includes(name)) &&
      (!givers.includes(name) || next.services.some((each) => each.name === name)),
  )
  const isExchanged = exchangesWitness(active, next)
  if ((isReplicated && !areReplicasUp) || (tickets.length === 0 && services.length === 0 && !isExchanged))
    return undefined
  const others = services.reduce((text, name) => withoutService(text, name, next.version), previous)
  const rest = tickets.length === 0 ? others : withoutTickets(others, active, tickets)
  return isExchanged ? withoutWitness(rest, active) : rest
}

/** Alternative sequences of intermediate files for nodes that would lose all paths, in order of trial. */
function besideOldLinks(
  active: ClusterConfig,
  next: ClusterConfig,
  text: string,
  previous: string,
): readonly (readonly string[])[] {
  if (!next.sites.some(({ name }) => severedPairs(active, next, name).length > 0)) return []
  const inTwoSteps = [...(active.nodes[0]?.links.keys() ?? [])].map((link) => [
    withLinks(text, next, besideOld(active, next, link), next.version),
  ])
  return [...inTwoSteps, besideOneMoreLink(active, next, text, previous)]
}

function stepTo(from: ClusterConfig, to: ClusterConfig, text: string, destroyed: readonly SiteId[]): Step {
  return { text, from, to, change: configChange(from, to, kinds, destroyed) }
}

function read(text: string): { readonly text: string; readonly config: ClusterConfig } | undefined {
  const config = readConfigText(text, sha256Hex)
  return config.kind === "ok" ? { text, config: config.value } : undefined
}

/** Each node's new links, then its old link with this index. */
function besideOld(active: ClusterConfig, next: ClusterConfig, link: number): NodeLinks {
  return new Map(
    severedNodes(active, next, next).map((node) => {
      const kept = active.nodes.find(({ id }) => id === node.id)?.links[link]
      return [node.id, [...linksOf(node), ...(kept === undefined ? [] : [kept])]]
    }),
  )
}

/**
 * A node that keeps its address cannot use it on both the new and the old link. So the nodes first get an
 * extra link, with their old addresses and a different port, and keep it while the other links change.
 */
function besideOneMoreLink(
  active: ClusterConfig,
  next: ClusterConfig,
  text: string,
  previous: string,
): readonly string[] {
  const port = freePort([active, next])
  const withOneMore = (config: ClusterConfig): NodeLinks =>
    new Map(
      severedNodes(active, next, config).map((node) => {
        const [first] = (active.nodes.find(({ id }) => id === node.id) ?? node).links
        return [node.id, [...linksOf(node), ...(first === undefined ? [] : [{ ...first, port }])]]
      }),
    )
  return [
    withLinks(previous, active, withOneMore(active), next.version),
    withLinks(text, next, withOneMore(next), next.version),
  ]
}

type NodeLinks = Parameters<typeof withLinks>[2]

/** The nodes in `config` of sites whose nodes would lose all paths. */
function severedNodes(
  active: ClusterConfig,
  next: ClusterConfig,
  { nodes }: ClusterConfig,
): ClusterConfig["nodes"] {
  return nodes.filter(({ site }) => severedPairs(active, next, site).length > 0)
}

/** The default port of the next link, or one after it that no node uses. */
function freePort(configs: readonly ClusterConfig[]): number {
  const nodes = configs.flatMap((config) => config.nodes)
  const used = nodes.flatMap(({ links, wan, wanBind }) => [...links, wan, wanBind].map((each) => each?.port))
  let port = defaults.firstLinkPort + Math.max(...nodes.map(({ links }) => links.length))
  while (used.includes(port)) port += 1
  return port
}
