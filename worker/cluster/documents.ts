/**
 * Reads documents whose signature the Worker has verified. The object checks the key again, because the
 * Worker's key cache may be stale.
 */
import { err, ok, type Result } from "../../protocol/result.ts"
import { parseSummary, type Summary } from "../../protocol/witness/summaries.ts"
import type { DocumentReason } from "../common/errors.ts"
import type { WitnessConfiguration } from "../portable/arbiter/configuration.ts"

/** A payload with the node and the key that signed it. */
export interface VerifiedDocument {
  readonly payload: string
  readonly node: number
  readonly key: string
}

export type DocumentAnswer =
  | { readonly kind: "reply"; readonly payload: string }
  | { readonly kind: "refused"; readonly reason: DocumentReason }

/** Reads a payload. It must name this cluster, the node whose current key signed it, and that node's site. */
export function readDocument(
  cluster: string,
  configuration: WitnessConfiguration,
  { payload, node, key }: VerifiedDocument,
): Result<Summary, DocumentReason> {
  const parsed = parseSummary(payload)
  if (parsed.kind === "error") {
    return err(parsed.error.kind === "unsupported-version" ? "version-not-supported" : "document-malformed")
  }
  const summary = parsed.value
  if (summary.cluster !== cluster) return err("wrong-cluster")
  if (summary.node !== node) return err("node-mismatch")
  const configured = configuration.nodes.find((each) => each.node === summary.node)
  if (configured === undefined || configured.public_key !== key) return err("unknown-key")
  return configured.site === summary.site ? ok(summary) : err("site-mismatch")
}
