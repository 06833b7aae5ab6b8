/**
 * Reads a cluster's configuration for the What if page. A live change registers all of it, for nodes that
 * missed the change (`node-agent/host/files/configuration-document.ts`). An operator's registration has it
 * without commands and secrets (`node-agent/host/witness/registration.ts`).
 */
import * as v from "valibot"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { parseConfig } from "../../../protocol/configuration/read.ts"
import type { Described } from "../../cluster/dashboard/described.ts"

const named = v.array(v.object({ name: v.string() }))
/** Enough to draw the page. The simulator reports anything else that it cannot use. */
const outline = v.object({ sites: named, nodes: named, tickets: named, services: named })
const simulatedSchema = v.custom<ClusterConfig>((value) => v.is(outline, value))

/** `undefined` if there is none that can be read, for example because a later version has written it. */
export async function readRegistered({
  document,
  simulated,
}: Described["configuration"]): Promise<ClusterConfig | undefined> {
  try {
    if (!document)
      return simulated ? v.parse(simulatedSchema, JSON.parse(await inflated(simulated))) : undefined
    const { plain }: { readonly plain: unknown } = JSON.parse(await inflated(document))
    // The simulated witness needs a well-formed checksum, but has no other configuration to compare with.
    const config = parseConfig(plain, kinds, () => "0".repeat(64))
    return config.kind === "ok" ? config.value : undefined
  } catch {
    return undefined
  }
}

function inflated(text: string): Promise<string> {
  const bytes = Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate-raw"))).text()
}
