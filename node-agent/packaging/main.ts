/**
 * `npm run package [-- ARCHITECTURE...]`: writes Debian packages, and archives for other distributions, to
 * `dist/packages`, for each architecture.
 */
import { mkdirSync, mkdtempSync, rmSync, statSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, relative, resolve } from "node:path"
import packageJson from "../../package.json" with { type: "json" }
import { reasonOf } from "../../protocol/result.ts"
import { buildArchive } from "./archive.ts"
import { lastCommit } from "./commit.ts"
import { buildDebianPackage } from "./debian.ts"
import { type Architecture, architectures } from "./installation.ts"
import { agentPackage, witnessPackage } from "./packages.ts"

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
    for (const each of [agentPackage, witnessPackage]) {
      const options = { package: each, outdir, architecture, version, commit, compression: "xz" } as const
      for (const build of [buildDebianPackage, buildArchive]) {
        const path = await inWorkplace((workplace) => build({ ...options, workplace }))
        const size = (statSync(path).size / 1_000_000).toFixed(1)
        process.stdout.write(`${relative(process.cwd(), path)}  ${size} MB\n`)
      }
    }
  }
  return 0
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
