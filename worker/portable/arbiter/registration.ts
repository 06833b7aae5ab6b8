/**
 * Registers a configuration that a running cluster changed (SPEC LC4, W15). The membership that made the
 * change registers it, with a compare-and-set on the version. From then on the witness refuses memberships
 * that do not know the new version (W14). Pure.
 */

import { parseJson } from "../../../protocol/json.ts"
import { sameRing } from "../../../protocol/units.ts"
import { parseEnvelope } from "../../../protocol/witness/envelope.ts"
import { quorumLease } from "../../../protocol/witness/lease.ts"
import type { RegisteredConfiguration, Registration, Summary } from "../../../protocol/witness/summaries.ts"
import { isOtherProposal, submissionOf } from "./admission.ts"
import { parseConfiguration, type WitnessConfiguration } from "./configuration.ts"
import type { LeaseEntry } from "./lease-rules.ts"
import { withRemovedNodes } from "./removed-nodes.ts"

/**
 * The configuration after this document; `undefined` if it does not change. Operator-only settings, for
 * example the arbitration window, are preserved.
 */
export function registered(
  stored: WitnessConfiguration,
  leases: Readonly<Record<string, LeaseEntry>>,
  summary: Summary,
): WitnessConfiguration | undefined {
  const { registration } = summary
  if (registration === undefined || !mayRegister(leases, summary, registration)) return undefined
  const next = merged(stored, registration)
  if (next === undefined || next.version > stored.version) return next
  const isSame = next.version === stored.version && next.checksum === stored.checksum
  const { document } = registration
  return isSame && replacesDocument(stored, document) ? { ...stored, document } : undefined
}

/**
 * An envelope is stored if there is no document (SPEC W19.3), or one under another key (KR10). A clear
 * document is also removed if the node offers none.
 */
function replacesDocument({ document: stored }: WitnessConfiguration, offered: string): boolean {
  const label = stored ? labelOf(stored) : undefined
  if (offered === "") return label === clear
  return labelOf(offered) !== clear && labelOf(offered) !== label
}

const clear = "clear"

function labelOf(document: string): string {
  return parseEnvelope(document)?.label ?? clear
}

/**
 * A membership that reports a majority of its site is trusted to register, as for a release (W13). Any other
 * membership must hold the site's quorum lease.
 */
function mayRegister(
  leases: Readonly<Record<string, LeaseEntry>>,
  { view, site }: Summary,
  { majorityAlone }: Registration,
): boolean {
  if (view === undefined) return false
  const holder = leases[quorumLease(site)]?.grant?.holder
  return majorityAlone || (holder?.kind === "view" && sameRing(holder.ring, view.ring))
}

function merged(
  stored: WitnessConfiguration,
  { text, document }: Registration,
): WitnessConfiguration | undefined {
  const changes = objectOf(text)
  if (changes === undefined) return undefined
  const parsed = parseConfiguration(JSON.stringify({ ...stored, ...changes, document, simulated: undefined }))
  return parsed.kind === "ok" ? withRemovedNodes(stored, parsed.value) : undefined
}

function objectOf(text: string): object | undefined {
  const value = parseJson(text)
  return typeof value === "object" && value !== null ? value : undefined
}

/**
 * The configuration part of a reply. A node with an older version, or with a proposal that did not become
 * active, gets the whole document, if a live change registered one.
 */
export function configurationInReply(
  stored: Pick<WitnessConfiguration, "version" | "checksum" | "document" | "nodes">,
  summary: Summary,
): RegisteredConfiguration {
  const { version, checksum, document, nodes } = stored
  const hasGrown = summary.alone === true && summary.configuration.version < version && nodes.length > 1
  const named = { version, checksum, ...(hasGrown && { grown: true as const }) }
  const isOutdated =
    summary.configuration.version < version || isOtherProposal({ version, checksum }, submissionOf(summary))
  // A file has no document (W19), and neither has a version that an operator registered.
  if (!document) return { ...named, undocumented: true }
  return isOutdated ? { ...named, document } : { ...named, label: labelOf(document) }
}
