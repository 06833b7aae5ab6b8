/**
 * The systems on which the gate is tested: a Debian release's kernel with that release's C library, nft and iptables.
 * Their packages come from the mirror that this machine uses. They are unpacked once, and never installed.
 */
import { execFileSync } from "node:child_process"
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Architecture } from "../../../node-agent/packaging/installation.ts"
import { cache, type Image, packFolder, unpackedKernel } from "../image.ts"

export interface System {
  readonly name: string
  readonly suite: string
  readonly architecture: Architecture
  /** The metapackage, as apt takes it. */
  readonly kernel: string
}

export const systems: readonly System[] = [
  { name: "debian-11", suite: "bullseye", architecture: "amd64", kernel: "linux-image-amd64" },
  { name: "debian-12", suite: "bookworm", architecture: "amd64", kernel: "linux-image-amd64" },
  { name: "debian-12-rt", suite: "bookworm", architecture: "amd64", kernel: "linux-image-rt-amd64" },
  { name: "debian-12-arm64", suite: "bookworm", architecture: "arm64", kernel: "linux-image-arm64" },
  { name: "debian-13", suite: "trixie", architecture: "amd64", kernel: "linux-image-amd64" },
  {
    name: "debian-13-backports",
    suite: "trixie",
    architecture: "amd64",
    kernel: "linux-image-amd64/trixie-backports",
  },
  { name: "debian-testing", suite: "forky", architecture: "amd64", kernel: "linux-image-amd64" },
]

const tools = [
  "nftables",
  "iptables",
  "iproute2",
  "kmod",
  "util-linux",
  "busybox",
  "libatomic1",
  "libstdc++6",
  "openssl",
]
/** The guest loads them on demand, as a real machine does. */
const modules = /\/kernel\/(net\/(ipv[46]\/)?netfilter\/[^/]+|.*\/(veth|(lib)?crc32c[^/]*))\.ko/

export function fetchSystem(system: System): Image {
  const folder = join(cache, system.name)
  if (!existsSync(folder)) {
    const partial = `${folder}.new`
    rmSync(partial, { recursive: true, force: true })
    unpackSystem(system, partial)
    renameSync(partial, folder)
  }
  return { kernel: join(folder, "kernel"), archive: join(folder, "root.cpio") }
}

function unpackSystem(system: System, folder: string): void {
  const work = join(folder, "work")
  const apt = privateApt(system, join(work, "apt"))
  const [root, kernel] = [join(work, "root"), join(work, "kernel")]
  unpack(apt, needed(apt, tools), root)
  unpack(apt, kernelParts(apt, system), kernel)
  const [version = ""] = readdirSync(join(kernel, "lib/modules"))
  const files = execFileSync("find", ["-type", "f"], { cwd: kernel, encoding: "utf8" }).split("\n")
  const kept = files.filter((path) => modules.test(path) || /\/modules\.(builtin|order)/.test(path))
  execFileSync("cp", ["--parents", "-t", root, ...kept], { cwd: kernel })
  execFileSync("depmod", ["-b", root, version])
  packFolder(root, join(folder, "root.cpio"))
  const vmlinuz = join(kernel, files.find((path) => path.includes("/vmlinuz")) ?? "vmlinuz")
  if (system.architecture === "amd64") writeFileSync(join(folder, "kernel"), unpackedKernel(vmlinuz))
  else renameSync(vmlinuz, join(folder, "kernel"))
  rmSync(work, { recursive: true })
}

type Apt = (directory: string, ...words: readonly string[]) => string

/** Unpacks only the kernel of a system, with all of its modules, into `root`. */
export function unpackKernel(system: System, root: string): void {
  const apt = privateApt(system, `${root}.apt`)
  unpack(apt, kernelParts(apt, system), root)
  rmSync(`${root}.apt`, { recursive: true })
}

function kernelParts(apt: Apt, { kernel, suite }: System): readonly string[] {
  const [image = "", release = suite] = kernel.split("/")
  return needed(apt, ["-t", release, image]).filter((each) => each.startsWith("linux-"))
}

function needed(apt: Apt, names: readonly string[]): readonly string[] {
  return [...apt(cache, "install", "--simulate", ...names).matchAll(/^Inst (\S+) \((\S+)/gm)].map(
    ([, name, version]) => `${name}=${version}`,
  )
}

/** An apt-get with its own sources and state, for which no package is installed. */
function privateApt({ suite, architecture, kernel }: System, state: string): Apt {
  mkdirSync(join(state, "lists/partial"), { recursive: true })
  const source = `deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror()}`
  const suites = [suite, ...kernel.split("/").slice(1)]
  writeFileSync(join(state, "sources.list"), suites.map((each) => `${source} ${each} main\n`).join(""))
  writeFileSync(join(state, "status"), "")
  const options = [
    `Dir::Etc::sourcelist=${state}/sources.list`,
    "Dir::Etc::sourceparts=-",
    `Dir::State=${state}`,
    `Dir::State::status=${state}/status`,
    `Dir::Cache=${state}`,
    "Dir::Cache::pkgcache=pkgcache.bin",
    `APT::Architecture=${architecture}`,
    `APT::Architectures=${architecture}`,
    "APT::Install-Recommends=false",
    "APT::Sandbox::User=root",
  ].flatMap((option) => ["-o", option])
  const apt: Apt = (cwd, ...words) =>
    execFileSync("apt-get", ["-qq", ...options, ...words], { cwd, encoding: "utf8" })
  apt(state, "update")
  return apt
}

export function mirror(): string {
  const query = ["indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
  const [configured] = execFileSync("apt-get", query, { encoding: "utf8" }).split("\n")
  const found = process.env.DEBIAN_MIRROR || configured
  if (!found) throw new Error("apt knows no Debian mirror; run `apt-get update`, or set DEBIAN_MIRROR")
  return found
}

function unpack(apt: Apt, packages: readonly string[], root: string): void {
  for (const name of ["bin", "sbin", "lib", "lib64"]) {
    mkdirSync(join(root, "usr", name), { recursive: true })
    symlinkSync(`usr/${name}`, join(root, name))
  }
  apt(root, "download", ...packages)
  const extract =
    'dpkg-deb --fsys-tarfile "$0" | tar -x --keep-directory-symlink --exclude=./usr/share --exclude=gconv'
  for (const file of readdirSync(root).filter((name) => name.endsWith(".deb"))) {
    execFileSync("bash", ["-o", "pipefail", "-c", extract, file], { cwd: root })
    rmSync(join(root, file))
  }
}
