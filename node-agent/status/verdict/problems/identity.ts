/** Tells whether two statuses show the same problem, without comparing their sentences. */
import { sha256 } from "@noble/hashes/sha2.js"
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js"
import type { ClusterFinding } from "./catalogue.ts"

/** Free text and measurements, which may differ in each status while the problem stays the same. */
const unsteady = [
  "detail",
  "output",
  "reason",
  "remedy",
  "differences",
  "awaited",
  "ageMs",
  "breaks",
  "loss_percent",
]

/** The code, and a short hash of the remaining data. */
export function problemId(finding: ClusterFinding): string {
  const steady = Object.entries(finding).filter(([field]) => !unsteady.includes(field))
  return `${finding.code}:${bytesToHex(sha256(utf8ToBytes(JSON.stringify(steady)))).slice(0, 8)}`
}
