/**
 * The apt and the dnf part of a repository. Each is one folder with the packages of all versions and
 * architectures, and a signed index. Files are prepared in a staging folder and then renamed, so a web
 * server never serves half a file.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { compressed } from "../installation.ts"
import { pathOf, type Tool } from "../tools.ts"
import { publicKey, type SigningKey, sign } from "./signing-key.ts"

export interface Format {
  /** The packages' file extension, and the name of their folder. */
  readonly name: "deb" | "rpm"
  readonly tools: readonly Tool[]
  /** Whether two files are the same build, signed or not. Throws if `built` is damaged. */
  readonly isSame: (built: string, published: string) => boolean
  /** Checks a copy of a package and signs it, where the format signs packages. */
  readonly prepare: (file: string, key: SigningKey) => void
  readonly index: (folder: string, staging: string, key: SigningKey) => void
  /** The commands that install the agent on a node. */
  readonly instructions: (url: string) => string
}

export const keyFile = "quorumbeat.asc"
export const repoFile = "quorumbeat.repo"

const apt: Format = {
  name: "deb",
  tools: ["apt-ftparchive", "dpkg-deb"],
  isSame: (built, published) => readFileSync(built).equals(readFileSync(published)),
  prepare: (file) => void run("dpkg-deb", ["--contents", file]),
  index(folder, staging, key) {
    const packages = run("apt-ftparchive", ["packages", "."], folder)
    writeFileSync(join(staging, "Packages"), packages)
    writeFileSync(join(staging, "Packages.gz"), compressed(packages))
    const fields = ["Origin", "Label"].flatMap((field) => [
      "-o",
      `APT::FTPArchive::Release::${field}=Quorumbeat`,
    ])
    writeFileSync(join(staging, "Release"), run("apt-ftparchive", [...fields, "release", "."], staging))
    sign(key, "--clearsign", join(staging, "Release"), join(staging, "InRelease"))
    move(["Packages", "Packages.gz", "InRelease"], staging, folder)
  },
  instructions: (url) => `Debian, Ubuntu:
  curl -fsSLo /usr/share/keyrings/${keyFile} ${url}/${keyFile}
  echo 'deb [signed-by=/usr/share/keyrings/${keyFile}] ${url}/deb ./' >/etc/apt/sources.list.d/quorumbeat.list
  apt update && apt install quorumbeat`,
}

const dnf: Format = {
  name: "rpm",
  tools: ["rpm", "rpmsign", "createrepo_c"],
  isSame: (built, published) => headerDigest(built) === headerDigest(published),
  prepare(file, { fingerprint }) {
    const macros = [`__gpg ${pathOf("gpg")}`, `_gpg_name ${fingerprint}`, "_gpg_digest_algo sha256"]
    run("rpm", ["--checksig", "--nosignature", file])
    run("rpmsign", [...macros.flatMap((macro) => ["--define", macro]), "--addsign", file])
  },
  index(folder, staging, key) {
    run("createrepo_c", ["--no-database", "--general-compress-type=gz", "--outputdir", staging, folder])
    const from = join(staging, "repodata")
    const to = join(folder, "repodata")
    sign(key, "--detach-sign", join(from, "repomd.xml"), join(from, "repomd.xml.asc"))
    // zypper looks for the key here.
    writeFileSync(join(from, "repomd.xml.key"), publicKey(key))
    mkdirSync(to, { recursive: true })
    // The other names start with a checksum, so repomd.xml comes after the files that it lists.
    move(readdirSync(from).sort(), from, to)
  },
  instructions: (url) => `RHEL and its relatives:
  curl -fsSLo /etc/yum.repos.d/${repoFile} ${url}/${repoFile}
  dnf install quorumbeat

SUSE:
  zypper addrepo --refresh ${url}/${repoFile}
  zypper install quorumbeat`,
}

export const formats: readonly Format[] = [apt, dnf]

/** The repository's description for dnf and zypper. */
export function repoText(url: string): string {
  return `[quorumbeat]
name=Quorumbeat
baseurl=${url}/rpm
enabled=1
gpgcheck=1
repo_gpgcheck=1
gpgkey=${url}/${keyFile}
`
}

/** The header has the digest of each file, and signing does not change it. */
function headerDigest(file: string): string {
  return run("rpm", ["--query", "--nosignature", "--queryformat", "%{SHA256HEADER}", "--package", file])
}

function move(names: readonly string[], from: string, to: string): void {
  for (const name of names) renameSync(join(from, name), join(to, name))
}

function run(tool: Tool, words: readonly string[], cwd?: string): string {
  return execFileSync(tool, words, { cwd, encoding: "utf8", stdio: ["inherit", "pipe", "pipe"] })
}
