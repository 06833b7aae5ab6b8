/**
 * The certificates for a corosync-qdevice with TLS: `server.pem` and `client-ca.pem`. Most clusters need
 * none, because the connection stays on this machine. Renewed files apply to the next connection.
 */
import { X509Certificate } from "node:crypto"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { attempt, caught, err, ok, type Result, tryOr } from "../../../protocol/result.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { certificatesIn } from "../../host/files/authorities.ts"
import { readSecret } from "../../host/files/key.ts"
import { dateText, expiryOfOne } from "../../host/http/certificate-expiry.ts"
import { tls } from "../../host/http/node-http.ts"
import type { ServerCertificate } from "./connection.ts"

export class OwnCertificate {
  readonly #serverFile: string
  /** `undefined` if clients need no certificate. That is decided at the start. */
  readonly #authorityFile: string | undefined
  #current: ServerCertificate
  #parsed: readonly { readonly file: string; readonly certificate: X509Certificate }[] = []
  #unusable: string | undefined

  private constructor(serverFile: string, authorityFile: string | undefined, first: ServerCertificate) {
    this.#serverFile = serverFile
    this.#authorityFile = authorityFile
    this.#current = first
    this.#parse()
  }

  /** `undefined` if the directory has no `server.pem`. */
  static open(directory: string): Result<OwnCertificate | undefined, string> {
    const serverFile = join(directory, "server.pem")
    if (!existsSync(serverFile)) return ok(undefined)
    const authorityFile = [join(directory, "client-ca.pem")].find(existsSync)
    const first = read(serverFile, authorityFile)
    return first.kind === "ok" ? ok(new OwnCertificate(serverFile, authorityFile, first.value)) : first
  }

  get current(): ServerCertificate {
    return this.#current
  }

  /** Reads the files again, and keeps the previous certificates if the files cannot be used. */
  reload(): void {
    const next = read(this.#serverFile, this.#authorityFile)
    this.#unusable = next.kind === "error" ? next.error : undefined
    if (next.kind === "error") return
    const { certificate: cert, key, clientAuthority: ca } = next.value
    if (cert === this.#current.certificate && ca === this.#current.clientAuthority) return
    const reason = attempt(() => tls.createSecureContext({ cert, key, ca }))
    if (reason !== undefined) this.#unusable = `${this.#serverFile}: ${reason}`
    else if (ca !== undefined && certificatesIn(ca).length === 0)
      this.#unusable = `${this.#authorityFile}: contains no PEM certificate`
    else {
      this.#current = next.value
      this.#parse()
    }
  }

  /** Says what must be renewed or repaired. `clients` are the certificates of the connected clients. */
  warning(clients: readonly X509Certificate[], now: WallTime): string | undefined {
    const ofClients = clients.map((certificate) => ({
      file: "the database of corosync-qdevice",
      certificate,
    }))
    const expiring = [...this.#parsed, ...ofClients].flatMap(({ file, certificate }) => {
      const { expiresAt, warnFrom } = expiryOfOne(certificate, certificate.ca ? "authority" : "server")
      return warnFrom <= now ? [`a certificate in ${file} expires on ${dateText(expiresAt)}`] : []
    })
    const unusable = this.#unusable && `${this.#unusable}, so the previous certificates stay in use`
    return [...expiring, ...(unusable ? [unusable] : [])].join("; ") || undefined
  }

  #parse(): void {
    const parsed = (file: string | undefined, text = "") =>
      certificatesIn(text).flatMap((each) =>
        tryOr(() => [{ file: file ?? "", certificate: new X509Certificate(each) }], []),
      )
    const { certificate, clientAuthority } = this.#current
    this.#parsed = [...parsed(this.#serverFile, certificate), ...parsed(this.#authorityFile, clientAuthority)]
  }
}

function read(serverFile: string, authorityFile: string | undefined): Result<ServerCertificate, string> {
  const both = readSecret(serverFile)
  if (both.kind === "error") return both
  const authority =
    authorityFile === undefined
      ? ok(undefined)
      : caught(authorityFile, () => readFileSync(authorityFile, "utf8"))
  if (authority.kind === "error") return err(authority.error)
  return ok({ certificate: both.value, key: both.value, clientAuthority: authority.value })
}
