/** Builds a Debian package from the installed files, a control file and the scripts in `debian/NAME/`. */
import { execFileSync } from "node:child_process"
import { createHash } from "node:crypto"
import { chmodSync, mkdirSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import type { Commit } from "./commit.ts"
import { compressed, write } from "./installation.ts"
import { type CompressedOptions, installOptionsFile, type Package } from "./packages.ts"

export type DebianOptions = CompressedOptions

const levels = { xz: 2, gzip: 1, none: 0 } as const

/** Returns the path of the package. */
export async function buildDebianPackage(options: DebianOptions): Promise<string> {
  const { workplace: root, outdir, architecture, version, commit, compression } = options
  const { name, install } = options.package
  const textOf = (file: string): string =>
    readFileSync(join(import.meta.dirname, "debian", name, file), "utf8")
  await install({ ...options, root, prefix: "/usr" })
  if (name === "quorumbeat") mkdirSync(join(root, "etc/quorumbeat"), { recursive: true })
  installOptionsFile(name, root)
  write(join(root, "usr/share/lintian/overrides", name), textOf("lintian-overrides"))
  write(join(root, "usr/share/doc", name, "changelog.gz"), compressed(changelog(version, commit)))
  for (const script of [...(name === "quorumbeat" ? ["preinst"] : []), "postinst", "prerm", "postrm"]) {
    write(join(root, "DEBIAN", script), textOf(script))
    chmodSync(join(root, "DEBIAN", script), 0o755)
  }
  write(join(root, "DEBIAN/conffiles"), `/etc/default/${name}\n`)
  const files = filesIn(root)
  const bytes = files.reduce((sum, file) => sum + readFileSync(join(root, file)).length, 0)
  write(join(root, "DEBIAN/md5sums"), files.map((file) => checksumLine(root, file)).join(""))
  write(join(root, "DEBIAN/control"), control(options, Math.ceil(bytes / 1024)))
  const path = join(outdir, `${name}_${version}_${architecture}.deb`)
  execFileSync(
    "dpkg-deb",
    ["--root-owner-group", `-Z${compression}`, `-z${levels[compression]}`, "--build", root, path],
    {
      env: { ...process.env, SOURCE_DATE_EPOCH: String(commit.time) },
      stdio: ["ignore", "ignore", "inherit"],
    },
  )
  return path
}

function relations(name: Package["name"], version: string): string {
  return name === "quorumbeat"
    ? `Depends: libatomic1, libc6 (>= 2.28), libgcc-s1, libstdc++6 (>= 8)
Recommends: nftables
Suggests: bind9-dnsutils, fence-agents, resource-agents`
    : `Depends: quorumbeat (= ${version}), libc6 (>= 2.28), openssl, systemd | systemd-sysusers
Recommends: ca-certificates`
}

function control(options: DebianOptions, kilobytes: number): string {
  const { version, architecture, commit } = options
  const { name, summary, description } = options.package
  const lines = description.split("\n").map((line) => ` ${line || "."}`)
  return `Package: ${name}
Version: ${version}
Architecture: ${architecture}
Maintainer: ${commit.author}
Installed-Size: ${kilobytes}
${relations(name, version)}
Section: admin
Priority: optional
Description: ${summary}
${lines.join("\n")}
`
}

function changelog(version: string, { author, time }: Commit): string {
  const date = new Date(time * 1000).toUTCString().replace("GMT", "+0000")
  return `quorumbeat (${version}) unstable; urgency=medium

  * See /usr/share/doc/quorumbeat/CHANGELOG.md.

 -- ${author}  ${date}
`
}

/** Paths of all files that the package installs. */
function filesIn(root: string): readonly string[] {
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name).slice(root.length + 1))
    .filter((path) => !path.startsWith("DEBIAN/"))
    .sort()
}

function checksumLine(root: string, file: string): string {
  return `${createHash("md5")
    .update(readFileSync(join(root, file)))
    .digest("hex")}  ${file}\n`
}
