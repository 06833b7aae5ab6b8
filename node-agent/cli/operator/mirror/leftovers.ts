/** Makes the directories of a removed mirror ordinary ones again, and names what is left on each node. */
import { err, ok, type Result } from "../../../../protocol/result.ts"
import { pollUntil } from "../../../host/kernel/waiting/poll.ts"
import type { Line } from "../../../host/output.ts"
import type { DirectoryResource } from "../../../resources/directory/description.ts"
import type { Remains } from "../../../resources/directory/survey.ts"
import type { Released } from "../release.ts"
import type { AskMirror } from "./ask.ts"

/** In ms. The agents unmount and stop a mirror a moment after its removal. */
const releaseTime = 30_000

export async function uncoverOn(
  node: string,
  request: { readonly path: string; readonly restoresOriginal: boolean },
  ask: AskMirror,
): Promise<Result<Remains, string>> {
  const answer = await pollUntil(
    () => ask(node, { verb: "uncover", ...request }),
    (result) => result.kind === "error" || !("isHeld" in result.value),
    releaseTime,
  )
  if (answer.kind === "error") return answer
  return "isHeld" in answer.value ? err(`the agent of ${node} has not released it`) : ok(answer.value)
}

/** After `service remove`. Without `released`, the cluster knows of no primary. */
export async function leftoverLines(
  nodes: readonly string[],
  { paths, images }: Pick<DirectoryResource, "paths" | "images">,
  released: Pick<Released, "primary" | "covers"> | undefined,
  ask: AskMirror,
): Promise<readonly Line[]> {
  const lines: Line[] = []
  for (const node of nodes) {
    const left = released === undefined ? [] : [images]
    for (const path of paths) {
      const answer = await uncoverOn(node, { path, restoresOriginal: false }, ask)
      if (answer.kind === "error") {
        lines.push({
          warning: `${path} may still be locked (${answer.error}). Run on ${node}: chattr -i ${path}`,
        })
        continue
      }
      if (answer.value.original !== undefined) left.push(answer.value.original)
      if (!answer.value.hasFiles) lines.push(`${node}: ${path} is empty`)
      else if (node !== released?.primary)
        lines.push(`${node}: ${path} has the node's own files, which were never mirrored`)
      else lines.push(`${node}: ${path} has the data${released.covers ? "" : ", but it may lack writes"}`)
    }
    if (left.length > 0) lines.push(`${node}: delete these when you no longer need them: ${left.join(" ")}`)
  }
  if (released === undefined)
    lines.push({
      warning: `no node is known to have run the service, so nothing was copied back. If one has, its data is in ${images}`,
    })
  return lines
}
