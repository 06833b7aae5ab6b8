/**
 * Which file wins if sites have different ones, in a cluster that has never had a live change (SPEC LC12):
 * the file of a site that holds a ticket, then the higher version, then the higher checksum. The winning site
 * sends its file to the others, which restart with it once they run no service.
 */
import { epoch, millis, type NodeId, type SiteId } from "../../../protocol/units.ts"
import { changesServices } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import type { SiteMessage } from "../link/site-messages.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { haveSameConfiguration, markOf } from "../ring/marks.ts"
import { isCoordinator } from "../ticket/reports/sites.ts"
import type { SiteFile } from "../ticket/state.ts"
import { holdsTicket, needsTicket } from "../ticket/votes.ts"
import { sendDocument } from "./sending.ts"
import { collectSent } from "./spread.ts"
import type { ChangeState, ChangeStep } from "./state.ts"

/** Time before a site gets the file again, because pieces may have been lost. */
const offerPause = millis(3000)

/** The coordinator sends the file of its site to the sites whose file loses. */
export function spreadToSites(step: ChangeStep): void {
  const { node, now } = step
  const { fileDocument, document } = node.configuration
  if (!haveOtherFiles(node) || !isCoordinator(node)) return
  if (fileDocument === undefined || document !== undefined) return
  const behind = [...node.sites.values()].filter(
    ({ file, silent }) => !silent && file !== undefined && counts(ownFile(step), file),
  )
  if (behind.length === 0 || !hasQuorum(node, now) || !haveSameConfiguration(node)) return
  for (const { site } of behind) offer(step, site, fileDocument)
}

function offer(step: ChangeStep, site: SiteId, document: string): void {
  const { node } = step
  const { checksum: of } = node.config
  for (const { node: to } of node.peers.values()) {
    if (to.site !== site || (versionWith(node.sessions, to.id) ?? 0) < changesServices) continue
    sendDocument(step, to.id, { document, pause: offerPause }, (piece) => {
      return { kind: "agreed-file", ...piece, of, voice: epoch(0), ring: 0 }
    })
  }
}

export function onSiteFileOffered(
  step: ChangeStep,
  from: NodeId,
  piece: SiteMessage & { readonly kind: "agreed-file" },
): void {
  const { node } = step
  const document = collectSent(step, from, piece)
  if (document === undefined || node.leaving !== "no" || !givesWay(step)) return
  takeLater(node, document)
}

/** The node adopts the file once it can stop, unless the file omits the node or is already in use. */
export function takeLater(node: ChangeState, document: string): void {
  const config = node.readConfiguration(document)
  const isHere = config?.nodes.some(({ id, site }) => id === node.self.id && site === node.self.site)
  if (config === undefined || isHere !== true || config.checksum === node.config.checksum) return
  node.configuration = { ...node.configuration, taking: { config, document } }
}

/**
 * Whether another site's file wins, and this site runs no service that would be interrupted. `checksum`
 * restricts the test to that file.
 */
export function givesWay(step: ChangeStep, checksum?: string): boolean {
  const { node } = step
  if (!haveOtherFiles(node) || node.configuration.document !== undefined) return false
  const isOutranked = [...node.sites.values()].some(({ file, silent }) => {
    if (silent || file === undefined || checksum?.startsWith(file.checksum) === false) return false
    return counts(file, ownFile(step))
  })
  return isOutranked && node.ordered.services.every(({ assignment }) => assignment === undefined)
}

/** Whether another reachable site has the same file as this node. */
export function isFileOfOtherSite({ sites, config }: ChangeState): boolean {
  return [...sites.values()].some(
    ({ file, silent }) => !silent && file !== undefined && config.checksum.startsWith(file.checksum),
  )
}

/** Called in each step, and rarely true. */
function haveOtherFiles({ sites, config }: ChangeState): boolean {
  for (const { file } of sites.values())
    if (file !== undefined && !config.checksum.startsWith(file.checksum)) return true
  return false
}

function ownFile({ node, now }: ChangeStep): SiteFile {
  const { version, checksum } = markOf(node)
  const holds = [...node.tickets.values()].some(
    (state) => needsTicket(node, state.ticket) && hasQuorum(node, now) && holdsTicket(node, state, now),
  )
  return { version, checksum, holds }
}

function counts(a: SiteFile, b: SiteFile): boolean {
  if (a.checksum === b.checksum) return false
  if (a.holds !== b.holds) return a.holds
  return a.version === b.version ? a.checksum > b.checksum : a.version > b.version
}
