/** Packs the outline of a configuration for the witness: deflated JSON in base64. */
import { deflateRawSync } from "node:zlib"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { outlineOf } from "../../../protocol/configuration/registration.ts"
import { simulatedCharactersMax } from "../../../protocol/witness/schemas.ts"
import { kinds } from "../../resources/kinds.ts"

/** Undefined if it is too large. The witness then has no What if page. */
export function packedOutline(config: ClusterConfig): string | undefined {
  const text = deflateRawSync(JSON.stringify(outlineOf(config, kinds))).toString("base64")
  return text.length <= simulatedCharactersMax ? text : undefined
}
