/** A private certificate authority and its certificates, created with openssl. */
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"

/** In PEM form, as `node:tls` takes them. */
export interface ServerCertificate {
  readonly cert: string
  readonly key: string
}

const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]

export class Authority {
  /** The authority's own certificate. */
  readonly file: string
  readonly #directory: string
  readonly #name: string
  #issued = 0

  constructor(directory: string, name = "authority") {
    this.#directory = directory
    this.#name = name
    this.file = this.#path("pem")
    openssl(
      "req",
      "-x509",
      ...newKey,
      "-subj",
      `/CN=${name}`,
      "-keyout",
      this.#path("key"),
      "-out",
      this.file,
    )
  }

  /** For a server that is reached by the name `host`. With -1 `days` it has expired. */
  issue(host: string, days = 30): ServerCertificate {
    this.#issued += 1
    const own = (ending: string): string => this.#path(`${this.#issued}.${ending}`)
    writeFileSync(own("extensions"), `subjectAltName=DNS:${host}\n`)
    openssl("req", ...newKey, "-subj", `/CN=${host}`, "-keyout", own("key"), "-out", own("request"))
    const authority = ["-CA", this.file, "-CAkey", this.#path("key"), "-CAcreateserial"]
    const files = ["-in", own("request"), "-extfile", own("extensions"), "-out", own("pem")]
    openssl("x509", "-req", ...authority, ...files, "-days", String(days))
    return { cert: readFileSync(own("pem"), "utf8"), key: readFileSync(own("key"), "utf8") }
  }

  #path(ending: string): string {
    return join(this.#directory, `${this.#name}.${ending}`)
  }
}

function openssl(...parameters: readonly string[]): void {
  execFileSync("openssl", parameters, { stdio: "pipe" })
}
