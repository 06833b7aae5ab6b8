/** Who votes for whom, and the lines over which the votes travel, as one node knows them. */
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { expectedVotes, siteLayout, ticketVoters } from "../../../../protocol/configuration/votes.ts"
import type {
  Ballot,
  Line,
  Topology,
  Vote,
  WitnessRow,
} from "../../../../worker/portable/dashboard/overview.ts"
import { agoText, milliseconds } from "../../../../worker/portable/dashboard/words.ts"
import type { NodeStatus } from "../../report/status.ts"
import { lostTickets } from "../whereabouts.ts"

type Ticket = NodeStatus["rights"]["mandates"][number]

const ago = (time: number): string => agoText(0, time)

const hasQuorumByWitness = ({ rights: { voice } }: NodeStatus): boolean =>
  voice.held && voice.by === "witness"

const livesOnWitness = (status: NodeStatus): boolean =>
  hasQuorumByWitness(status) || status.rights.mandates.some((each) => each.needs_witness === true)

/** The quorum of a site is shown beside the tickets only while the site's own nodes are no majority. */
export function ballotsOf(status: NodeStatus, config: ClusterConfig): readonly Ballot[] {
  const { mandates, voice } = status.rights
  const tickets = mandates.map((ticket) => ticketBallot(ticket, status, config))
  return tickets.length > 0 && voice.held && voice.by === "majority"
    ? tickets
    : [...tickets, quorumBallot(status, config)]
}

function witnessVote({ witness }: NodeStatus, isDeciding: boolean | undefined): Vote {
  const vote = { voter: "witness", site: undefined }
  if (witness.state === "unreachable" || witness.state === "quarantined")
    return { ...vote, state: "missing", word: witness.state }
  if (isDeciding === true) return { ...vote, state: "deciding", word: "decides" }
  return isDeciding === false && witness.state === "ok"
    ? { ...vote, state: "rests", word: "rests" }
    : { ...vote, state: "unknown" }
}

function ticketBallot(mandate: Ticket, status: NodeStatus, config: ClusterConfig): Ballot {
  const { ticket, held, holder_heard, pledged_to, voters: counted, needs_witness } = mandate
  const holder = lostTickets(status).includes(mandate) ? undefined : mandate.holder
  const found = config.tickets.find(({ name }) => name === ticket)
  const voters = found === undefined ? [] : ticketVoters(config, found.name)
  // Of another site's votes, this node knows only that site's own and ours.
  const given = held
    ? (counted ?? [holder])
    : holder_heard
      ? [holder, pledged_to === holder && status.node.site]
      : []
  const stateOf = (site: string) => status.sites.find(({ name }) => name === site)?.state
  const isSiteMajority = 2 * given.filter(Boolean).length > voters.length
  const votes = voters.map((voter): Vote => {
    if (voter.kind === "witness")
      return witnessVote(status, held ? needs_witness : isSiteMajority ? false : undefined)
    const vote = { voter: voter.site, site: voter.site }
    const isSilent = stateOf(voter.site) === "silent"
    // The last vote of a silent site counts until its TTL has passed.
    if (given.includes(voter.site))
      return { ...vote, state: "given", ...(isSilent ? { word: "expiring" } : {}) }
    if (isSilent) return { ...vote, state: "missing", word: "silent" }
    return held && counted !== undefined
      ? { ...vote, state: "missing", word: "not voting" }
      : { ...vote, state: "unknown" }
  })
  const count = (counted?.length ?? 0) + Number(needs_witness === true)
  const sum = held && counted !== undefined ? ` with ${count} of ${votes.length} votes` : ""
  const verb = held || holder_heard === true ? "holds" : "was last given"
  const targets = held ? (found?.sites ?? []).filter((site) => stateOf(site) === "alive") : []
  return {
    title:
      holder === undefined
        ? `No site is known to hold ticket ${ticket}`
        : `${holder} ${verb} ticket ${ticket}${sum}`,
    votes,
    move: { ticket, targets },
  }
}

/** The votes of more nodes are only counted. */
const votersMax = 7

function quorumBallot(status: NodeStatus, config: ClusterConfig): Ballot {
  const { node, ring, rights } = status
  const site = config.sites.find(({ name }) => name === node.site)?.name
  if (site === undefined) return { title: node.site, votes: [] }
  const { voters, weight, majority } = siteLayout(config, site)
  const members = voters.map(({ node: id, votes }) => {
    const name = config.nodes.find((each) => each.id === id)?.name ?? String(id)
    return { name, votes, isIn: name === node.name || ring?.members.includes(name) === true }
  })
  const present = members.filter(({ isIn }) => isIn)
  const absent = members.filter(({ isIn }) => !isIn)
  const count = present.reduce((sum, { votes }) => sum + votes, hasQuorumByWitness(status) ? weight : 0)
  const vote = (voter: string, isIn: boolean): Vote =>
    isIn ? { voter, site, state: "given" } : { voter, site, state: "missing", word: "away" }
  const counted = (some: typeof members, isIn: boolean) =>
    some.length === 0 ? [] : [vote(some.length === 1 ? `${some[0]?.name}` : `${some.length} nodes`, isIn)]
  const expected = expectedVotes(config, site)
  const share = `${count} of ${expected} ${expected === 1 ? "vote" : "votes"}`
  return {
    title: rights.voice.held
      ? `${site} has ${rights.voice.by === "force" ? "a forced " : ""}quorum with ${share}`
      : `No quorum at ${node.name}${count < majority ? `: ${share}, and ${majority} are needed` : ""}`,
    votes: [
      ...(members.length > votersMax
        ? [...counted(present, true), ...counted(absent, false)]
        : members.map(({ name, isIn }) => vote(name, isIn))),
      ...(weight === 0
        ? []
        : [witnessVote(status, hasQuorumByWitness(status) || (rights.voice.held ? false : undefined))]),
    ],
  }
}

export function witnessOf(status: NodeStatus, location: string | undefined): WitnessRow | undefined {
  const { witness, node, ring, sites, rights } = status
  const { state, reason, last_reply_ms: reply } = witness
  const replied = reply === undefined ? undefined : `Last reply ${ago(reply)}.`
  const detail = (...parts: readonly (string | undefined)[]) => parts.filter(Boolean).join(" ")
  if (state === "none") return undefined
  if (state === "unknown")
    return { state, title: "not confirmed", detail: replied ?? "It has not replied yet." }
  if (state !== "ok")
    return { state: "unreachable", title: state, detail: detail(reason && `Cause: ${reason}.`, replied) }
  const where = location && `Runs in ${location}.`
  if (livesOnWitness(status)) {
    const [only, second] = ring?.members ?? []
    const side = sites.length === 1 && second === undefined ? only : node.site
    return {
      state: "votes",
      title: `votes for ${side}`,
      detail: detail("Its vote is the deciding one.", where),
    }
  }
  if (rights.mandates.some(({ held, needs_witness }) => held && needs_witness === undefined))
    return { state: "unknown", title: "reachable", detail: "This agent is too old to tell whether it votes." }
  // It may be voting for nodes that this one does not hear.
  const isSilent = (site: string | undefined) =>
    sites.some((each) => each.name === site && each.state === "silent")
  const isCutOff = rights.mandates.some(
    ({ held, holder }) => !held && (holder === undefined || isSilent(holder)),
  )
  if (isCutOff || !rights.voice.held)
    return { state: "unknown", title: "reachable", detail: detail("It does not vote for this side.", where) }
  return {
    state: "rests",
    title: "ready to decide",
    detail: detail("Its vote is idle until it is needed.", where),
  }
}

const unmeasured: Line = { state: "unknown", label: "Not measured" }
const unreachable: Line = { state: "cut", label: "Unreachable" }
const reachable: Line = { state: "up", label: "Reachable" }
const deciding: Line = { state: "deciding", label: "Deciding vote" }

export function siteLeg(status: NodeStatus, { state, witness }: NodeStatus["sites"][number]): Line {
  if (state === "own") return ownLeg(status, status.witness.state)
  if (state === "silent" || witness === undefined || witness.state === "unknown") return unmeasured
  return witness.state === "ok" ? reachable : unreachable
}

export function nodeLeg(status: NodeStatus, peer: NodeStatus["peers"][number] | undefined): Line {
  if (peer === undefined) return ownLeg(status, status.witness.uplink ?? status.witness.state)
  if (peer.state !== "alive") return unmeasured
  return peer.uplink === "ok" ? reachable : peer.uplink === "failing" ? unreachable : unmeasured
}

function ownLeg(status: NodeStatus, state: NodeStatus["witness"]["state"]): Line {
  if (state === "unreachable") return unreachable
  if (state === "quarantined") return { state: "impaired", label: "Not trusted" }
  if (state !== "ok") return { state: "unknown", label: "Not confirmed" }
  return livesOnWitness(status) ? deciding : reachable
}

/** A node measures only the paths that end at its own site. */
export function pathsOf({ node, sites, peers }: NodeStatus): Topology["paths"] {
  const [peer, third] = peers
  if (sites.length === 1)
    return peer === undefined || third !== undefined
      ? []
      : [{ between: [node.name, peer.name], ...pairLine(peer) }]
  return sites
    .filter(({ state }) => state !== "own")
    .map((site) => ({ between: [node.site, site.name], above: "between sites", ...siteLine(site, peers) }))
}

function silence(heard: number | undefined): Line {
  return { state: "cut", label: "Silent", below: heard === undefined ? "never heard" : `heard ${ago(heard)}` }
}

function siteLine(site: NodeStatus["sites"][number], peers: NodeStatus["peers"]): Line {
  if (site.state === "silent") return silence(site.heard_ms)
  if (site.hears_this_site === false) return { state: "impaired", label: "One way" }
  if (peers.some((each) => each.site === site.name && (each.drops_large_frames ?? []).length > 0))
    return { state: "impaired", label: "Low MTU" }
  return {
    state: "up",
    label: "Link up",
    below: site.heard_ms === undefined ? undefined : `heard ${ago(site.heard_ms)}`,
  }
}

function pairLine({ state, links, heard_ms, drops_large_frames = [] }: NodeStatus["peers"][number]): Line {
  if (state === "down") return silence(heard_ms)
  if (state === "init") return { state: "impaired", label: "Not joined" }
  const up = links.filter((link) => link.state === "up")
  const rtt = up[0]?.rtt_ms
  const above = rtt === undefined ? undefined : `round trip ${milliseconds(rtt)}`
  if (up.length < links.length)
    return { state: "impaired", label: `${up.length} of ${links.length} up`, above }
  if (drops_large_frames.length > 0) return { state: "impaired", label: "Low MTU", above }
  const losses = up.flatMap((link) => link.in.loss_percent ?? [])
  const loss = Math.max(...losses)
  const below = losses.length === 0 ? undefined : loss === 0 ? "no loss" : `${loss} % loss`
  return { state: "up", label: links.length === 1 ? "Link up" : `${links.length} links up`, above, below }
}
