/** Builds the archive of a package, for other distributions. It is unpacked in `/usr/local`. */
import { execFileSync } from "node:child_process"
import { readdirSync } from "node:fs"
import { join, relative } from "node:path"
import { architectures } from "./installation.ts"
import type { PackageOptions } from "./packages.ts"

/** Returns the path of the archive. */
export async function buildArchive(options: PackageOptions): Promise<string> {
  const {
    package: { name, install },
    workplace,
    outdir,
    architecture,
    version,
    commit,
  } = options
  await install({ ...options, root: workplace, prefix: "/usr/local" })
  const path = join(outdir, `${name}-${version}-linux-${architectures[architecture]}.tar.gz`)
  const reproducible = [`--mtime=@${commit.time}`, "--owner=0", "--group=0", "--numeric-owner"]
  // Omit directories, because unpacking them would modify the existing ones.
  const root = join(workplace, "usr/local")
  const files = readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => !entry.isDirectory())
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
  execFileSync("tar", ["-czf", path, ...reproducible, "-C", root, "-T", "-"], {
    input: files.sort().join("\n"),
  })
  return path
}
