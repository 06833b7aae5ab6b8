/**
 * Reads the certificates of a private CA that signs the witness's certificate. The file is a per-machine
 * setting and not part of the cluster configuration. The witness signs its replies with its own key, so this
 * file protects against eavesdropping, not against a fake witness.
 */

import { X509Certificate } from "node:crypto"
import { readFileSync } from "node:fs"
import { caught, err, ok, type Result, reasonOf } from "../../../protocol/result.ts"

const certificates = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** Returns the certificates as PEM. An error is one line that names the file. */
export function readAuthorities(path: string): Result<readonly string[], string> {
  const text = caught(path, () => readFileSync(path, "latin1"))
  if (text.kind === "error") return text
  const found = certificatesIn(text.value)
  if (found.length === 0)
    return err(`${path}: contains no PEM certificate (expected -----BEGIN CERTIFICATE-----)`)
  for (const [index, certificate] of found.entries()) {
    const problem = problemOf(certificate)
    if (problem !== undefined) return err(`${path}: certificate ${index + 1} ${problem}`)
  }
  return ok(found)
}

/** The PEM blocks of the certificates in a text. */
export function certificatesIn(text: string): readonly string[] {
  return text.match(certificates) ?? []
}

function problemOf(text: string): string | undefined {
  try {
    const certificate = new X509Certificate(text)
    const isAuthority = certificate.ca || certificate.checkIssued(certificate)
    const { subject } = certificate
    return isAuthority ? undefined : `(${subject.replaceAll("\n", ", ")}) is not a CA certificate`
  } catch (cause) {
    return `cannot be read: ${reasonOf(cause)}`
  }
}
