/** A mirror keeps its directories and its image. The image only grows, and only if both nodes have room. */
import { isSameData } from "../../../protocol/canonical.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { failure } from "../../host/output.ts"
import { mirrorOf } from "../../resources/directory/mirror-of.ts"
import type { AskMirror } from "../operator/mirror/ask.ts"

export async function refuseMirrorChanges(
  from: ClusterConfig,
  to: ClusterConfig,
  ask: AskMirror,
): Promise<void> {
  for (const service of from.services) {
    const before = mirrorOf(service)
    if (before === undefined) continue
    const heir = to.services.find(
      (next) => next.name === service.name || mirrorOf(next)?.images === before.images,
    )
    if (heir === undefined) continue
    const { images, paths = [], size = 0 } = mirrorOf(heir) ?? {}
    const refusal = `nothing was changed, because the mirror of ${service.name} cannot`
    // A new directory would be copied in from whichever node starts the service next.
    if (
      heir.name !== service.name ||
      images !== before.images ||
      !isSameData(paths.toSorted(), before.paths.toSorted())
    )
      throw failure(
        `${refusal} get other paths, images or another service: run quorumbeat service remove ${service.name}, which gives its directories back, and add it again`,
      )
    if (size < before.size)
      throw failure(`${refusal} shrink: found size_mb = ${size}, expected at least ${before.size}`)
    if (size === before.size) continue
    for (const { name: node } of from.nodes.filter(({ id }) => heir.nodes.includes(id))) {
      const answer = await ask(node, { verb: "room", images, size })
      if (answer.kind === "error") throw failure(`${refusal} grow now: ${answer.error}`)
      if (answer.value.problem !== undefined)
        throw failure(`${refusal} grow on ${node}: ${answer.value.problem}`)
    }
  }
}
