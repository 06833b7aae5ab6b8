/**
 * `npm run package [-- ARCHITECTURE...]`: writes a Debian package and an archive for other distributions to
 * `dist/packages`, for each architecture.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, relative, resolve } from "node:path"
import packageJson from "../../package.json" with { type: "json" }
import { reasonOf } from "../../protocol/result.ts"
import { type Commit, lastCommit } from "./commit.ts"
import { buildDebianPackage } from "./debian.ts"
import { type Architecture, architectures, install } from "./installation.ts"

const outdir = resolve(import.meta.dirname, "../../dist/packages")
const { version } = packageJson

async function main(names: readonly string[]): Promise<number> {
  const known = Object.keys(architectures) as Architecture[]
  const unknown = names.filter((name) => !known.some((each) => each === name))
  if (unknown.length > 0) {
    process.stderr.write(`unknown architecture ${unknown.join(", ")}: expected ${known.join(" or ")}\n`)
    return 2
  }
  // The packages' directories must be readable by all users.
  process.umask(0o022)
  mkdirSync(outdir, { recursive: true })
  const commit = lastCommit()
  for (const architecture of known.filter((each) => names.length === 0 || names.includes(each))) {
    const debian = await inWorkplace((workplace) =>
      buildDebianPackage({ workplace, outdir, architecture, version, commit, compression: "xz" }),
    )
    const archive = await inWorkplace((workplace) => buildArchive(workplace, architecture, commit))
    for (const path of [debian, archive]) {
      const size = (statSync(path).size / 1_000_000).toFixed(1)
      process.stdout.write(`${relative(process.cwd(), path)}  ${size} MB\n`)
    }
  }
  return 0
}

/** Builds an archive to be unpacked in `/usr/local`. */
async function buildArchive(
  workplace: string,
  architecture: Architecture,
  { time }: Commit,
): Promise<string> {
  await install({ root: workplace, prefix: "/usr/local", architecture, version })
  const path = join(outdir, `quorumbeat-${version}-linux-${architectures[architecture]}.tar.gz`)
  const reproducible = [`--mtime=@${time}`, "--owner=0", "--group=0", "--numeric-owner"]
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

async function inWorkplace<T>(work: (workplace: string) => Promise<T>): Promise<T> {
  const workplace = mkdtempSync(join(tmpdir(), "quorumbeat-root-"))
  try {
    return await work(workplace)
  } finally {
    rmSync(workplace, { recursive: true, force: true })
  }
}

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (cause) {
  process.stderr.write(`the packages were not built: ${reasonOf(cause)}\n`)
  process.exitCode = 1
}
