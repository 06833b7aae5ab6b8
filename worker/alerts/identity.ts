/** Computes the id of an incident. It is the same everywhere, so that a pager merges all reports. */
import { sha256 } from "@noble/hashes/sha2.js"
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js"

/** 128 bits of SHA-256 in hexadecimal. `cause` is the epoch or incarnation that the incident is about. */
export function incidentId(cluster: string, kind: string, subject: string, cause: string): string {
  return bytesToHex(sha256(utf8ToBytes(JSON.stringify([cluster, kind, subject, cause])))).slice(0, 32)
}
