/**
 * For `init --draft`: what a new cluster takes from a draft. It takes no service, because the gate closes the
 * addresses of a stopped service too (SPEC G1), and the old product still uses them.
 */

import { formatUdpAddress } from "../../../protocol/configuration/address.ts"
import type { NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { shellWord } from "../../../protocol/printable.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { usageFailure } from "../../host/output.ts"
import { TomlEditor } from "../config/text/toml-editor.ts"
import { findSelf, readConfiguration } from "../config/this-node.ts"
import { readInput } from "../input.ts"
import type { Given } from "../joining/questions.ts"
import type { Table } from "./draft.ts"

export interface DraftStart {
  readonly file: string
  /** The name of this machine in the draft. */
  readonly node: string
  readonly answers: Given
  readonly links: readonly string[]
  /** Undefined for the default. */
  readonly profile: string | undefined
  /** The keys of the draft's `[timings]`. */
  readonly timings: Table
  /** For the second node. */
  readonly joinOptions: string | undefined
}

/** Without `node`, this machine is the node whose address it has. */
export function draftStart(file: string, node: string | undefined, given: Given): DraftStart {
  if (["cluster", "site", "link", "address"].some((answer) => answer in given))
    throw usageFailure("--draft cannot be combined with --cluster, --site, --link or --ip")
  const draft = readConfiguration(file)
  const [only, other] = draft.nodes.filter(({ links }) => links.every(({ host }) => hasAddress(host)))
  const self = findSelf(draft, node ?? (other === undefined ? only?.name : undefined))
  const foreign = self.links.find(({ host }) => !hasAddress(host))
  if (foreign !== undefined)
    throw usageFailure(
      `${file}: node ${self.name} has ${foreign.host}, but this machine does not have that address`,
    )
  const second = draft.nodes.find(({ id }) => id !== self.id)
  return {
    file,
    node: self.name,
    answers: { cluster: draft.name, site: self.site, link: self.links[0]?.host ?? "", address: undefined },
    links: linkTexts(self),
    profile: draft.profile === "industrial" ? undefined : draft.profile,
    timings: Object(new TomlEditor(readInput(file)).get(["timings"])),
    joinOptions: second && joinOptions(second),
  }
}

/** The node's links, with their ports only if those are not the default. */
function linkTexts({ links }: NodeConfig): readonly string[] {
  return links.map((link, index) =>
    link.port === defaults.firstLinkPort + index ? link.host : formatUdpAddress(link),
  )
}

/** The options of `join` that make a machine this node of the draft. It gets the ports of the first node. */
export function joinOptions({ name, links }: NodeConfig): string {
  return [`--node ${name}`, ...links.map(({ host }) => `--link ${shellWord(host)}`)].join(" ")
}
