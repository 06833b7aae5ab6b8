/** Reads the outline of a configuration for the What if page (SPEC W27.1). */
import * as v from "valibot"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { Described } from "../../cluster/dashboard/described.ts"

const named = v.array(v.object({ name: v.string() }))
/** Enough to draw the page. The simulator reports anything else that it cannot use. */
const outline = v.object({ sites: named, nodes: named, tickets: named, services: named })
const simulatedSchema = v.custom<ClusterConfig>((value) => v.is(outline, value))

/** `undefined` if there is none that can be read, for example because a later version has written it. */
export async function readRegistered({
  simulated,
}: Described["configuration"]): Promise<ClusterConfig | undefined> {
  try {
    return simulated ? v.parse(simulatedSchema, JSON.parse(await inflated(simulated))) : undefined
  } catch {
    return undefined
  }
}

function inflated(text: string): Promise<string> {
  const bytes = Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate-raw"))).text()
}
