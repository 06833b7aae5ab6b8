/** What each node has in the data directory of a service, by its own check. */
import type { DataCopy } from "../../../resources/resource.ts"
import { type Proposal, preflight } from "./preflight.ts"

export interface NodeCopy {
  readonly node: string
  /** Undefined if the node could not be checked. */
  readonly copy: DataCopy | undefined
}

/** The service is one of `next`, and need not be in the active configuration. */
export async function copiesOf(
  name: string,
  { next, text }: Pick<Proposal, "next" | "text">,
  runtimeDirectory: string,
): Promise<readonly NodeCopy[]> {
  const found = await preflight({ active: next, next, text, also: [name], copies: true }, runtimeDirectory)
  return found.map(({ node, answer }) => ({
    node: node.name,
    copy: answer.kind === "ok" ? answer.value.find(({ copy }) => copy !== undefined)?.copy : undefined,
  }))
}
