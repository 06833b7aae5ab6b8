/**
 * The TLS certificate of `quorumbeat witness serve`: a self-signed one that the witness's keys vouch for (see
 * `certificate-pin.ts`), or the operator's. Node cannot issue certificates, so this runs openssl.
 */

import { spawnSync } from "node:child_process"
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  X509Certificate,
} from "node:crypto"
import { readFileSync } from "node:fs"
import { isIP } from "node:net"
import { attempt, caught, err, ok, type Result, reasonOf, tryOr } from "../../../../protocol/result.ts"
import { type NodeKey, readSecret } from "../../files/key.ts"
import { removeQuietly, replaceFileNow } from "../../files/replace.ts"
import { warnedBeforeMs } from "../../http/certificate-expiry.ts"
import { tls } from "../../http/node-http.ts"
import { wallNow } from "../../kernel/clock.ts"
import { isPinned, pinOf } from "../certificate-pin.ts"
import type { KeyPair } from "../supervisor.ts"

export interface CertificateFiles {
  readonly certificate: string
  readonly certificateKey: string
}

export interface Certificate extends KeyPair {
  readonly leaf: X509Certificate
}

/** Nodes ignore the dates. Browsers and Prometheus do not, and must be told of each new certificate. */
const validDays = 3_650

export function readCertificate(files: CertificateFiles): Result<Certificate, string> {
  const secret = readSecret(files.certificateKey)
  if (secret.kind === "error") return secret
  const privateKey = tryOr(() => createPrivateKey(secret.value), undefined)
  if (privateKey === undefined)
    return err(`${files.certificateKey}: expected a private key as PEM, without a passphrase`)
  const read = caught(`${files.certificate}: cannot be read`, () => readFileSync(files.certificate, "latin1"))
  if (read.kind === "error") return read
  const chain = read.value
  const leaf = tryOr(() => new X509Certificate(chain), undefined)
  if (leaf === undefined)
    return err(`${files.certificate}: expected a certificate as PEM (-----BEGIN CERTIFICATE-----)`)
  if (!leaf.checkPrivateKey(privateKey))
    return err(`${files.certificateKey} is not the key of the first certificate in ${files.certificate}`)
  const key = pemOf(privateKey)
  const broken = attempt(() => tls.createSecureContext({ cert: chain, key }))
  if (broken !== undefined) return err(`${files.certificate}: the chain cannot be used: ${broken}`)
  return ok({ leaf, chain, privateKey: key })
}

/** Why a client that knows the certificate's CA would refuse it for `host`. */
export function faultOf(leaf: X509Certificate, host: string): string | undefined {
  return dateFaultOf(leaf) ?? useFaultOf(leaf) ?? nameFaultOf(leaf, host)
}

const serverAuth = "1.3.6.1.5.5.7.3.1"

/** Node calls the extended key usage `keyUsage`. A certificate without it may be used for anything. */
function useFaultOf({ keyUsage, signatureAlgorithm = "" }: X509Certificate): string | undefined {
  if (keyUsage?.includes(serverAuth) === false)
    return "is not for servers (its extended key usage lacks serverAuth)"
  return /sha1|md5/i.test(signatureAlgorithm) ? `has a weak signature (${signatureAlgorithm})` : undefined
}

/**
 * Why nodes will probably refuse the chain. It is not certain, because a node may trust an intermediate
 * directly. `previous` is a certificate that nodes accept.
 */
export function chainFaultOf(certificate: Certificate, previous?: Certificate): string | undefined {
  const issuers = issuersOf(certificate)
  for (const issuer of issuers.filter(isIntermediate)) {
    const fault = dateFaultOf(issuer)
    if (fault !== undefined) return `has an intermediate certificate that ${fault}`
  }
  const neededIntermediate = previous !== undefined && issuersOf(previous).some(isIntermediate)
  return neededIntermediate && issuers.length === 0
    ? "comes without an intermediate certificate, unlike the previous one (expected the full chain)"
    : undefined
}

/** The path from the leaf's issuer upwards, as far as the file has it. Valid certificates are preferred. */
function issuersOf({ leaf, chain }: Certificate): readonly X509Certificate[] {
  const blocks = chain.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  const others = blocks.slice(1).flatMap((block) => tryOr(() => [new X509Certificate(block)], []))
  const path: X509Certificate[] = []
  for (;;) {
    const last = path.at(-1) ?? leaf
    const found = others.filter((other) => !path.includes(other) && last.checkIssued(other))
    const issuer = found.find((other) => dateFaultOf(other) === undefined) ?? found[0]
    if (issuer === undefined) return path
    path.push(issuer)
  }
}

/** A root is its own issuer. */
function isIntermediate(certificate: X509Certificate): boolean {
  return !certificate.checkIssued(certificate)
}

function dateFaultOf({ validFromDate, validToDate }: X509Certificate): string | undefined {
  if (validToDate.getTime() < wallNow()) return `expired on ${validToDate.toISOString()}`
  if (validFromDate.getTime() > wallNow()) return `is not valid before ${validFromDate.toISOString()}`
  return undefined
}

function nameFaultOf(leaf: X509Certificate, host: string): string | undefined {
  const match = isIP(host) === 0 ? leaf.checkHost(host) : leaf.checkIP(host)
  return match === undefined ? `is not valid for ${host}` : undefined
}

/**
 * Returns the stored certificate if it is for the hosts, and exactly these keys vouch for it. Otherwise
 * replaces it, with a new private key, because the old one may have leaked together with a retired key.
 * A certificate that only expires soon is renewed with the same key.
 */
export function ensurePinnedCertificate(
  files: CertificateFiles,
  witnessKeys: readonly NodeKey[],
  hosts: readonly string[],
): Result<Certificate, string> {
  const stored = readCertificate(files)
  const kept =
    stored.kind === "ok" && isCurrent(stored.value.leaf, witnessKeys, hosts) ? stored.value : undefined
  if (kept !== undefined && kept.leaf.validToDate.getTime() - wallNow() > warnedBeforeMs) return stored
  const privateKey =
    kept === undefined
      ? generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey
      : createPrivateKey(kept.privateKey)
  const issued = issue(files, privateKey, witnessKeys, hosts)
  return issued.kind === "error" ? issued : readCertificate(files)
}

function isCurrent(leaf: X509Certificate, keys: readonly NodeKey[], hosts: readonly string[]): boolean {
  return (
    leaf.subjectAltName?.match(/\bURI:/g)?.length === keys.length &&
    keys.every(({ publicKey }) => isPinned(leaf, [publicKey])) &&
    hosts.every((host) => nameFaultOf(leaf, host) === undefined)
  )
}

function issue(
  files: CertificateFiles,
  privateKey: KeyObject,
  witnessKeys: readonly NodeKey[],
  hosts: readonly string[],
): Result<undefined, string> {
  const names = [
    ...new Set(hosts.map((host) => `${isIP(host) === 0 ? "DNS" : "IP"}:${host}`)),
    ...witnessKeys.map((key) => `URI:${pinOf(createPublicKey(privateKey), key.privateKey)}`),
  ]
  const request = `${files.certificate}.cnf`
  try {
    replaceFileNow(files.certificateKey, pemOf(privateKey), { mode: 0o600, survives: "content" })
    replaceFileNow(request, requestText(names), { mode: 0o600, survives: "nothing" })
    const options = ["-config", request, "-key", files.certificateKey, "-days", String(validDays)]
    const { status, error, stdout, stderr } = spawnSync(
      "openssl",
      ["req", "-new", "-x509", "-sha256", ...options],
      { encoding: "utf8" },
    )
    if (error !== undefined)
      return err(`cannot run openssl to create the certificate: ${error.message}; install openssl`)
    if (status !== 0) return err(`openssl did not create the certificate: ${stderr.trim()}`)
    replaceFileNow(files.certificate, stdout, { mode: 0o644, survives: "content" })
    return ok(undefined)
  } catch (cause) {
    return err(`cannot store the certificate: ${reasonOf(cause)}`)
  } finally {
    removeQuietly(request)
  }
}

function requestText(names: readonly string[]): string {
  return `[req]
prompt = no
distinguished_name = subject
x509_extensions = extensions
[subject]
CN = Quorumbeat witness
[extensions]
basicConstraints = critical, CA:FALSE
extendedKeyUsage = serverAuth
subjectKeyIdentifier = hash
subjectAltName = ${names.join(", ")}
`
}

function pemOf(key: KeyObject): string {
  return String(key.export({ type: "pkcs8", format: "pem" }))
}
