/** The witness's own part of the diagram: who has its vote, and whom it hears. Pure. */
import { restTtl } from "../../../protocol/witness/lease.ts"
import type { Ballot, Line, Vote, WitnessRow } from "../../portable/dashboard/overview.ts"
import { agoText, sinceText } from "../../portable/dashboard/words.ts"
import type { Described } from "./described.ts"
import { enumerated, isReporting, type Source, type Sources } from "./sources.ts"

/** The vote for a ticket, or for the quorum of some nodes of a site. */
interface GivenVote {
  readonly site: string
  readonly ticket?: string
  readonly nodes?: readonly number[]
}

/** A lease never expires at the witness (SPEC W3), so it counts only while its holder reports. */
function givenVotes(sources: Sources): readonly GivenVote[] {
  const { described, sites } = sources
  const isUp = (id: number): boolean =>
    described.nodes.some(({ node, state }) => node === id && state !== "down")
  const given = described.leases.flatMap(({ name, holder, ttl_ms }): readonly GivenVote[] => {
    const subject = name.slice(name.indexOf(":") + 1)
    if (holder === undefined || ttl_ms <= restTtl) return []
    if (holder.members !== undefined)
      return holder.members.some(isUp) ? [{ site: subject, nodes: holder.members }] : []
    return sites.length > 1 && holder.site !== undefined ? [{ site: holder.site, ticket: subject }] : []
  })
  return given.filter(({ site }) => isReporting(sources, site))
}

/** `n1`, or `north and s2`. Empty while the vote rests. */
export function holdersText(sources: Sources): string {
  const names = givenVotes(sources).flatMap(({ site, nodes }) => nodes?.map(sources.nameOf) ?? [site])
  return enumerated([...new Set(names)])
}

export function witnessRow(sources: Sources): WitnessRow {
  const { sites, leading } = sources
  if (sites.every(({ contact }) => contact === "never-heard"))
    return { state: "unknown", title: "waits for the nodes", detail: "No node has reported yet." }
  if (!sites.some(({ contact }) => contact === "reporting"))
    return { state: "unknown", title: "hears nobody", detail: "No site asks for its vote." }
  const losses = leading.flatMap(({ overview }) => overview.ifWitnessLost ?? [])
  const ifLost = losses.find(({ answer }) => answer !== "yes") ?? losses[0]
  const subjects = givenVotes(sources).map(({ site, ticket }) =>
    ticket === undefined ? `the quorum of ${site}` : `ticket ${ticket}`,
  )
  return subjects.length === 0
    ? { state: "rests", title: "ready to decide", detail: "Its vote is not in use.", ifLost }
    : {
        state: "votes",
        title: `votes for ${holdersText(sources)}`,
        ifLost,
        detail: `Its vote counts for ${enumerated(subjects)}.`,
      }
}

export function siteLine(sources: Sources, { name, contact, heardAt, report }: Source): Line {
  const { now } = sources
  if (contact === "never-heard") return { state: "unknown", label: "Never heard" }
  if (contact === "silent")
    return { state: "cut", label: heardAt === undefined ? "Silent" : `Silent ${sinceText(heardAt, now)}` }
  if (contact === "doubtful") return { state: "unknown", label: "No recent report" }
  if (givenVotes(sources).some(({ site }) => site === name))
    return { state: "deciding", label: "Deciding vote" }
  // Another site may vouch for one that does not reach the witness itself.
  const own = sources.described.sites.find(({ site }) => site === name)?.verdict
  if (report?.overview !== undefined && own?.age_ms === undefined)
    return { state: "unknown", label: "Heard through another site" }
  return { state: "up", label: heardAt === undefined ? "Heard" : `Heard ${agoText(heardAt, now)}` }
}

export function nodeLine(sources: Sources, site: Source, { node, state }: Described["nodes"][number]): Line {
  if (site.contact !== "reporting") return siteLine(sources, site)
  if (hasVote(sources, node)) return { state: "deciding", label: "Deciding vote" }
  const uplink = site.report?.node === node ? "ok" : site.report?.uplinks[node]
  const isFailing = sources.incidents.some(
    ({ kind, subject }) => kind === "witness-unreachable" && subject === `node ${sources.nameOf(node)}`,
  )
  if (state === "down") return { state: "unknown", label: "Not a member" }
  if (uplink === "failing" || isFailing) return { state: "cut", label: "Does not reach it" }
  // Each node of a Corosync cluster posts, and raises an incident otherwise.
  const isKnown = uplink === "ok" || (sources.isCorosync && state === "alive")
  return isKnown ? { state: "up", label: "Reaches it" } : { state: "unknown", label: "Not confirmed" }
}

export function hasVote(sources: Sources, node: number): boolean {
  return givenVotes(sources).some(({ nodes }) => nodes?.includes(node))
}

/** As a leading site counts the votes. Otherwise only what the witness knows itself. */
export function ballots(sources: Sources): readonly Ballot[] {
  const { described, sites, leading } = sources
  if (sources.isCorosync) return [corosyncBallot(sources)]
  const counted = leading[0]?.overview.ballots ?? []
  if (counted.length > 0)
    return counted.map(({ title, votes }) => ({
      title,
      votes: votes.map((vote) => ({ site: undefined, ...vote })),
    }))
  const tickets = described.leases.flatMap(({ name }) => /^mandate:(.*)/.exec(name)?.[1] ?? [])
  return (sites.length > 1 ? tickets : []).map((ticket) => {
    const holder = sites.find(
      ({ contact, report }) => contact === "reporting" && report?.tickets.includes(ticket),
    )
    const silent = sites.filter(({ contact }) => contact === "silent")
    return {
      title: `${holder === undefined ? "No site is known to hold" : `${holder.name} holds`} ticket ${ticket}`,
      votes: [
        ...silent.map(({ name }): Vote => ({ voter: name, site: name, state: "missing", word: "silent" })),
        ownVote(givenVotes(sources).some((vote) => vote.ticket === ticket)),
      ],
    }
  })
}

function ownVote(isGiven: boolean): Vote {
  const voter = { voter: "witness", site: undefined }
  return isGiven ? { ...voter, state: "deciding" } : { ...voter, state: "rests", word: "rests" }
}

function corosyncBallot(sources: Sources): Ballot {
  const { described, nameOf } = sources
  const holders = holdersText(sources)
  const votes = described.nodes.map(({ node, site, state }): Vote => {
    const voter = { voter: nameOf(node), site }
    if (!isReporting(sources, site) || (state !== "alive" && state !== "down"))
      return { ...voter, state: "unknown" }
    return state === "alive"
      ? { ...voter, state: "given" }
      : { ...voter, state: "missing", word: "not a member" }
  })
  const isHeard = votes.some(({ state }) => state !== "unknown")
  const idle = isHeard
    ? "No partition holds the witness's vote"
    : "No partition is known to hold the witness's vote"
  return {
    title: holders === "" ? idle : `The partition of ${holders} has the witness's vote`,
    votes: [...votes, ownVote(holders !== "")],
  }
}
