/**
 * A small Debian: systemd, dpkg and what they depend on, copied from the packages of this machine. It runs
 * `guest-package.sh` with two versions of the agent's package. A virtual machine gets it as one archive that stays in memory.
 */
import { execFileSync } from "node:child_process"
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs"
import { dirname, join, resolve } from "node:path"
import { buildDebianPackage } from "../../node-agent/packaging/debian.ts"
import { agentPackage } from "../../node-agent/packaging/packages.ts"
import { type Enrolment, writeToken } from "../../node-agent/qnetd/host/enrolment.ts"
import type { Workplace } from "../support/cluster/workplace.ts"
import { fetchKernel, fetchPackages, type Image, kernelFile, packFolder } from "./image.ts"

const wanted = ["systemd", "dpkg", "init-system-helpers", "coreutils", "dash", "sed", "grep", "util-linux"]
/** Essential packages, which no package declares as a dependency. */
const essential = ["perl-base", "libc-bin", "diffutils"]
const libraries = ["libatomic1", "libc6", "libstdc++6", "libgcc-s1"]
export const basePackages = [...wanted, ...essential, ...libraries]

const scenario = `[Unit]
After=multi-user.target
[Service]
Type=oneshot
TimeoutStartSec=infinity
ExecStart=/packages/guest-package.sh
`

const cluster = `cluster = "vm"
version = 1
profile = "relaxed"

[[site]]
name = "here"
tie_breaker = "a2"

[[node]]
id = 1
name = "a1"
site = "here"
links = ["127.0.0.1"]
public_key = "KEY-OF-A1"

[[node]]
id = 2
name = "a2"
site = "here"
links = ["127.0.0.2"]
public_key = "KEY-OF-A2"

[[service]]
name = "job"

[[service.resource]]
kind = "command"
name = "job"
start = ["/packages/job-of-node.sh", "start"]
stop = ["/packages/job-of-node.sh", "stop"]
monitor = ["/packages/job-of-node.sh", "monitor"]
`

/** For a Corosync cluster that does not exist. */
const enrolment: Enrolment = {
  ...{ format: 1, corosync_cluster: "vm", cluster: "vm", url: "http://127.0.0.1:8787" },
  ...{ public_key: "A".repeat(43), witness: "none", version: 1, checksum: "none", secret: "A".repeat(43) },
}

export async function makeDebianImage(workplace: Workplace): Promise<Image> {
  fetchKernel()
  // The machine has all of it in its memory.
  const { root } = await makeDebian(workplace, "gzip")
  const archive = join(workplace.directory, "debian.cpio")
  packFolder(root, archive)
  return { kernel: kernelFile(), archive }
}

export interface SmallDebian {
  /** Folder that stands for `/`. */
  readonly root: string
  /** The agent's package, and what was packed. */
  readonly file: string
  readonly contents: string
}

export const commit = { author: "Maintainers <maintainers@quorumbeat.example>", time: 1_700_000_000 }
const node = resolve(import.meta.dirname, `../../node_modules/node-linux-${process.arch}`)

/** `compression` is that of the packages in it. `more` are further Debian packages of this machine. */
export async function makeDebian(
  { directory, program }: Workplace,
  compression: "gzip" | "none",
  more: readonly string[] = [],
): Promise<SmallDebian> {
  const root = join(directory, "debian")
  mkdirSync(root)
  installPackages(root, dependenciesOf([...basePackages, ...more]))
  const packages = join(root, "packages")
  mkdirSync(packages)
  const contents = join(directory, "contents")
  mkdirSync(contents)
  const built = await buildDebianPackage({
    package: agentPackage,
    ...{ workplace: contents, outdir: directory, built: dirname(program), node, compression, commit },
    ...{ architecture: process.arch === "arm64" ? "arm64" : "amd64", version: "0.0.1" },
  })
  const file = join(packages, "old.deb")
  renameSync(built, file)
  const control = join(contents, "DEBIAN/control")
  const description = readFileSync(control, "utf8")
  writeFileSync(control, description.replace("Version: 0.0.1", "Version: 0.0.2"))
  const build = ["--root-owner-group", `-Z${compression}`, "-z1", "--build"]
  execFileSync("dpkg-deb", [...build, contents, join(packages, "new.deb")], {
    stdio: ["ignore", "ignore", "inherit"],
  })
  writeFileSync(control, description)
  for (const name of ["guest-package.sh", "job-of-node.sh"]) {
    copyFileSync(join(import.meta.dirname, name), join(packages, name))
    chmodSync(join(packages, name), 0o755)
  }
  writeFileSync(join(packages, "cluster.toml"), cluster)
  writeFileSync(join(packages, "qnetd.token"), writeToken(enrolment))
  configure(root)
  return { root, file, contents }
}

/** The files of an installed Debian, in place of the packages' own scripts. */
function configure(root: string): void {
  const file = (path: string, text: string) => writeFileSync(join(root, path), text)
  for (const folder of ["dev", "proc", "sys", "run", "tmp", "root", "var/log"])
    mkdirSync(join(root, folder), { recursive: true })
  const units = join(root, "etc/systemd/system")
  mkdirSync(join(units, "multi-user.target.wants"), { recursive: true })
  file("etc/passwd", "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n")
  file("etc/group", "root:x:0:\nadm:x:4:\ntty:x:5:\nnogroup:x:65534:\n")
  file("etc/hostname", "a1\n")
  file("etc/os-release", "ID=debian\n")
  file("etc/machine-id", `${"0123456789abcdef".repeat(2)}\n`)
  // In software emulation on a busy machine, everything takes many times as long.
  file("etc/systemd/system.conf", "[Manager]\nDefaultTimeoutStartSec=15min\n")
  file("etc/systemd/system/scenario.service", scenario)
  symlinkSync("../scenario.service", join(units, "multi-user.target.wants/scenario.service"))
  symlinkSync("/lib/systemd/system/multi-user.target", join(units, "default.target"))
  // The serial line is for the scenario.
  symlinkSync("/dev/null", join(units, "serial-getty@ttyS0.service"))
  symlinkSync("/lib/systemd/systemd", join(root, "init"))
  if (!existsSync(join(root, "bin/sh"))) symlinkSync("dash", join(root, "bin/sh"))
  execFileSync("ldconfig", ["-r", root])
}

/** Installed packages, with everything that they depend on. */
export function dependenciesOf(names: readonly string[]): readonly string[] {
  const fields = ["db:Status-Abbrev", "Package", "Provides", "Pre-Depends", "Depends"]
  const format = `${fields.map((field) => `\${${field}}`).join("\t")}\n`
  const packages = execFileSync("dpkg-query", ["--show", `--showformat=${format}`], { encoding: "utf8" })
    .split("\n")
    .filter((line) => line.startsWith("ii"))
    .map((line) => {
      const [, name = "", provided = "", ...needed] = line.split("\t")
      return { name, provides: [name, ...namesIn(provided)], needs: needed.flatMap(namesIn) }
    })
  const found = new Set(names)
  // Names are added while the loop runs: what a found package needs.
  for (const name of found)
    for (const { provides, needs } of packages)
      if (provides.includes(name)) for (const each of needs) found.add(each)
  return packages.filter(({ provides }) => provides.some((each) => found.has(each))).map(({ name }) => name)
}

/** In a field of dpkg: `a (>= 1), b | c:any`. */
function namesIn(field: string): readonly string[] {
  return field.split(/[,|]/).flatMap((each) => /[\w.+-]+/.exec(each) ?? [])
}

/** Their files, and what dpkg must know of them. */
export function installPackages(root: string, names: readonly string[]): void {
  const paths = execFileSync("dpkg-query", ["-L", ...names], { encoding: "utf8", maxBuffer: 1 << 26 })
  const isNeeded = (path: string) =>
    path.startsWith("/") &&
    path !== "/." &&
    !/^\/usr\/share\/(doc|man|locale|info|lintian)/.test(path) &&
    existsSync(path)
  const list = [...new Set(paths.split("\n"))].filter(isNeeded)
  const archive = execFileSync("tar", ["-cf", "-", "--no-recursion", "-C", "/", "-T", "-"], {
    input: list.map((path) => `.${path}`).join("\n"),
    maxBuffer: 1 << 30,
  })
  // What /bin and others link to comes after the first files in them.
  for (const folder of ["bin", "lib", "lib64", "sbin"])
    mkdirSync(join(root, "usr", folder), { recursive: true })
  execFileSync("tar", ["-xf", "-", "-C", root], { input: archive })
  const database = join(root, "var/lib/dpkg")
  for (const folder of ["info", "updates", "triggers"]) mkdirSync(join(database, folder), { recursive: true })
  writeFileSync(
    join(database, "status"),
    execFileSync("dpkg-query", ["-s", ...names], { maxBuffer: 1 << 26 }),
  )
  for (const name of names) writeFileSync(join(database, "info", `${name}.list`), "/.\n")
}

/** Adds the files of packages that this machine need not have, for example because they would start a server. */
export function unpackPackages(root: string, names: readonly string[]): void {
  if (names.length === 0) return
  const merge = 'tar -cf - . | tar -xf - --keep-directory-symlink -C "$0"'
  execFileSync("sh", ["-c", merge, root], { cwd: fetchPackages(names.join("+"), names) })
}
