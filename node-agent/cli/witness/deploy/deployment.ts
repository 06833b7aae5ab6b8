/**
 * What this computer knows about the Workers that it has deployed: one folder for each, with its key and
 * operator credential. The folder is written before the first upload, so an interrupted deployment continues
 * with the same name and keys. No secret in it is ever deleted.
 */
import { randomBytes } from "node:crypto"
import { existsSync, linkSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { createCredential, createNodeKey, readNodeKey } from "../../../host/files/key.ts"
import { takeLock } from "../../../host/files/lock.ts"
import { replaceFileNow } from "../../../host/files/replace.ts"
import { failure, orFail, succeeded } from "../../../host/output.ts"
import { readSecretInput } from "../../input.ts"
import { userFile } from "../saved.ts"

function root(): string {
  return join(dirname(userFile()), "cloudflare")
}

/** Also excludes other runs until this process exits, because each would create its own witness. */
export function openDeployments(): readonly Deployment[] {
  writing(root(), () => mkdirSync(root(), { recursive: true, mode: 0o700 }))
  const lock = takeLock(join(root(), "lock"), 0)
  if (lock.kind === "failed") throw failure(`${root()}: ${lock.reason}`)
  if (lock.kind === "held") throw failure(`another deployment (pid ${lock.holder}) is running`)
  return foldersIn(root()).flatMap((account) =>
    foldersIn(join(root(), account)).map((name) => new Deployment(account, name)),
  )
}

function foldersIn(path: string): readonly string[] {
  return readdirSync(path, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() ? [entry.name] : [],
  )
}

export class Deployment {
  readonly account: string
  readonly name: string
  readonly folder: string

  constructor(account: string, name: string) {
    this.account = account
    this.name = name
    this.folder = join(root(), account, name)
  }

  /** Whether this computer has begun to create the witness, and has not seen it answer yet. */
  get isPending(): boolean {
    return existsSync(join(this.folder, "pending"))
  }

  setPending(isPending: boolean): void {
    const path = isPending ? this.#prepare("pending") : join(this.folder, "pending")
    writing(path, () => (isPending ? writeFileSync(path, "") : rmSync(path, { force: true })))
  }

  publicKey(): string | undefined {
    const key = readNodeKey(join(this.folder, "witness.key"))
    return key.kind === "ok" ? key.value.publicKey : undefined
  }

  /** Generates the key if there is none, and returns its file. */
  ensureKey(): string {
    const path = this.#prepare("witness.key")
    if (!existsSync(path)) succeeded(createNodeKey(path))
    return path
  }

  keepKey(text: string): void {
    if (this.publicKey() !== JSON.parse(text).x) this.#keep("witness.key", text)
  }

  credential(): string | undefined {
    const path = join(this.folder, "operator.credential")
    return existsSync(path) ? readSecretInput(path) : undefined
  }

  createCredential(): string {
    const path = this.#prepare("operator.credential")
    succeeded(createCredential(path))
    return readSecretInput(path)
  }

  keepCredential(credential: string): void {
    this.#keep("operator.credential", credential)
  }

  /** A different earlier content stays in a file beside it. */
  #keep(name: string, line: string): void {
    const path = this.#prepare(name)
    writing(path, () => {
      if (existsSync(path) && readFileSync(path, "utf8").trim() === line) return
      if (existsSync(path)) linkSync(path, `${path}.old-${randomBytes(4).toString("hex")}`)
      rmSync(`${path}.new`, { force: true })
      replaceFileNow(path, `${line}\n`, { mode: 0o400, survives: "replacement" })
    })
  }

  #prepare(name: string): string {
    writing(this.folder, () => mkdirSync(this.folder, { recursive: true, mode: 0o700 }))
    return join(this.folder, name)
  }
}

function writing(path: string, write: () => void): void {
  orFail(`${path}: cannot be written`, write)
}
