/** Takes the cluster's name, its nodes and their links from the corosync.conf of Corosync 2 or 3. */
import { parseAddress } from "../../../../protocol/configuration/address.ts"
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { nameShape } from "../../../../protocol/configuration/values.ts"
import { bracketed } from "../../../host/joining/new-node.ts"
import { usageFailure } from "../../../host/output.ts"
import { corosyncLines } from "../../../qnetd/host/corosync-conf.ts"
import {
  type DraftNode,
  type Explanation,
  type GivenLinks,
  inputFailure,
  type LedgerEntry,
  Names,
  notNeeded,
  remarkOf,
  withoutReview,
} from "../draft.ts"
import { type Tolerance, toleranceFor } from "../profile.ts"
import type { Cib } from "./cib.ts"
import { type Judgement, statusOf } from "./kept.ts"
import type { Element } from "./xml.ts"

export interface Node extends DraftNode {
  /** Pacemaker's name for the node, which may be too long for the draft. */
  readonly uname: string
  readonly element: Element | undefined
}

export interface Membership {
  readonly cluster: string | undefined
  readonly profile: Tolerance["profile"]
  readonly timings: Tolerance["timings"]
  readonly nodes: readonly Node[]
  readonly tieBreaker: string | undefined
  readonly ledger: readonly LedgerEntry[]
}

interface Line {
  readonly line: number
  readonly path: string
  readonly key: string
  readonly value: string
  outcome?: readonly [Judgement, Explanation]
}

/** The settings of one `node` section. */
type Listed = ReadonlyMap<string, Line>

const pathMax = 100

export function readMembership(file: string, text: string, cib: Cib, given: GivenLinks): Membership {
  const { lines, listed } = readLines(file, text)
  const setting = (name: string) => lines.findLast(({ path, key }) => `${path}.${key}` === name)
  const nodes = nodesOf(listed, cib, given, firstFreePort(lines))
  const named = setting("totem.cluster_name")
  const lower = named?.value.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-")
  const cluster = lower?.replace(/^-/, "").slice(0, 63) || undefined
  decide(named, cluster === named?.value ? { kept: "name" } : "changed", `cluster = "${cluster ?? "main"}"`)
  const timers = ["token", "token_coefficient", "consensus"].map((key) => setting(`totem.${key}`))
  const { profile, timings, reason, questions } = toleranceFor(pauseOf(file, timers, listed.length))
  for (const timer of timers) decide(timer, "changed", withoutReview(reason))
  for (const question of questions) cib.ledger.questions.add(question)
  const chosen = setting("quorum.auto_tie_breaker_node")
  const id = chosen?.value.split(/\s+/)[0]
  const index = id === "highest" ? -1 : listed.findIndex((node) => node.get("nodeid")?.value === id)
  const breaksTies = setting("quorum.auto_tie_breaker")
  const tieBreaker = nodes.at(id === "highest" ? index : Math.max(index, 0))?.name
  const isOn = breaksTies?.value === "1"
  if (isOn)
    for (const line of [breaksTies, chosen])
      decide(line, "changed", `tie_breaker = "${tieBreaker}", if the votes are even and there is no witness`)
  if (setting("quorum.device.model") !== undefined)
    cib.ledger.questions.add("the quorum device is not used any more; give `init` a witness in its place.")
  const ledger = lines.map((each) => {
    const [verdict, reason] = each.outcome ?? generalOutcome(each)
    return {
      file,
      line: each.line,
      setting: `${each.path}.${each.key}`,
      ...remarkOf(statusOf(verdict), reason),
    }
  })
  return { cluster, profile, timings, nodes, tieBreaker: isOn ? tieBreaker : undefined, ledger }
}

/** In ms, from corosync.conf(5) of Corosync 3.1. Earlier versions had a shorter token timeout. */
const defaultToken = 3_000
const defaultCoefficient = 650

/**
 * The silence in ms after which Corosync drops a node. It waits for the token and then for consensus, and
 * a node that answers before both have timed out stays a member.
 */
function pauseOf(file: string, timers: readonly (Line | undefined)[], nodeCount: number): number {
  const [base, coefficient = defaultCoefficient, consensus] = timers.map((timer) => {
    if (timer !== undefined && !/^\d{1,10}$/.test(timer.value))
      throw inputFailure({ file, line: timer.line }, `${timer.key}: expected a number of milliseconds`)
    return timer && Number(timer.value)
  })
  const token = (base || defaultToken) + Math.max(nodeCount - 2, 0) * coefficient
  return token + (consensus || Math.round(1.2 * token))
}

function decide(line: Line | undefined, verdict: Judgement, reason: Explanation): void {
  if (line !== undefined) line.outcome = [verdict, reason]
}

/** The nodes are in the order of their ids. */
function readLines(file: string, text: string): { lines: readonly Line[]; listed: readonly Listed[] } {
  if (text.trimStart().startsWith("<"))
    throw inputFailure({ file, line: 1 }, "expected corosync.conf, found XML; the CIB is the second argument")
  const lines: Line[] = []
  const listed: Map<string, Line>[] = []
  const open: number[] = []
  for (const each of corosyncLines(text)) {
    const place = { file, line: each.line }
    if (each.kind === "unreadable")
      throw inputFailure(place, "expected `key: value`, `section {` or the `}` of an open section")
    if (each.path.length > pathMax) throw inputFailure(place, "the sections are nested too deeply")
    if (each.kind === "close") open.pop()
    if (each.kind === "open") open.push(each.line)
    if (each.kind === "open" && each.path === "nodelist.node" && listed.push(new Map()) > bounds.nodesPerSite)
      throw inputFailure(place, `a site has at most ${bounds.nodesPerSite} nodes`)
    if (each.kind !== "setting") continue
    lines.push(each)
    if (each.path === "nodelist.node") listed.at(-1)?.set(each.key, each)
  }
  if (open[0] !== undefined) throw inputFailure({ file, line: open[0] }, "this section is not closed")
  if (!lines.some(({ path }) => path === "totem"))
    throw inputFailure({ file, line: 1 }, "expected corosync.conf, found no totem section")
  for (const node of listed) {
    const votes = node.get("quorum_votes")
    if (votes !== undefined && !(/^[1-9]\d*$/.test(votes.value) && Number(votes.value) <= bounds.votes))
      throw inputFailure({ file, line: votes.line }, `quorum_votes: expected 1 to ${bounds.votes}`)
  }
  const idOf = (node: Listed): number => Number(node.get("nodeid")?.value) || 0
  return { lines, listed: listed.sort((a, b) => idOf(a) - idOf(b)) }
}

/** Both clusters run side by side until the cut-over, and Corosync has 5405 and up, or `mcastport`. */
function firstFreePort(lines: readonly Line[]): number {
  const used = new Set(lines.flatMap(({ key, value }) => (key === "mcastport" ? Number(value) : [])))
  let port = 5415
  const isNear = (other: number): boolean => other > port - bounds.links && other <= port + bounds.links
  while (port < 6000 && [...used].some(isNear)) port += 10
  return port
}

function nodesOf(listed: readonly Listed[], cib: Cib, given: GivenLinks, port: number): readonly Node[] {
  const members = cib
    .section("nodes")
    .filter(({ tag, attributes }) => tag === "node" && attributes.type !== "remote")
  // Corosync 2 with multicast needs no nodelist.
  const sources = listed.length > 0 ? listed.map((node) => matched(node, members)) : members.map(unlisted)
  if (sources.length === 0 || sources.length > bounds.nodesPerSite)
    cib.fail(cib.configuration, `found ${sources.length} nodes, expected 1 to ${bounds.nodesPerSite}`)
  if (members[0] !== undefined && sources.every(({ element }) => element === undefined))
    cib.fail(members[0], "corosync.conf has none of these nodes; are both files from the same cluster?")
  const names = new Names()
  const unresolved: string[] = []
  const nodes = sources.map(({ keys, uname, element }, index) => {
    const name = names.take(nameShape.test(uname) ? uname : (uname.split(".")[0] ?? ""))
    decide(keys.get("name"), name === uname ? { kept: "name" } : "changed", `node ${name}`)
    const id = keys.get("nodeid")
    decide(
      id,
      Number(id?.value) === index + 1 ? { kept: "name" } : "changed",
      `id = ${index + 1}, if they join in order`,
    )
    const votes = Number(keys.get("quorum_votes")?.value ?? 1)
    decide(
      keys.get("quorum_votes"),
      "changed",
      withoutReview(`votes = ${votes}, beside the vote of a witness`),
    )
    const rings = [...keys.values()]
      .filter(({ key }) => /^ring[0-7]_addr$/.test(key))
      .sort((a, b) => a.key.localeCompare(b.key))
    const hosts = hostsOf(rings, given.get(name) ?? [])
    if (hosts === undefined)
      unresolved.push(
        ...rings.filter(isName).map(({ value }) => `--link ${name}=ADDRESS for ${value.slice(0, 255)}`),
      )
    const links = (hosts ?? []).map((host, link) =>
      /(\.\d+|\]):\d+$/.test(host) ? host : `${host}:${port + link}`,
    )
    for (const [link, ring] of rings.entries()) {
      if (link >= links.length) decide(ring, "lost", "replaced by --link")
      else
        decide(
          ring,
          "changed",
          withoutReview(`link ${links[link]} of ${name}, on a port that Corosync does not use`),
        )
    }
    return { name, uname, element, links, keys: votes === 1 ? {} : { votes } }
  })
  if (unresolved.length > 0)
    throw usageFailure(
      `corosync.conf has host names, but links are addresses; look them up on a node with \`getent hosts NAME\`, and add ${unresolved.join(", ")}`,
    )
  return nodes
}

function matched(keys: Listed, members: readonly Element[]) {
  const [name, address, id] = ["name", "ring0_addr", "nodeid"].map((key) => keys.get(key)?.value)
  const ids = id === undefined ? derivedIds(address ?? "") : [id]
  const element =
    members.find(({ attributes }) => attributes.uname === (name ?? address)) ??
    members.find(({ attributes }) => name === undefined && ids.includes(attributes.id ?? ""))
  return { keys, element, uname: name ?? element?.attributes.uname ?? address ?? `node${id ?? ""}` }
}

/** Without `nodeid`, Corosync 2 uses the IPv4 address as the id, and may clear its highest bit. */
function derivedIds(address: string): readonly string[] {
  const id = address.split(".").reduce((sum, byte) => 256 * sum + Number(byte), 0)
  return [id, id % 2 ** 31].map(String)
}

function unlisted(element: Element) {
  return { keys: new Map<string, Line>(), element, uname: element.attributes.uname ?? "" }
}

function isName({ value }: Line): boolean {
  return parseAddress(value) === undefined
}

/**
 * `--link` gives either the address for each host name, or all links. Names are not resolved here, because
 * this machine may resolve them differently from the nodes. Undefined if addresses are missing.
 */
function hostsOf(rings: readonly Line[], given: readonly string[]): readonly string[] | undefined {
  const names = rings.filter(isName)
  if (given.length !== names.length) return given.length > 0 ? given : undefined
  return rings.map((ring) => given[names.indexOf(ring)] ?? bracketed(ring.value))
}

const generalOutcomes: readonly (readonly [RegExp, Judgement, Explanation])[] = [
  [/^quorum\.(two_node|device\.(?!heuristics))/, "changed", "a witness decides between two halves"],
  [/^quorum\.device\.heuristics\./, "lost", "quorum does not depend on programs; use a [[check]]"],
  [/^quorum\.(provider|expected_votes)$/, "lost", notNeeded("quorum follows from the nodes' votes")],
  [/^quorum\.wait_for_all$/, "lost", "the services start as soon as there is quorum"],
  [/^quorum\.(last_man|allow_down)/, "lost", 'see policy = "last-man-standing", which needs a witness'],
  [/^logging\./, "lost", notNeeded("the agent logs to the journal")],
  [/^totem\.(crypto_|secauth|key)/, "lost", notNeeded("links are always encrypted, with new keys")],
  [/^totem\./, "lost", notNeeded("tunes Corosync's own protocol")],
  [/^(system|qb|uidgid|service|amf|aisexec|resources)?\./, "lost", notNeeded("concerns only Corosync")],
]

function generalOutcome({ path, key, value }: Line): readonly [Judgement, Explanation] {
  if (path === "quorum" && value === "0") return ["lost", notNeeded("it is off")]
  if (path === "nozzle") return ["lost", "there is no network interface over the cluster's links"]
  const [, verdict = "lost", reason = "has no counterpart"] =
    generalOutcomes.find(([pattern]) => pattern.test(`${path}.${key}`)) ?? []
  return [verdict, reason]
}
