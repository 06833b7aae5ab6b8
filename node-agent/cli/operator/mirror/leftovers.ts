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

/**
 * After `service remove`. Nothing is offered for deletion unless the last primary has shown that it has all
 * writes. Without `released`, the cluster knows of no primary.
 */
export async function leftoverLines(
  nodes: readonly string[],
  { paths, images }: Pick<DirectoryResource, "paths" | "images">,
  released: Released | undefined,
  ask: AskMirror,
): Promise<readonly Line[]> {
  const lines: Line[] = []
  for (const node of nodes)
    for (const path of paths) {
      const answer = await uncoverOn(node, { path, restoresOriginal: false }, ask)
      if (answer.kind === "error") {
        lines.push({
          warning: `${path} may still be locked (${answer.error}). Run on ${node}: chattr -i ${path}`,
        })
        continue
      }
      const { hasFiles, original } = answer.value
      const kept = original === undefined ? "" : `; its files from before the mirror are in ${original}`
      lines.push(`${node}: ${path} ${hasFiles ? "has files" : "is empty"}${kept}`)
    }
  if (released?.covers !== undefined) return [...lines, `${released.primary}: ${released.advice}`]
  const doubt =
    released === undefined
      ? "no node is known to have run the service, so nothing was copied back"
      : `the last primary, ${released.primary}, has not shown that it has all writes, so its files may be outdated, or may not come from the mirror`
  return [...lines, { warning: `${doubt}. Keep ${images} on every node, because the data may be only there` }]
}
