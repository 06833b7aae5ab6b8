/**
 * Which file wins at a site that has never had a live change (SPEC LC12): the one that the site agreed on
 * last. Members that have it send it to the others, which leave the ring and restart with it. For all other
 * rules, this is the same as an operator copying the file and restarting the agent. Between sites,
 * `site-files.ts` decides.
 */
import { epoch, millis, type NodeId } from "../../../protocol/units.ts"
import { changesServices } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import type { SiteMessage } from "../link/site-messages.ts"
import { hasVotedQuorum } from "../quorum/rights.ts"
import { haveSameConfiguration } from "../ring/marks.ts"
import type { Agreement } from "../step/durable.ts"
import { sendDocument } from "./sending.ts"
import { givesWay, isFileOfOtherSite, takeLater } from "./site-files.ts"
import { collectSent, storeConfiguration } from "./spread.ts"
import type { ChangeState, ChangeStep } from "./state.ts"

/** Time before a member with another file gets the agreed one again, because pieces may have been lost. */
const offerPause = millis(500)

/** Notes in each step that the site agreed on the file of this node, and sends it to members with another. */
export function spreadFile(step: ChangeStep): void {
  const { node, now } = step
  const { view, ring, membership, configuration } = node
  if (configuration.document !== undefined || configuration.fileDocument === undefined) return
  if (view === undefined || ring === undefined || membership.kind !== "operational") return
  const isGivingWay = givesWay(step)
  const isAgreed = haveSameConfiguration(node) && !isGivingWay
  if (configuration.taking !== undefined && node.leaving === "no" && isAgreed) takeNothing(node)
  const latest = { voice: node.ordered.voiceEpoch, ring: ring.id.sequence }
  if (isLater(latest, agreementOf(node)) && hasVotedQuorum(node, now) && haveSameConfiguration(node)) {
    const agreed = { checksum: node.config.checksum, ...latest }
    node.configuration = { ...node.configuration, agreed }
    storeConfiguration(step)
  }
  if (isGivingWay) return
  const agreement = agreementOf(node) ?? (isFileOfOtherSite(node) ? never : undefined)
  if (agreement === undefined) return
  for (const member of view.members)
    offer(step, member, { ...agreement, document: configuration.fileDocument })
}

/** Earlier than any agreement. */
const never: Omit<Agreement, "checksum"> = { voice: epoch(0), ring: 0 }

/** When the site agreed on the file of this node. Undefined if this node knows of no such agreement. */
function agreementOf({ config, configuration: { agreed } }: ChangeState): Agreement | undefined {
  return agreed?.checksum === config.checksum ? agreed : undefined
}

function isLater(a: Agreement, b: Agreement | undefined): boolean {
  return b === undefined || a.voice > b.voice || (a.voice === b.voice && a.ring > b.ring)
}

function offer(
  step: ChangeStep,
  to: NodeId,
  { document, voice, ring }: Agreement & { readonly document: string },
): void {
  const { node } = step
  const mark = node.peers.get(to)?.configuration
  if (mark === undefined || mark.confirmed) return
  if (node.config.checksum.startsWith(mark.checksum)) return
  if ((versionWith(node.sessions, to) ?? 0) < changesServices) return
  const { checksum: of } = node.config
  sendDocument(step, to, { document, pause: offerPause }, (piece) => {
    return { kind: "agreed-file", ...piece, of, voice, ring }
  })
}

/**
 * The site agreed on another file more recently than on this node's. The node adopts it once it runs no
 * service (`departure.ts`), so that no service is interrupted.
 */
export function onFileOffered(
  step: ChangeStep,
  from: NodeId,
  piece: SiteMessage & { readonly kind: "agreed-file" },
): void {
  const { node } = step
  const document = collectSent(step, from, piece)
  if (document === undefined || node.configuration.document !== undefined || node.leaving !== "no") return
  // A member may have the file of another site before the coordinator there sends it to all.
  if (!isLater(piece, agreementOf(node)) && !givesWay(step, piece.of)) return
  takeLater(node, document)
}

/** Cancels the adoption, because an operator stops the node or the others have since adopted its file. */
export function takeNothing(node: ChangeState): void {
  node.configuration = { ...node.configuration, taking: undefined }
}
