/**
 * A random cluster: one to three sites of one to seven nodes, with and without witness, both policies,
 * tie-breakers, tickets, links, services and profiles. An invalid configuration is drawn again.
 */

import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { ClusterConfig, ProfileName } from "../../../protocol/configuration/cluster.ts"
import { readTables, type Tables } from "./documents.ts"

const attemptsMax = 100

/**
 * Three services beside the usual ones, so that a memo takes several messages. `in-order`: they start one after the other,
 * and one of them only goes where a clone runs.
 */
type Further = "none" | "independent" | "in-order"

/** The kind of the first service. */
export type Ledger = "plain" | "replicas"

export function drawTopology(
  random: Random,
  further: Further = "none",
  ledger: Ledger = "plain",
  isFast = false,
): { readonly config: ClusterConfig; readonly tables: Tables } {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const tables = { ...drawTables(random, further, ledger), ...(isFast && { profile: "fast" }) }
    const config = readTables(tables)
    if (config !== undefined) return { config, tables }
  }
  throw new Error("no valid configuration drawn")
}

/** The same cluster with the metro timings, if it has several sites and its ring is fast enough for them. */
export function withMetro(drawn: ReturnType<typeof drawTopology>): ReturnType<typeof drawTopology> {
  const tables = {
    ...drawn.tables,
    wan_profile: "metro",
    timings: { voice_ttl_ms: drawn.config.timings.voiceTtl },
  }
  const config = drawn.config.sites.length > 1 ? readTables(tables) : undefined
  return config === undefined ? drawn : { config, tables }
}

/** A short human-readable description. */
export function describeTopology(config: ClusterConfig): string {
  const sites = config.sites.map(({ name, policy, tieBreaker }) => {
    const count = config.nodes.filter((node) => node.site === name).length
    const more = [
      policy === "split" ? "" : " last-man-standing",
      tieBreaker === undefined ? "" : " tie-breaker",
    ]
    return `${count}${more.join("")}`
  })
  const links = config.nodes[0]?.links.length ?? 1
  const services = config.services.map(({ proof, ticket, replicas, otherSites, synchronous, alone }) => {
    const keys = Object.entries({ replicas, other_sites: otherSites, synchronous, alone })
    const given = keys.flatMap(([key, value]) => (value === undefined ? [] : [` ${key}=${value}`]))
    return `${proof.kind}@${ticket}${given.join("")}`
  })
  const witness = config.witness === undefined ? "no witness" : "witness"
  return `${sites.join(" + ")} nodes, ${witness}, ${config.profile}${config.wanProfile === undefined ? "" : ", metro"}, ${links} links, ${services.join(", ")}`
}

/** Runs on all nodes, and another service only beside it. */
const proxy = "proxy"
const furtherNames = ["orders", "reports", "metering"]
const serviceNames = ["ledger", "billing", ...furtherNames]
const siteNames = ["north", "south", "west"]

function drawTables(random: Random, further: Further, ledger: Ledger): Tables {
  const pick = <T>(from: readonly [T, ...T[]]): T => from[Math.floor(draw(random) * from.length)] ?? from[0]
  const hasReplicas = ledger === "replicas"
  const sites = siteNames.slice(0, pick(hasReplicas ? [1, 2, 2, 2, 3, 3] : [1, 1, 1, 2, 2, 2, 2, 3]))
  // A database most often has one node at each site.
  const isSingles = hasReplicas && sites.length > 1 && draw(random) < 0.45
  const witness = draw(random) < 0.75
  const links = pick([1, 1, 2])
  const node: Tables[] = []
  const site: Tables[] = []
  for (const name of sites) {
    // Small sites are where votes are tight; large ones are rare because they are slow.
    const count = isSingles
      ? 1
      : sites.length === 1
        ? pick([2, 2, 3, 3, 4, 5, 7])
        : pick([1, 1, 2, 2, 2, 3, 4])
    const first = node.length + 1
    for (let id = first; id < first + count; id++) node.push(nodeTable(id, name, links, sites.length > 1))
    const lastMan = witness && draw(random) < 0.2
    const tieBreaker = !witness && count % 2 === 0 && draw(random) < 0.7
    site.push({
      name,
      ...(lastMan ? { policy: "last-man-standing" } : {}),
      ...(tieBreaker ? { tie_breaker: `n${first}` } : {}),
    })
  }
  const two = sites.length > 1 && draw(random) < 0.3
  const tickets = two
    ? [
        { name: "a", sites },
        { name: "b", sites: sites.toReversed() },
      ]
    : []
  const proof = drawProof(random, pick)
  const drawn = draw(random)
  const profile = pick<ProfileName>(["industrial", "industrial", "energy", "relaxed"])
  const timings = { ...briefVotes(profile), ...(drawn < 0.3 ? { voice_ttl_ms: 40_000 } : {}) }
  return {
    cluster: "simulated",
    version: 1,
    profile,
    // Others keep their profile's defaults.
    ...(drawn < 0.7 ? { timings } : {}),
    site,
    node,
    ...(witness ? { witness: { ...witnessTable(), ...(drawn < 0.1 && { brief_votes: "always" }) } } : {}),
    ...(two ? { ticket: tickets } : {}),
    service: [
      serviceTable("ledger", {
        ...proof,
        ...(two ? { ticket: "a" } : {}),
        ...(hasReplicas && drawDatabase(pick, sites.length)),
      }),
      ...(two ? [serviceTable("billing", { ...proof, ticket: "b" })] : []),
      ...(further === "none" ? [] : furtherNames).map((name, index) => {
        // The last one starts after a service that another site may run.
        const after = [index === 2 && two ? "billing" : (furtherNames[index - 1] ?? "ledger")]
        const order = { after, ...(index === 1 ? { only_with: [proxy] } : {}) }
        const keys = { ...proof, ...(two ? { ticket: "a" } : {}) }
        return serviceTable(name, further === "in-order" ? { ...keys, ...order } : keys)
      }),
      ...(further === "in-order" ? [serviceTable(proxy, { clone: true })] : []),
    ],
  }
}

/** The timings that a new cluster has in its file, so that a lost site is replaced soon: votes of sites that last no longer than needed. */
export function briefVotes(profile: ProfileName) {
  // A new membership takes 4.3 s with `relaxed`, and must not cost the site its votes (SPEC T11).
  return { mandate_ttl_ms: profile === "relaxed" ? 6000 : 4000, wan_silent_ms: 3000 }
}

function drawProof(random: Random, pick: <T>(from: readonly [T, ...T[]]) => T): Tables {
  const drawn = draw(random)
  if (drawn < 0.1) return { proof: "operator" }
  const margin = pick([20, 20, 500])
  return drawn < 0.8 ? { proof: "self-lease", self_lease_margin_ms: margin } : { proof: "gate" }
}

function drawDatabase(pick: <T>(from: readonly [T, ...T[]]) => T, sites: number): Tables {
  return {
    replicas: true,
    resource: [{ kind: "postgresql", name: "data", data: "/srv/ledger" }],
    ...(sites > 1 && pick([true, true, false]) && { other_sites: "in-sync" }),
    ...pick<Tables>([{}, {}, {}, { synchronous: 1 }, { synchronous: 2 }]),
    ...pick<Tables>([{}, {}, {}, { alone: "wait" }]),
  }
}

export const witnessTable = (): Tables => ({ url: "https://witness.example.net", public_key: key(1000) })

export function nodeTable(id: number, site: string, links: number, wide: boolean) {
  return {
    id,
    name: `n${id}`,
    site,
    links: Array.from({ length: links }, (_, link) => `10.${link}.0.${id}`),
    public_key: key(id),
    ...(wide ? { wan: `198.51.100.${id}` } : {}),
  }
}

export function programTable(name: string): Tables {
  const command = (verb: string) => ["/usr/bin/ledgerctl", verb]
  return {
    kind: "command",
    name,
    start: command("start"),
    stop: command("stop"),
    monitor: command("monitor"),
  }
}

/** A service that is fenced by a gate has its own address. */
function serviceTable(name: string, more: Tables): Tables {
  const program = programTable(name)
  const host = 1 + serviceNames.indexOf(name)
  const address = { kind: "ip", name: "address", address: `203.0.113.${host}/24`, device: "eth0" }
  return { name, resource: more.proof === "gate" ? [program, address] : [program], ...more }
}

/** A valid public key, another one for each number. */
const key = (n: number): string => `${String(n).padStart(42, "k")}A`
