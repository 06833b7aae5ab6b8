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

  constructor(directory: string, name = "authority", { days = 3_650 } = {}) {
    this.#directory = directory
    this.#name = name
    this.file = this.#path("pem")
    this.#signItself([...newKey, "-keyout", this.#path("key")], days)
  }

  /** Replaces its own certificate, and keeps the key. */
  renew(days: number): void {
    this.#signItself(["-key", this.#path("key")], days)
  }

  #signItself(key: readonly string[], days: number): void {
    openssl("req", "-x509", ...key, "-subj", `/CN=${this.#name}`, "-days", String(days), "-out", this.file)
  }

  /** Like `issue`, with both dates as times of day in ms. Only `openssl ca` can set them. */
  issueFor(host: string, { from, to }: { readonly from: number; readonly to: number }): ServerCertificate {
    const { key } = this.issue(host)
    const own = (ending: string): string => this.#path(`${this.#issued}.${ending}`)
    const date = (time: number): string => `${new Date(time).toISOString().slice(0, 19).replace(/\D/g, "")}Z`
    const files = `database=${own("index")}\nserial=${own("serial")}\nnew_certs_dir=${this.#directory}`
    writeFileSync(own("index"), "")
    writeFileSync(
      own("cnf"),
      `[ca]\ndefault_ca=own\n[own]\n${files}\npolicy=any\n[any]\ncommonName=supplied\n`,
    )
    openssl(
      ...["ca", "-batch", "-notext", "-rand_serial", "-md", "sha256", "-config", own("cnf")],
      ...["-cert", this.file, "-keyfile", this.#path("key"), "-startdate", date(from), "-enddate", date(to)],
      ...["-in", own("request"), "-extfile", own("extensions"), "-out", own("pem")],
    )
    return { cert: readFileSync(own("pem"), "utf8"), key }
  }

  /** For a server that is reached by the name `host`. With -1 `days` it has expired. */
  issue(host: string, days = 30, { extension = "", digest = "sha256" } = {}): ServerCertificate {
    this.#issued += 1
    const own = (ending: string): string => this.#path(`${this.#issued}.${ending}`)
    writeFileSync(own("extensions"), `subjectAltName=DNS:${host}\n${extension}\n`)
    openssl("req", ...newKey, "-subj", `/CN=${host}`, "-keyout", own("key"), "-out", own("request"))
    const authority = ["-CA", this.file, "-CAkey", this.#path("key"), "-CAcreateserial"]
    const files = ["-in", own("request"), "-extfile", own("extensions"), "-out", own("pem")]
    openssl("x509", "-req", ...authority, ...files, `-${digest}`, "-days", String(days))
    return { cert: readFileSync(own("pem"), "utf8"), key: readFileSync(own("key"), "utf8") }
  }

  /** An authority that this one has signed. With -1 `days` it has expired. */
  intermediate(name: string, days = 365): Authority {
    const lower = new Authority(this.#directory, name)
    const own = ["-CA", this.file, "-CAkey", this.#path("key"), "-CAcreateserial", "-days", String(days)]
    writeFileSync(lower.#path("extensions"), "basicConstraints=critical,CA:TRUE\n")
    openssl("req", "-new", "-key", lower.#path("key"), "-subj", `/CN=${name}`, "-out", lower.#path("request"))
    openssl(
      "x509",
      "-req",
      ...own,
      "-in",
      lower.#path("request"),
      "-extfile",
      lower.#path("extensions"),
      "-out",
      lower.file,
    )
    return lower
  }

  #path(ending: string): string {
    return join(this.#directory, `${this.#name}.${ending}`)
  }
}

function openssl(...parameters: readonly string[]): void {
  execFileSync("openssl", parameters, { stdio: "pipe" })
}
