/**
 * `npm run package [-- WORD...]`: writes Debian packages, RPMs, and archives for other distributions, to
 * `dist/packages`. The words choose architectures and formats. A format whose tool is missing is skipped
 * with a note, unless it was asked for.
 */
import { mkdirSync, mkdtempSync, rmSync, statSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, relative } from "node:path"
import packageJson from "../../package.json" with { type: "json" }
import { reasonOf } from "../../protocol/result.ts"
import { build } from "../build.ts"
import { buildArchive } from "./archive.ts"
import { lastCommit } from "./commit.ts"
import { buildDebianPackage } from "./debian.ts"
import { type Architecture, architectures, workerdPackages } from "./installation.ts"
import { unpackNpmPackage } from "./npm-package.ts"
import { agentPackage, packagesDirectory as outdir, witnessPackage } from "./packages.ts"
import { buildRpm } from "./rpm.ts"
import { missingTools } from "./tools.ts"

const { version } = packageJson

const formats = {
  deb: { pack: buildDebianPackage, tool: "dpkg-deb" },
  rpm: { pack: buildRpm, tool: "rpmbuild" },
  tar: { pack: buildArchive, tool: "tar" },
} as const
type Format = keyof typeof formats

const allFormats = Object.keys(formats) as Format[]
const allArchitectures = Object.keys(architectures) as Architecture[]

async function main(words: readonly string[]): Promise<number> {
  const known = [...allArchitectures, ...allFormats, "--fast"]
  const unknown = words.filter((word) => !known.includes(word))
  if (unknown.length > 0) {
    process.stderr.write(`unknown argument ${unknown.join(", ")}: expected any of ${known.join(", ")}\n`)
    return 2
  }
  const usable = chosen(allFormats, words).filter((format) => {
    const missing = missingTools([formats[format].tool])
    if (missing === undefined) return true
    if (words.includes(format)) throw new Error(missing)
    process.stdout.write(`Skipping the .${format} files, because ${missing}.\n`)
    return false
  })
  // The packages' directories must be readable by all users.
  process.umask(0o022)
  mkdirSync(outdir, { recursive: true })
  const compression = words.includes("--fast") ? "gzip" : "xz"
  await inWorkplace(async (shared) => {
    const built = join(shared, "dist")
    await build({ outdir: built })
    const common = { outdir, version, commit: lastCommit(), compression, built } as const
    for (const architecture of chosen(allArchitectures, words)) {
      const node = join(shared, architecture, "node")
      const workerd = join(shared, architecture, "workerd")
      unpackNpmPackage(`node-linux-${architectures[architecture]}`, node)
      unpackNpmPackage(workerdPackages[architecture], workerd)
      for (const each of [agentPackage, witnessPackage]) {
        const options = { ...common, package: each, architecture, node, workerd }
        for (const format of usable)
          report(await inWorkplace((workplace) => formats[format].pack({ ...options, workplace })))
      }
    }
  })
  return 0
}

/** Returns the choices that the words name, or all if they name none. */
function chosen<T extends string>(all: readonly T[], words: readonly string[]): readonly T[] {
  const named = all.filter((each) => words.includes(each))
  return named.length > 0 ? named : all
}

function report(path: string): void {
  const size = (statSync(path).size / 1_000_000).toFixed(1)
  process.stdout.write(`${relative(process.cwd(), path)}  ${size} MB\n`)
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
