// The ways to install Quorumbeat with npm, with the Node and npm of this machine, which may be older than the one that the
// program needs. npm takes all packages from its cache, because tests have no network.

import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join, relative, resolve } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import packageJson from "../../../package.json" with { type: "json" }
import { Child, run } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { offlineShell as sh } from "../../support/runner/npm-cache.ts"

const root = resolve(import.meta.dirname, "../../..")
const timeout = { timeout: 300_000 }
const workplace = mkdtempSync(join(tmpdir(), "quorumbeat-npm-"))
const repository = join(workplace, "repository")
/** The same without the packages of development, which npm would install before it packs the program. */
const lean = join(workplace, "lean")
const folder = (name: string): string => join(workplace, name)

/** Git compresses nothing when npm clones the repository. */
const copyQuickly = "git config core.compression 0 && git config pack.window 0"

/**
 * The packages with the two large programs, and the archives that npm installs in their place. Each has a script that starts the
 * program on this machine, because npm would take most of its time for the 270 MB of both.
 */
const standIns = [
  { name: `node-linux-${process.arch}`, program: "node", archive: folder("node.tar") },
  {
    name: `@cloudflare/workerd-linux-${process.arch === "x64" ? "64" : process.arch}`,
    program: "workerd",
    archive: folder("workerd.tar"),
  },
]

function makeStandIn({ name, program, archive }: (typeof standIns)[number]): void {
  const [original, copy] = [join(root, "node_modules", name), folder(`stand-ins/${program}`)]
  mkdirSync(join(copy, "bin"), { recursive: true })
  cpSync(join(original, "package.json"), join(copy, "package.json"))
  const script = `#!/bin/sh\nexec ${join(original, "bin", program)} "$@"\n`
  writeFileSync(join(copy, "bin", program), script, { mode: 0o755 })
  sh(`tar -cf ${archive} ${program}`, dirname(copy))
}

/** The files as they are now, committed or not. Nothing that npm installs needs the tests. */
beforeAll(() => {
  standIns.forEach(makeStandIn)
  mkdirSync(repository)
  const files = sh("git ls-files --cached --others --exclude-standard -- . ':!test'", root).split("\n")
  for (const file of files.filter((each) => existsSync(join(root, each)))) {
    mkdirSync(dirname(join(repository, file)), { recursive: true })
    cpSync(join(root, file), join(repository, file))
  }
  editJson<Lockfile>(join(repository, "package-lock.json"), ({ packages, ...others }) => {
    const quick = standIns.map(({ name, archive }) => {
      const { integrity: _, ...entry } = packages[`node_modules/${name}`] ?? {}
      return [`node_modules/${name}`, { ...entry, resolved: `file:${archive}` }] as const
    })
    return { ...others, packages: { ...packages, ...Object.fromEntries(quick) } }
  })
  const author = "-c user.name=test -c user.email=test@localhost"
  sh(`git init -q && ${copyQuickly} && git add -A && git ${author} commit -qm test`, repository)
  sh(`git clone -q ${repository} ${lean}`, workplace)
  sh(copyQuickly, lean)
  removeDevelopmentPackages()
  sh(`git ${author} commit -qam test`, lean)
})

afterAll(() => rmSync(workplace, { recursive: true, force: true }))

function removeDevelopmentPackages(): void {
  const optionalDependencies = Object.fromEntries(
    standIns.map(({ name, archive }) => [name, `file:${archive}`]),
  )
  editJson<Readonly<Record<string, unknown>>>(
    join(lean, "package.json"),
    ({ devDependencies: _, ...others }) => ({ ...others, optionalDependencies }),
  )
  editJson<Lockfile>(join(lean, "package-lock.json"), ({ packages, ...lockfile }) => {
    const { "": program, ...all } = packages
    const { devDependencies: _, ...others } = program ?? {}
    const needed = Object.entries(all).filter(([, { dev, devOptional }]) => !(dev || devOptional))
    return {
      ...lockfile,
      packages: { "": { ...others, optionalDependencies }, ...Object.fromEntries(needed) },
    }
  })
}

interface Lockfile {
  readonly packages: Readonly<Record<string, Readonly<Record<string, unknown>>>>
}

function editJson<Content>(file: string, change: (content: Content) => Content): void {
  writeFileSync(file, JSON.stringify(change(JSON.parse(readFileSync(file, "utf8"))), undefined, 2))
}

const expectedVersion = new RegExp(`^quorumbeat ${packageJson.version.replaceAll(".", "\\.")} \\(Node 26\\.`)

describe("npm install -g of a git URL", () => {
  const program = join(folder("global"), "bin/quorumbeat")

  beforeAll(() => {
    sh(`npm install -g --prefix ${folder("global")} git+file://${lean}`, workplace)
  }, timeout.timeout)

  it("installs only what runs, and packages", () => {
    const installed = folder("global/lib/node_modules/quorumbeat")
    const files = readdirSync(installed, { recursive: true, withFileTypes: true }).flatMap((each) =>
      each.isFile() ? [relative(installed, join(each.parentPath, each.name))] : [],
    )
    expect(files.filter((file) => !file.startsWith("node_modules/")).sort()).toEqual([
      "LICENSE",
      "README.md",
      ...["check", "guard", "holds", "node", "service", "status", "version"].map(
        (name) => `dist/command-${name}.js`,
      ),
      "dist/commands.js",
      "dist/control.js",
      ...["browser.js", "icon.svg", "style.css", "what-if.js"].map((name) => `dist/dashboard/assets/${name}`),
      "dist/quorumbeat",
      "dist/quorumbeat.js",
      "dist/realtime.js",
      "dist/simulation.js",
      "dist/witness.js",
      "package.json",
    ])
  })

  it("the program runs on the Node that came with it", async () => {
    expect(sh(`${program} version`, workplace)).toMatch(expectedVersion)
  })

  it("it runs a witness", timeout, async () => {
    const [key, credential] = [folder("witness.key"), folder("operator.credential")]
    await run([program, "keygen", "--witness", key])
    await run([program, "keygen", "--credential", credential])
    const options = ["--state-dir", folder("witness"), "--key", key, "--credential-file", credential]
    const witness = new Child({
      name: "witness",
      program: [program, "witness", "--listen", "127.0.0.1:8787", ...options],
      logFile: folder("witness.log"),
    })
    try {
      const instead = (): string => `${witness.fate}: ${witness.lastWords()}`
      await waitFor({ what: "the witness answers", limit: 60_000, interval: 200, instead }, async () => {
        const answer = await fetch("http://127.0.0.1:8787/v1/health").catch(() => undefined)
        return answer?.ok || undefined
      })
    } finally {
      await witness.kill()
    }
  })
})

it("npm ci --omit=dev installs a clone that runs", timeout, () => {
  sh(`git clone -q ${repository} clone && cd clone && npm ci --omit=dev`, workplace)
  expect(sh("clone/dist/quorumbeat version", workplace)).toMatch(expectedVersion)
  const installed = readdirSync(folder("clone/node_modules"))
  expect(installed).not.toContain("wrangler")
  expect(installed).not.toContain("vitest")
})
