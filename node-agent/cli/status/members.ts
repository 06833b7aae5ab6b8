/** Nodes, links, tickets and the witness in the default status. Only what stands out is named in detail. */
import type { NodeHealth, NodeStatus } from "../../status/report/status.ts"
import type { ProblemLine } from "../../status/verdict/verdict.ts"
import { lostTickets } from "../../status/verdict/whereabouts.ts"
import { compareNames, listOf } from "../../status/verdict/words.ts"
import { paint } from "../colour.ts"
import { paintState } from "./tones.ts"

/** More healthy nodes than this are counted instead of named. */
const namesMax = 8

interface Member {
  readonly name: string
  readonly site: string
  readonly state: string
  readonly health: NodeHealth | undefined
  readonly marks: readonly string[]
}

function membersOf({ node, membership, peers }: NodeStatus): readonly Member[] {
  const marksOf = (standby: boolean, health: NodeHealth | undefined): readonly string[] => [
    ...(standby ? ["standby"] : []),
    ...(health?.clock_source === "unsynchronised" ? ["clock unsynchronised"] : []),
  ]
  const state = membership === "operational" ? "alive" : membership
  return [
    { ...node, state, health: node.health, marks: marksOf(node.standby, node.health) },
    ...peers.map((peer) => ({
      ...peer,
      health: peer,
      marks: [
        ...marksOf(peer.standby, peer.state === "alive" ? peer : undefined),
        ...(peer.configuration_agrees === false ? [`configuration ${paint("bad", "DIFFERS")}`] : []),
      ],
    })),
  ].toSorted((a, b) => compareNames(a.name, b.name))
}

/** One line for each site, this one first, with its nodes grouped by state. */
export function nodeLines(status: NodeStatus): readonly string[] {
  const bySite = Map.groupBy(membersOf(status), ({ site }) => site)
  return [...new Set([status.node.site, ...bySite.keys()])].map((site) => {
    const members = bySite.get(site) ?? []
    const namesOf = (some: readonly Member[]): readonly string[] => some.map(({ name }) => name)
    // The nodes of a silent site may well be running.
    const isSilent = status.sites.some(({ name, state }) => name === site && state === "silent")
    const states = Map.groupBy(members, ({ state }) => (isSilent ? "silent" : state))
    const marks = [...new Set(members.flatMap((each) => each.marks))]
    const parts = [
      ...[...states]
        .toSorted(([a], [b]) => Number(b === "alive") - Number(a === "alive"))
        .map(
          ([state, same]) =>
            `${paintState(state)}: ${listOf(namesOf(same), state === "alive" || isSilent ? namesMax : same.length)}`,
        ),
      ...marks.map(
        (mark) => `${mark}: ${namesOf(members.filter((each) => each.marks.includes(mark))).join(", ")}`,
      ),
    ]
    return `${bySite.size > 1 ? `site ${site}  ` : ""}${parts.join("; ")}`
  })
}

/** Suspect links, which are not faults, and the reasons of links that are down. */
export function linkDoubts({ peers }: NodeStatus): readonly ProblemLine[] {
  const doubts = peers
    .filter(({ state }) => state === "alive")
    .flatMap(({ name, links }) => links.map((link) => ({ name, ...link })))
    .filter(({ state, reason }) => state === "suspect" || reason !== undefined)
  const groups = Map.groupBy(doubts, ({ link, state, reason }) => `${link} ${state} ${reason}`)
  return [...groups.values()].flatMap((same) =>
    same.slice(0, 1).map(({ name, link, state, reason }) => ({
      text: `link ${link} to ${same.map((each) => each.name).join(", ")} is ${state}${reason === undefined ? "" : `: ${reason}`}`,
      fix: state === "down" ? undefined : `To measure it: quorumbeat ping ${name}`,
    })),
  )
}

/** Empty for one site, which needs no ticket. */
export function ticketLines(status: NodeStatus): readonly string[] {
  const lost = lostTickets(status)
  const byPlace = Map.groupBy(status.rights.mandates, (ticket) => {
    const { held, holder, holder_heard } = ticket
    if (held) return "held by this site"
    if (holder === undefined || holder === status.node.site || lost.includes(ticket)) return "holder unknown"
    return holder_heard === false ? `last known at site ${holder}` : `held by site ${holder}`
  })
  return [...byPlace].map(([place, same]) => `${same.map(({ ticket }) => ticket).join(", ")}: ${place}`)
}

export function witnessLines(status: NodeStatus): readonly string[] {
  const { witness, rights } = status
  if (witness.state === "none") return ["none"]
  const nodesWith = (uplink: string, words: string): readonly string[] => {
    const names = membersOf(status)
      .filter(({ state, health }) => state !== "down" && health?.uplink === uplink)
      .map(({ name }) => name)
    return names.length === 0 ? [] : [`${words} ${listOf(names, namesMax)}`]
  }
  const parts = [
    paintState(witness.state),
    ...(witness.reason === undefined || witness.reason === witness.state ? [] : [witness.reason]),
    ...(rights.voice.held && rights.voice.by === "witness" ? ["quorum depends on its vote"] : []),
    ...nodesWith("failing", "not reached by"),
    ...nodesWith("unknown", "not yet confirmed by"),
  ]
  return [parts.join(", ")]
}
