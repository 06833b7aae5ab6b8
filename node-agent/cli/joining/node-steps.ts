/** The versions of the configuration that add a node to a running cluster, with its site if that is new. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import type { NewNode } from "../../host/joining/new-node.ts"
import { type Step, stepsTo } from "../config/steps.ts"
import { withNode, withVersion, withVotes } from "../config/text/cluster-text.ts"
import { type Wan, withSite } from "../config/text/site-text.ts"
import { hasSite } from "./site-checks.ts"

export interface File {
  readonly text: string
  readonly active: ClusterConfig
}

export function fileWithNode({ text, active }: File, node: NewNode, wans: ReadonlyMap<string, Wan>): string {
  const base = hasSite(active, node.site) ? text : withSite(text, active, node.site, wans)
  return withNode(base, active, node, active.version + 1)
}

export interface NodeSteps {
  readonly steps: readonly Step[]
  /** The cluster applies these by itself, once the new node is in the ring (SPEC LC23). */
  readonly later: readonly Step[]
}

export interface JoinContext {
  /** The site of the inviting node. */
  readonly own: string
  readonly wans: ReadonlyMap<string, Wan>
  /** Whether the agents of the node's site apply later steps, which those before 0.3.0 do not. */
  readonly continues: boolean
}

export function stepsWithNode(
  file: File,
  node: NewNode,
  { own, wans, continues }: JoinContext,
): Result<NodeSteps, string> {
  const { text, active } = file
  const target = fileWithNode(file, node, wans)
  const [only, ...others] = active.nodes.filter(({ site }) => site === node.site)
  // Only its own ring can give a site a node. A version without differences carries that step there.
  const carrier = only !== undefined && node.site !== own ? [text] : []
  if (carrier.length > 0 && !continues)
    return err(
      `site ${node.site} does not answer, or runs a release before 0.3.0: run quorumbeat invite there`,
    )
  // A lone node would depend on the witness until the second one is up, so it has two votes meanwhile.
  const isLone = only?.votes === 1 && others.length === 0 && active.witness !== undefined && continues
  const steps = stepsThrough(file, [...carrier, ...(isLone ? [withVotes(target, only, 2)] : []), target])
  if (steps.kind === "error") return steps
  const count = steps.value.length - Number(isLone)
  return ok({ steps: steps.value.slice(0, count), later: steps.value.slice(count) })
}

/** The steps that lead through these files, each of which gets the next version. */
export function stepsThrough(file: File, files: readonly string[]): Result<readonly Step[], string> {
  const steps: Step[] = []
  for (const each of files) {
    const { to: from, text: previous } = steps.at(-1) ?? { to: file.active, text: file.text }
    const text = withVersion(each, from.version + 1)
    const next = readEditedText(text)
    if (next.kind === "error") return next
    steps.push(...stepsTo(from, next.value, text, previous))
  }
  const refusals = steps.flatMap(({ change }) => change.refusals)
  return refusals.length === 0 ? ok(steps) : err(refusals.join("\n"))
}
