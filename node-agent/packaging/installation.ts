/**
 * The installed files: the agent with a bundled Node, so it needs neither npm nor a system Node, and its
 * supporting files, and what a witness needs besides. All formats contain the same files, under their prefix.
 */
import {
  chmodSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs"
import { tmpdir } from "node:os"
import { basename, dirname, join, relative, resolve } from "node:path"
import { gzipSync } from "node:zlib"
import { agentBundles, build } from "../build.ts"
import { completions } from "./completions.ts"
import { licences, witnessLicences } from "./licences.ts"
import { manualPages } from "./manual.ts"
import { unpackNpmPackage } from "./npm-package.ts"

/** Maps Debian's architecture names to npm's. */
export const architectures = { amd64: "x64", arm64: "arm64" } as const
export type Architecture = keyof typeof architectures

export const workerdPackages = {
  amd64: "@cloudflare/workerd-linux-64",
  arm64: "@cloudflare/workerd-linux-arm64",
} as const

export interface Installation {
  /** The staging directory that represents `/`. */
  readonly root: string
  /** `/usr` for a distribution package, `/usr/local` for a manual installation. */
  readonly prefix: "/usr" | "/usr/local"
  readonly architecture: Architecture
  readonly version: string
  /** Directory with the built program. If omitted, the program is built. */
  readonly built?: string | undefined
  /** Directory with the Node package as installed by npm. If omitted, it is fetched from the registry. */
  readonly node?: string | undefined
  /** The same for the package with workerd's binary. */
  readonly workerd?: string | undefined
}

/** Not `node`, because Debian expects scripts for `node` to use its own package. */
const runtimeName = "quorumbeat-node"

const sources = resolve(import.meta.dirname, "../..")

export async function install(installation: Installation): Promise<void> {
  const { root, prefix, version } = installation
  const own = join(root, prefix)
  const program = join(own, "lib/quorumbeat")
  await installProgram(program, installation)
  mkdirSync(join(own, "bin"), { recursive: true })
  symlinkSync("../lib/quorumbeat/quorumbeat.js", join(own, "bin/quorumbeat"))
  for (const name of ["quorumbeat.service", "quorumbeat-gate-watcher.service", "quorumbeat-qnetd.service"])
    installUnit(name, installation)
  for (const [name, text] of await manualPages(version))
    write(join(own, `share/man/man${name.at(-1)}/${name}.gz`), compressed(text))
  const roles = join(import.meta.dirname, "ansible")
  for (const path of readdirSync(roles, { recursive: true, encoding: "utf8" }))
    if (path.endsWith(".yml"))
      write(join(own, "share/doc/quorumbeat/ansible", path), readFileSync(join(roles, path)))
  const { bash, zsh, fish } = await completions()
  const zshFolder = prefix === "/usr" ? "vendor-completions" : "site-functions"
  write(join(own, "share/bash-completion/completions/quorumbeat"), bash)
  write(join(own, "share/zsh", zshFolder, "_quorumbeat"), zsh)
  write(join(own, "share/fish/vendor_completions.d/quorumbeat.fish"), fish)
  for (const name of ["alerts.yml", "dashboard.json"])
    write(
      join(own, "share/quorumbeat", name),
      readFileSync(join(import.meta.dirname, "monitoring", name), "utf8"),
    )
  installDocuments(join(own, "share/doc/quorumbeat"))
}

/** The documents keep their paths and are not compressed, so that the links between them work. */
function installDocuments(to: string): void {
  const pages = readdirSync(join(sources, "docs"), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(sources, join(entry.parentPath, entry.name)))
  const others = [
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "LICENSE",
    "protocol/SPEC.md",
    "worker/openapi.json",
  ]
  for (const path of [...pages, ...others]) write(join(to, path), readFileSync(join(sources, path)))
}

/** Adds workerd and the witness's service to the files of `install`. */
export async function installWitness(installation: Installation): Promise<void> {
  const { root, prefix, architecture, workerd } = installation
  const own = join(root, prefix)
  const workplace = mkdtempSync(join(tmpdir(), "quorumbeat-package-"))
  try {
    if (workerd === undefined) unpackNpmPackage(workerdPackages[architecture], workplace)
    cpSync(join(workerd ?? workplace, "bin/workerd"), join(own, "lib/quorumbeat/workerd"))
    chmodSync(join(own, "lib/quorumbeat/workerd"), 0o755)
  } finally {
    rmSync(workplace, { recursive: true, force: true })
  }
  installUnit("quorumbeat-witness.service", installation)
  const user = readFileSync(join(import.meta.dirname, "quorumbeat-witness.sysusers"), "utf8")
  write(join(own, "lib/sysusers.d/quorumbeat-witness.conf"), user)
  write(join(own, "share/doc/quorumbeat-witness/copyright"), witnessLicences)
}

function installUnit(name: string, { root, prefix }: Installation): void {
  const unit = readFileSync(join(import.meta.dirname, name), "utf8")
  write(join(root, prefix, "lib/systemd/system", name), unit.replaceAll("/usr/bin", `${prefix}/bin`))
}

async function installProgram(
  to: string,
  { prefix, architecture, built, node }: Installation,
): Promise<void> {
  const workplace = mkdtempSync(join(tmpdir(), "quorumbeat-package-"))
  try {
    const dist = built ?? join(workplace, "dist")
    if (built === undefined) await build({ outdir: dist })
    mkdirSync(to, { recursive: true })
    for (const name of [...agentBundles, "witness.js", "dashboard"])
      cpSync(join(dist, name), join(to, name), { recursive: true })
    const entry = readFileSync(join(dist, "quorumbeat.js"), "utf8")
    write(join(to, "quorumbeat.js"), entry.replace(/^#!.*/, `#!${prefix}/lib/quorumbeat/${runtimeName}`))
    chmodSync(join(to, "quorumbeat.js"), 0o755)
    write(join(to, "package.json"), `${JSON.stringify({ type: "module" })}\n`)
    const runtime = node ?? join(workplace, "runtime")
    if (node === undefined) unpackNpmPackage(`node-linux-${architectures[architecture]}`, runtime)
    write(join(dirname(dirname(to)), "share/doc/quorumbeat/copyright"), licences(runtime))
    cpSync(join(runtime, "bin/node"), join(to, runtimeName))
    chmodSync(join(to, runtimeName), 0o755)
    for (const name of koffiPackages(architecture)) {
      const unpacked = join(workplace, "koffi", basename(name))
      unpackNpmPackage(name, unpacked)
      copyRuntimeFiles(unpacked, join(to, "node_modules", name))
    }
  } finally {
    rmSync(workplace, { recursive: true, force: true })
  }
}

/** The library that calls C functions, and its native part. */
export function koffiPackages(architecture: Architecture): readonly string[] {
  return ["koffi", `@koromix/koffi-linux-${architectures[architecture]}`]
}

/** Omits sources, documentation and the musl library, because Node itself does not run on musl. */
export function copyRuntimeFiles(from: string, to: string): void {
  for (const entry of readdirSync(from, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name).slice(from.length + 1)
    if (!entry.isFile() || !/\.(c?js|node)$|^package\.json$/.test(path)) continue
    if (/^(doc|vendor)\/|^musl_|^cnoke\.|\/trampolines\./.test(path)) continue
    mkdirSync(dirname(join(to, path)), { recursive: true })
    cpSync(join(from, path), join(to, path))
    chmodSync(join(to, path), 0o644)
  }
}

export function write(path: string, content: string | Buffer): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content, { mode: 0o644 })
}

export function compressed(text: string): Buffer {
  return gzipSync(text, { level: 9 })
}
