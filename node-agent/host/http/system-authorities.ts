/**
 * The certificate authorities that this machine trusts. Node reads its lists once for the life of a process,
 * so the files are also read here. An agent that has run for years then accepts a root that was added since.
 */
import { readFileSync, statSync } from "node:fs"
import { tryOr } from "../../../protocol/result.ts"
import { certificatesIn } from "../files/authorities.ts"
import { tls } from "./node-http.ts"

/** Where Debian, Red Hat, SUSE and Alpine keep the system's list. */
const systemBundles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
]

function bundleFiles(): readonly string[] {
  const { SSL_CERT_FILE: chosen, NODE_EXTRA_CA_CERTS: extra } = process.env
  return [...(chosen ? [chosen] : systemBundles), ...(extra ? [extra] : [])]
}

/** Changes when one of the files changes. */
export function authoritiesVersion(): string {
  const versionOf = (file: string): string => {
    const { ino, size, mtimeMs } = statSync(file)
    return `${ino}-${size}-${mtimeMs}`
  }
  return bundleFiles()
    .map((file) => tryOr(() => versionOf(file), "missing"))
    .join()
}

/** The authorities of Node and of the system, followed by `more`. All are PEM. */
export function trustedAuthorities(more: readonly string[] = []): readonly string[] {
  const inFiles = bundleFiles().flatMap((file) =>
    certificatesIn(tryOr(() => readFileSync(file, "latin1"), "")),
  )
  const all = [...tls.getCACertificates("default"), ...tls.getCACertificates("system"), ...inFiles, ...more]
  // Most authorities are in several lists, with different line breaks, and each copy costs memory.
  return [...new Map(all.map((text) => [text.replace(/\s/g, ""), text])).values()]
}
