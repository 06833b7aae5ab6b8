/** Whether a registration replaces the stored configuration, and with what. Pure. */
import type { WitnessConfiguration } from "../arbiter/configuration.ts"
import type { RequestReason } from "../common/errors.ts"

/**
 * The configuration to store. If an operator registers the same version again, the document of the live
 * change that created this version is kept.
 */
export function keepingDocument(
  stored: WitnessConfiguration | undefined,
  next: WitnessConfiguration,
): string {
  const document = stored?.version === next.version ? stored.document : undefined
  return JSON.stringify({ ...next, document: next.document ?? document })
}

export function refuseConfiguration(
  stored: WitnessConfiguration,
  next: WitnessConfiguration,
): RequestReason | undefined {
  if (next.version < stored.version) return "configuration-older"
  return next.version === stored.version && next.checksum !== stored.checksum
    ? "configuration-conflict"
    : undefined
}
