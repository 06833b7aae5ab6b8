/**
 * `npm run repository`: adds the built packages to a signed apt and dnf repository of static files.
 * Earlier versions stay. A run that was interrupted can be repeated.
 */
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs"
import { join, resolve } from "node:path"
import { parseArgs } from "node:util"
import { reasonOf } from "../../../protocol/result.ts"
import { packagesDirectory } from "../packages.ts"
import { missingTools } from "../tools.ts"
import { type Format, formats, keyFile, repoFile, repoText } from "./formats.ts"
import { publicKey, type SigningKey, signingKey } from "./signing-key.ts"

const usage = `usage: npm run repository -- DIRECTORY --url URL [--key KEY] [--packages DIRECTORY]
  --url       where the nodes will find DIRECTORY, for example https://packages.example.net/quorumbeat
  --key       a key in your GnuPG keyring (default: the repository's key, which the first run creates)
  --packages  where the packages are (default: dist/packages)`

interface Request {
  readonly directory: string
  readonly url: string
  readonly key: string | undefined
  readonly packages: string
}

function requestOf(args: string[]): Request {
  const options = { url: { type: "string" }, key: { type: "string" }, packages: { type: "string" } } as const
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true })
  const [directory, ...more] = positionals
  if (!directory || more.length > 0) throw new Error("expected one directory")
  if (values.url === undefined) throw new Error("--url is missing")
  // The URL becomes part of shell commands and of apt's and dnf's configuration.
  if (!/^https?:\/\/[\w.:[\]-]+(\/[\w.~%+/-]*)?$/.test(values.url))
    throw new Error("--url must be an http or https URL without a password, query or special characters")
  // npm runs its scripts in the clone, wherever the user is.
  const from = process.env.INIT_CWD ?? "."
  return {
    directory: resolve(from, directory),
    url: values.url.replace(/\/+$/, ""),
    key: values.key,
    packages: resolve(from, values.packages ?? packagesDirectory),
  }
}

function publish(request: Request): void {
  const { directory, url, packages } = request
  if (formats.every((format) => packagesIn(packages, format).length === 0))
    throw new Error(`${packages} has no packages: run npm run package first`)
  const used = formats.filter((format) =>
    [packages, join(directory, format.name)].some((folder) => packagesIn(folder, format).length > 0),
  )
  const missing = missingTools(["gpg", ...used.flatMap(({ tools }) => tools)])
  if (missing !== undefined) throw new Error(missing)
  for (const format of used) refuseReplacements(request, format)
  const key = signingKey(request.key, join(directory, keyFile))
  if (key.isNew)
    print(
      `Created a key without a passphrase. Back it up: gpg --armor --export-secret-keys ${key.fingerprint}`,
    )
  // The web server must be able to read everything.
  process.umask(0o022)
  put(directory, keyFile, publicKey(key))
  for (const format of used) addPackages(request, format, key)
  if (used.some(({ name }) => name === "rpm")) put(directory, repoFile, repoText(url))
  const instructions = used.map((format) => format.instructions(url)).join("\n\n")
  const text = `The key's fingerprint is ${key.fingerprint}. On each node, as root:\n\n${instructions}`
  put(directory, "README.txt", `${text}\n`)
  print(`Serve ${directory} at ${url}. Its README.txt has the following lines.\n${text}`)
}

/** Nodes that have a version would never get another build of it, so they would differ from the others. */
function refuseReplacements({ directory, packages }: Request, format: Format): void {
  for (const name of packagesIn(packages, format)) {
    const published = join(directory, format.name, name)
    if (existsSync(published) && !format.isSame(join(packages, name), published))
      throw new Error(`${published} is another build of this version: raise the version, or delete that file`)
  }
}

function addPackages({ directory, packages }: Request, format: Format, key: SigningKey): void {
  const folder = join(directory, format.name)
  mkdirSync(folder, { recursive: true })
  for (const name of packagesIn(packages, format).filter((each) => !existsSync(join(folder, each)))) {
    withStaging(directory, (staging) => {
      const copy = join(staging, name)
      copyFileSync(join(packages, name), copy)
      chmodSync(copy, 0o644)
      format.prepare(copy, key)
      renameSync(copy, join(folder, name))
    })
    print(`Added ${name}`)
  }
  withStaging(directory, (staging) => format.index(folder, staging, key))
}

function packagesIn(folder: string, { name }: Format): readonly string[] {
  const files = existsSync(folder) ? readdirSync(folder) : []
  return files.filter((file) => file.endsWith(`.${name}`)).sort()
}

function put(directory: string, name: string, text: string): void {
  withStaging(directory, (staging) => {
    writeFileSync(join(staging, name), text)
    renameSync(join(staging, name), join(directory, name))
  })
}

/** The folder has a fixed name, so that the next run removes what an interrupted one left. */
function withStaging(directory: string, work: (staging: string) => void): void {
  const staging = join(directory, ".staging")
  rmSync(staging, { recursive: true, force: true })
  mkdirSync(staging, { recursive: true })
  try {
    work(staging)
  } finally {
    rmSync(staging, { recursive: true, force: true })
  }
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

let request: Request | undefined
try {
  request = requestOf(process.argv.slice(2))
  publish(request)
} catch (cause) {
  process.stderr.write(`${reasonOf(cause).trim()}\n${request === undefined ? `${usage}\n` : ""}`)
  process.exitCode = request === undefined ? 2 : 1
}
