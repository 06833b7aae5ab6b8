/**
 * Registers the nodes' configuration at the witness (SPEC W19), so that the witness votes for them. This
 * applies to a configuration from a file, and to a live change that became active without this witness. Other
 * live changes are registered before they become active (`change.ts`).
 */

import type { Instant } from "../../../protocol/units.ts"
import { relayedCharactersMax } from "../../../protocol/witness/envelope.ts"
import { hasQuorum, hasVotedQuorum } from "../quorum/rights.ts"
import { usesClearMemos } from "../quorum/sealing.ts"
import type { View } from "../quorum/state.ts"
import { beginAct } from "../quorum/view.ts"
import { postSoon } from "../quorum/witness-state.ts"
import { haveSameConfiguration } from "../ring/marks.ts"
import { siteWithout } from "./other-sites.ts"
import type { ChangeState } from "./state.ts"

/** The first post with the registration goes out at once. Later posts repeat it until it is done. */
export function registerFile(node: ChangeState, view: View, now: Instant): void {
  if (isFileDue(node, view, now) && beginAct(node, "register-file")) postSoon(node)
}

/**
 * Whether the witness has an older configuration that no node can act under any more, because a majority of
 * each site has the current file.
 */
export function isFileDue(node: ChangeState, view: View, now: Instant): boolean {
  const { config, configuration } = node
  const { registered, prepared, isAgreed } = configuration
  if (prepared !== undefined) return false
  if (registered === undefined || registered.version >= config.version) return false
  // The site may have reverted to an old file since it agreed on this one.
  const isOwnSite = isAgreed && haveSameConfiguration(node)
  const hasMajority = view.standing.kind === "majority-alone" && hasQuorum(node, now)
  return isOwnSite && hasMajority && haveOtherSites(node)
}

/** All other sites are reachable, and a majority of each has the configuration of this node. */
export function haveOtherSites(node: ChangeState): boolean {
  return siteWithout(node) === undefined
}

/** Whether this node should post the active configuration again, so that the witness stores its document. */
export function isEnvelopeDue(node: ChangeState, now: Instant): boolean {
  const { registered, prepared } = node.configuration
  if (!needsEnvelope(node) || registered?.checksum !== node.config.checksum) return false
  return prepared === undefined && !usesClearMemos(node) && hasVotedQuorum(node, now)
}

/**
 * Whether the witness has its document in clear or under a dropped ring key (SPEC KR10), or lacks one that
 * this node can supply (W19.3).
 */
export function needsEnvelope({ configuration: { registered, document = "" } }: ChangeState): boolean {
  return registered?.isStale === true || (registered?.undocumented === true && relayed(document) !== "")
}

/** Without the document, the witness knows the version, and other nodes send the configuration (SPEC LC1). */
export function relayed(document: string): string {
  return document.length > relayedCharactersMax ? "" : document
}

/**
 * Whether nodes that this configuration does not know may be running the services (SPEC LC7.7). With several
 * sites, the other sites send the newer configuration.
 */
export function isOutdated({
  config,
  configuration: { unpinnedVersion = 0 },
  witness,
}: ChangeState): boolean {
  return unpinnedVersion > config.version && config.sites.length === 1 && witness.pin === undefined
}
