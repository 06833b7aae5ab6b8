/**
 * Reads a cluster's full configuration, which is registered for nodes that missed a change
 * (`node-agent/host/files/configuration-document.ts` writes it). The witness itself does not use it.
 */
import { kinds } from "../../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { parseConfig } from "../../../protocol/configuration/read.ts"

/** `undefined` if it cannot be read, for example because a later version has written it. */
export async function readRegistered(document: string): Promise<ClusterConfig | undefined> {
  try {
    const bytes = Uint8Array.from(atob(document), (character) => character.charCodeAt(0))
    const inflated = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate-raw"))
    const { plain }: { readonly plain: unknown } = JSON.parse(await new Response(inflated).text())
    // No checksum is needed, because there is no other configuration to compare with.
    const config = parseConfig(plain, kinds, () => "")
    return config.kind === "ok" ? config.value : undefined
  } catch {
    return undefined
  }
}
