/** The disk that containers start from: a small Debian with apt, copied from the packages of this machine. */
import { execFileSync } from "node:child_process"
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs"
import { dirname, join, resolve } from "node:path"
import { buildDebianPackage } from "../../../node-agent/packaging/debian.ts"
import { workerdPackages } from "../../../node-agent/packaging/installation.ts"
import type { Package } from "../../../node-agent/packaging/packages.ts"
import packageJson from "../../../package.json" with { type: "json" }
import {
  basePackages,
  commit,
  dependenciesOf,
  installPackages,
  unpackPackages,
} from "../../vm/debian-image.ts"
import type { Workplace } from "../cluster/workplace.ts"

const tools = [
  "apt",
  "bash",
  "base-files",
  "base-passwd",
  "bsdutils",
  "findutils",
  "hostname",
  "iproute2",
  "mawk",
  "systemd-sysv",
  "nftables",
  "tar",
  "gzip",
]

export interface Software {
  /** Debian packages of this machine whose files are copied, with their dependencies. */
  readonly copied?: readonly string[]
  /** The same, but each container then runs their scripts in this order, which start their services. */
  readonly configured?: readonly string[]
  /** Packages that are downloaded and unpacked, without their dependencies. */
  readonly fetched?: readonly string[]
}

export function makeImage(root: string, { copied = [], configured = [], fetched = [] }: Software): void {
  const at = (path: string): string => join(root, path)
  mkdirSync(root)
  installPackages(root, dependenciesOf([...basePackages, ...tools, ...copied, ...configured]))
  unpackPackages(root, fetched)
  const folders = ["dev", "proc", "sys", "run", "tmp", "root", "var/log", "var/tmp", "etc/ssl/certs"]
  for (const folder of folders) mkdirSync(at(folder), { recursive: true })
  chmodSync(at("tmp"), 0o1777)
  for (const file of ["passwd", "group"])
    copyFileSync(`/usr/share/base-passwd/${file}.master`, at(`etc/${file}`))
  for (const file of ["hosts", "machine-id"]) writeFileSync(at(`etc/${file}`), "")
  symlinkSync("mawk", at("usr/bin/awk"))
  symlinkSync("/lib/systemd/system/multi-user.target", at("etc/systemd/system/default.target"))
  for (const unit of ["console-getty.service", "timers.target"])
    symlinkSync("/dev/null", at(`etc/systemd/system/${unit}`))
  execFileSync("ldconfig", ["-r", root])
  for (const name of configured) unconfigure(root, name)
}

/** Leaves the package as `dpkg --unpack` does. */
function unconfigure(root: string, name: string): void {
  const listed = execFileSync("dpkg-query", ["--control-path", name], { encoding: "utf8" })
  for (const file of listed.split("\n").filter((path) => /\.(postinst|config|templates)$/.test(path)))
    copyFileSync(file, join(root, file))
  const status = join(root, "var/lib/dpkg/status")
  const installed = `Package: ${name}\nStatus: install ok installed\n`
  writeFileSync(
    status,
    readFileSync(status, "utf8").replace(installed, installed.replace("installed", "unpacked")),
  )
}

/** Builds a package into `outdir` as `npm run package` does, but without compression. */
export function buildPackage(
  { directory, program }: Workplace,
  built: Package,
  outdir: string,
): Promise<string> {
  const modules = resolve(import.meta.dirname, "../../../node_modules")
  const architecture = process.arch === "arm64" ? "arm64" : "amd64"
  return buildDebianPackage({
    ...{ package: built, architecture, version: packageJson.version, commit, compression: "none", outdir },
    workplace: mkdtempSync(join(directory, "contents-")),
    built: dirname(program),
    node: join(modules, `node-linux-${process.arch}`),
    workerd: join(modules, workerdPackages[architecture]),
  })
}
