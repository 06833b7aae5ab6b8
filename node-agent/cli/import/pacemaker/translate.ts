/** Makes the draft and the ledger from the texts of corosync.conf and the CIB. Only `machine` does I/O. */

import { usageFailure } from "../../../host/output.ts"
import type { BlockDevices } from "../block-devices.ts"
import { type Draft, type GivenLinks, type Imported, type Input, notNeeded, reviewsOf } from "../draft.ts"
import { draftText } from "../draft-text.ts"
import { errorOf } from "../validity.ts"
import { Cib } from "./cib.ts"
import { Constraints } from "./constraints.ts"
import { readMembership } from "./corosync.ts"
import { readFencing } from "./fencing.ts"
import type { KeptKind } from "./kept.ts"
import { noteNodes, noteOtherSections, readProperties } from "./options.ts"
import { readResources } from "./resources.ts"
import { isSensor, isServiceResource } from "./rules.ts"
import { buildServices } from "./services.ts"
import { childrenOf } from "./xml.ts"

export interface Translation extends Imported {
  readonly kept: ReadonlySet<KeptKind>
}

export function translatePacemaker(
  corosync: Input,
  cibInput: Input,
  links: GivenLinks,
  machine?: BlockDevices,
): Translation {
  const cib = new Cib(cibInput.file, cibInput.text)
  const { ledger, ...membership } = readMembership(corosync.file, corosync.text, cib, links)
  const { nodes } = membership
  const empty: Draft = { ...membership, checks: [], services: [], fences: [], questions: [] }
  const whyInvalid = (parts: Partial<Draft>): string | undefined => {
    const text = draftText({ ...empty, ...parts })
    cib.spend(text.length >> 7, cib.configuration)
    return errorOf(text)
  }
  const missing = nodes.filter((node) => node.links.length === 0).map(({ name }) => `--link ${name}=ADDRESS`)
  if (missing.length > 0)
    throw usageFailure(`${corosync.file} lacks addresses of nodes; add ${missing.join(" ")}`)
  const error = whyInvalid({})
  if (error !== undefined) throw usageFailure(`${corosync.file}: the nodes cannot be imported: ${error}`)
  noteNodes(cib, nodes)
  noteOtherSections(cib)

  const resources = readResources(cib)
  const { primitives } = resources
  const properties = readProperties(cib, primitives)
  const surroundings = { cib, nodes, properties }
  const devices = primitives.filter(({ standard }) => standard === "stonith")
  const { fences, fenced } = readFencing(surroundings, devices, (fences) => whyInvalid({ fences }))
  for (const sensor of primitives.filter(isSensor))
    cib.ledger.otherwiseLost(sensor.element, notNeeded("no rule that was imported uses it"))
  for (const { element } of primitives.filter(({ type }) => type === "ClusterMon"))
    cib.ledger.note(element, "lost", "it reports on Pacemaker; see `quorumbeat alerts --help`")
  const defaults = cib.settings(childrenOf(cib.configuration, "op_defaults"), "meta_attributes", [])
  const defaultTimeout = defaults.get("timeout") ?? properties.get("default-action-timeout")
  if (defaultTimeout !== undefined)
    cib.ledger.otherwiseLost(defaultTimeout.element, notNeeded("no resource uses it"))
  const constraints = new Constraints(cib, resources, nodes)
  const local = nodes.some(({ uname }) => machine?.areOf(uname)) ? machine : undefined
  const parts = buildServices(
    { ...surroundings, constraints, defaultTimeout, fenced, local, whyInvalid },
    primitives.filter(isServiceResource),
  )
  const entries = [...ledger, ...cib.ledger.entries(cib.file, cib.configuration)]
  return {
    draft: { ...empty, ...parts, fences, questions: [...cib.ledger.questions, ...reviewsOf(entries)] },
    ledger: entries,
    kept: cib.ledger.kept,
  }
}
