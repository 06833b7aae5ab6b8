/** Options for building packages quickly in tests, and stand-ins for what is slow to pack or is missing here. */
import { execFileSync } from "node:child_process"
import { cpSync, mkdtempSync, writeFileSync } from "node:fs"
import { dirname, join, resolve } from "node:path"
import { workerdPackages } from "../../node-agent/packaging/installation.ts"
import type { CompressedOptions, Package } from "../../node-agent/packaging/packages.ts"
import type { Workplace } from "../support/cluster/workplace.ts"
import { commit } from "./debian-image.ts"

const modules = resolve(import.meta.dirname, "../../node_modules")
const architecture = process.arch === "arm64" ? "arm64" : "amd64"

/** For this machine's architecture, without compression. */
export function packageOptions(workplace: Workplace, what: Package, version: string): CompressedOptions {
  return {
    ...{ package: what, architecture, version, commit, compression: "none" },
    workplace: mkdtempSync(join(workplace.directory, "contents-")),
    outdir: workplace.directory,
    built: dirname(workplace.program),
    node: join(modules, `node-linux-${process.arch}`),
    workerd: join(modules, workerdPackages[architecture]),
  }
}

/** Options that pack /bin/true in place of Node and workerd. */
export function smallRuntimes({ directory }: Workplace): { readonly node: string; readonly workerd: string } {
  const folder = mkdtempSync(join(directory, "runtimes-"))
  for (const name of ["node", "workerd"]) cpSync("/bin/true", join(folder, "bin", name))
  writeFileSync(join(folder, "LICENSE"), "A stand-in.\n")
  return { node: folder, workerd: folder }
}

/**
 * Builds an RPM without files that stands for a distribution's base system. It provides what rpm's own dependency
 * generator finds in this machine's C and C++ libraries. Returns its path.
 */
export function baseSystemRpm({ directory }: Workplace): string {
  const find = "ldconfig -p | grep -oE '/.*/(libatomic.so.1|libc.so.6|libgcc_s.so.1|libstdc\\+\\+.so.6)$'"
  const libraries = execFileSync("sh", ["-c", `${find} | /usr/lib/rpm/elfdeps --provides`], {
    encoding: "utf8",
  })
  const provides = [...libraries.trim().split("\n"), "/bin/sh", "systemd", "openssl", "system-release"]
  const head = "Name: base\nVersion: 1\nRelease: 1\nSummary: Base\nLicense: none"
  const spec = join(directory, "base.spec")
  writeFileSync(
    spec,
    `${head}\n${provides.map((each) => `Provides: ${each}\n`).join("")}%description\n%files\n`,
  )
  const macros = [`_topdir ${directory}/base`, `_rpmdir ${directory}`, "_rpmfilename base.rpm"]
  execFileSync("rpmbuild", ["-bb", ...macros.flatMap((macro) => ["--define", macro]), spec], {
    stdio: "pipe",
  })
  return join(directory, "base.rpm")
}
