/** The nodes of a site tell each other their paths to the voters (SPEC W25). No right depends on them. */

import type { PathReport } from "../../../protocol/frames/paths.ts"
import { elapsed, millis, type NodeId } from "../../../protocol/units.ts"
import { reportsPaths } from "../../../protocol/version.ts"
import { peerIncarnation, versionWith } from "./session.ts"
import { fits, sendSiteMessage } from "./site-messages.ts"
import type { LinksState, LinksStep } from "./state.ts"

/** Reports are not acknowledged, so a lost one is made up for after this time. */
const repeatInterval = millis(20_000)

export function onPathsChecked(step: LinksStep, report: PathReport): void {
  step.node.ownPaths = { report }
  sendPaths(step)
}

/** Sends the report to all peers if it is new or due again, and otherwise to those that have started. */
export function sendPaths(step: LinksStep): void {
  const { node, now } = step
  if (node.ownPaths === undefined) return
  const { report, sent } = node.ownPaths
  const peers = [...node.peers].flatMap(([id, { sameSite }]) =>
    sameSite && (versionWith(node.sessions, id) ?? 0) >= reportsPaths ? [id] : [],
  )
  const runOf = (id: NodeId): string => `${id}.${peerIncarnation(node.sessions, id)}`
  const recent = sent !== undefined && elapsed(sent.at, now) < repeatInterval ? sent : undefined
  const to = peers.map(runOf).join()
  if (recent?.to === to) return
  const informed = recent?.to.split(",") ?? []
  node.ownPaths = { report, sent: { to, at: recent?.at ?? now } }
  const paths = report.paths.filter((path) => path.to !== "name-servers")
  const addresses = [...report.addresses]
  const message = { kind: "paths", paths, addresses } as const
  while (!fits(message)) (addresses.length > 0 ? addresses : paths).pop()
  for (const id of peers) if (!informed.includes(runOf(id))) sendSiteMessage(step, id, message)
}

export function onPathsReported(node: LinksState, from: NodeId, { paths, addresses }: PathReport): void {
  if (!Array.isArray(paths) || !Array.isArray(addresses)) return
  const report = { paths: paths.filter((path) => typeof path?.to === "string"), addresses }
  const incarnation = peerIncarnation(node.sessions, from)
  node.peerPaths = new Map(node.peerPaths).set(from, { report, incarnation })
}

/** Undefined if the node's current agent has sent none. */
export function pathReportOf(node: Readonly<LinksState>, id: NodeId): PathReport | undefined {
  if (id === node.self.id) return node.ownPaths?.report
  const known = node.peerPaths?.get(id)
  return known?.incarnation === peerIncarnation(node.sessions, id) ? known?.report : undefined
}
