// Builds the installed files: the agent for Node, with an entry point that an old Node can parse and a
// launcher that finds the right Node, and the witness for workerd. Dependencies are bundled. Run directly,
// this script builds to dist/ and prints the sizes.
//
// A build can patch the source text. The demo does so to show what happens without one safety rule. The build
// fails if a patch does not match the source, so a demo never runs the unpatched program by mistake.

import { chmod, copyFile, readFile } from "node:fs/promises"
import { builtinModules } from "node:module"
import { basename, isAbsolute, join, relative, resolve } from "node:path"
import { gzipSync } from "node:zlib"
import * as esbuild from "esbuild"
import { reasonOf } from "../protocol/result.ts"

/**
 * Replaces `find` with `replace` in `file`, a path from the repository root. `find` must occur exactly once.
 */
export interface Patch {
  readonly file: string
  readonly find: string
  readonly replace: string
}

export interface BuildOptions {
  /** Directory for the bundles: absolute, or relative to the repository root. */
  readonly outdir: string
  readonly patches?: readonly Patch[]
  /** Builds only the bundles of the agent's two processes. The other files must already exist. */
  readonly only?: "processes"
}

/**
 * Writes into `outdir`: the launcher `quorumbeat`, `quorumbeat.js`, the files it loads (`agentBundles`),
 * `witness.js`, and the dashboard's scripts and stylesheet. Returns the paths of the scripts and the
 * stylesheet. Throws an error that names the cause if one cannot be built.
 */
export async function build(options: BuildOptions): Promise<readonly string[]> {
  const outdir = isAbsolute(options.outdir) ? options.outdir : join(root, options.outdir)
  const patcher = new Patcher(options.patches ?? [])
  if (options.only === "processes") {
    const { realtime, control } = separateBundles
    const processes = await bundleAgent(patcher, outdir, { realtime, control })
    patcher.assertAllUsed()
    return processes
  }
  const entry = await bundle(patcher, outdir, {
    entryPoints: { quorumbeat: "node-agent/entry.js" },
    platform: "node",
    target: "node18",
    external: ["./commands.js", "./realtime.js", "./control.js"],
    define: { FREQUENT_COMMANDS: JSON.stringify([...frequentCommands.keys()]) },
  })
  await chmod(join(outdir, "quorumbeat.js"), 0o755)
  await copyFile(join(root, "node-agent/launcher.sh"), join(outdir, "quorumbeat"))
  await chmod(join(outdir, "quorumbeat"), 0o755)
  // A single build, so that each source file is read once, although most appear in several bundles.
  const agent = await bundleAgent(patcher, outdir, agentEntryPoints)
  // Node reads these at every call, so they have no comments or indentation. Names stay for stack traces.
  const frequent = await bundleAgent(patcher, outdir, frequentEntryPoints, {
    minifyWhitespace: true,
    lineLimit: 200,
  })
  const witness = await bundle(patcher, outdir, {
    entryPoints: { witness: "worker/index.ts" },
    platform: "neutral",
    target: "es2024",
    mainFields: ["module", "main"],
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*", "node:*", ...builtinModules],
    minify: true,
  })
  // The browser assets. The directory is deployed to Cloudflare as is, so it must contain nothing else.
  const dashboard = await bundle(patcher, join(outdir, "dashboard/assets"), {
    entryPoints: {
      browser: "worker/portable/dashboard/browser/main.ts",
      "what-if": "node-agent/simulation/what-if-page.ts",
      style: "worker/portable/dashboard/style.css",
      icon: "worker/portable/dashboard/icon.svg",
    },
    loader: { ".svg": "copy" },
    platform: "browser",
    target: "es2022",
    minify: true,
  })
  patcher.assertAllUsed()
  return [...entry, ...agent, ...frequent, ...witness, ...dashboard]
}

function bundleAgent(
  patcher: Patcher,
  outdir: string,
  entryPoints: Readonly<Record<string, string>>,
  layout: esbuild.BuildOptions = {},
): Promise<readonly string[]> {
  return bundle(patcher, outdir, {
    ...layout,
    entryPoints,
    platform: "node",
    target: "node26",
    // V8 needs twice the memory for a string with other characters.
    charset: "ascii",
    // Inlines constants and the functions that only brand a value, which V8 would call until it has optimized
    // their callers. Names stay, so stack traces are readable.
    minifySyntax: true,
    // Packages with native code stay external: the workerd binary, and koffi with its per-platform libraries.
    external: ["workerd", "koffi"],
    banner: { js: agentBanner },
    plugins: [loadSeparately, commandEntries, builtinsByName, asciiYaml],
  })
}

/** Code that only one command or process loads gets its own bundle. The key is the bundle's name. */
const separateBundles = {
  realtime: "node-agent/processes/realtime.ts",
  control: "node-agent/processes/control.ts",
  simulation: "node-agent/simulation/what-if.ts",
} as const

/**
 * Commands that scripts and monitors run often, each with the module that exports it under its name. Each
 * also gets a bundle of its own. These bundles share no file, so an upgrade that replaces the files cannot
 * mix two releases in a running command.
 */
const frequentCommands: ReadonlyMap<string, string> = new Map([
  ["status", "status/status.ts"],
  ["service", "operator/commands.ts"],
  ["node", "operator/commands.ts"],
  ["check", "check.ts"],
  ["guard", "guard.ts"],
  ["holds", "holds.ts"],
  ["version", "version.ts"],
])

const frequentEntryPoints = Object.fromEntries(
  [...frequentCommands.keys()].map((name) => [`command-${name}`, `command:${name}`]),
)

const agentEntryPoints: Readonly<Record<string, string>> = {
  commands: "node-agent/main.ts",
  ...separateBundles,
}

/** The files that `quorumbeat.js` needs in its directory. */
export const agentBundles: readonly string[] = Object.keys({
  ...agentEntryPoints,
  ...frequentEntryPoints,
}).map((name) => `${name}.js`)

/** Writes the entry point `command:NAME`, which does what main.ts does for that command. */
const commandEntries: esbuild.Plugin = {
  name: "command-entries",
  setup: (pluginBuild) => {
    pluginBuild.onResolve({ filter: /^command:/ }, ({ path }) => ({
      path: path.replace("command:", ""),
      namespace: "command",
    }))
    pluginBuild.onLoad({ filter: /^/, namespace: "command" }, ({ path: name }) => ({
      resolveDir: join(root, "node-agent/cli"),
      contents: [
        'import { runForUser } from "./command-line/run.ts";',
        `import { ${name} as command } from "./${frequentCommands.get(name)}";`,
        "process.exitCode = await runForUser(() => command.run(process.argv.slice(3)));",
      ].join("\n"),
    }))
  },
}

const loadSeparately: esbuild.Plugin = {
  name: "loaded-apart",
  setup: (pluginBuild) => {
    // Filter by file name, because each call of this callback costs esbuild more than an import.
    const filter = filterFor(Object.values(separateBundles))
    pluginBuild.onResolve({ filter }, ({ kind, path, resolveDir }) => {
      const found = Object.entries(separateBundles).find(
        ([, source]) => resolve(resolveDir, path) === join(root, source),
      )
      if (found === undefined || kind !== "dynamic-import") return undefined
      return { path: `./${found[0]}.js`, external: true }
    })
  },
}

/** Matches paths that end with the name of one of the files. */
function filterFor(files: readonly string[]): RegExp {
  return new RegExp(`/(${files.map((file) => basename(file).replaceAll(".", "\\.")).join("|")})$`)
}

/**
 * Takes only the used exports from Node's built-in modules. An `import` would read all of them, and Node
 * computes some lazily: reading `tls.rootCertificates` takes as long as starting Node.
 */
const builtinsByName: esbuild.Plugin = {
  name: "builtins-by-name",
  setup: (pluginBuild) => {
    pluginBuild.onResolve({ filter: /^node:/ }, ({ kind, path }) =>
      kind === "import-statement" ? { path, namespace: "builtin", sideEffects: false } : undefined,
    )
    pluginBuild.onLoad({ filter: /^/, namespace: "builtin" }, ({ path }) => ({
      contents: namedExports(path, Object.keys(process.getBuiltinModule(path) ?? {})),
    }))
  },
}

/** esbuild drops each constant that is not used, because its value is marked as pure. */
function namedExports(path: string, names: readonly string[]): string {
  return [
    `const builtin = /* @__PURE__ */ process.getBuiltinModule(${JSON.stringify(path)});`,
    ...names.map((name) => `const $${name} = /* @__PURE__ */ (() => builtin.${name})();`),
    `export { builtin as default, ${names.map((name) => `$${name} as ${name}`).join(", ")} };`,
  ].join("\n")
}

const root = resolve(import.meta.dirname, "..")

/** esbuild keeps the comments within an expression as they are, and those of js-yaml are not ASCII. */
const asciiYaml: esbuild.Plugin = {
  name: "ascii-yaml",
  setup: (pluginBuild) => {
    const escaped = (character: string): string =>
      `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`
    pluginBuild.onLoad({ filter: /js-yaml\.mjs$/ }, async ({ path }) => ({
      contents: (await readFile(path, "utf8")).replace(/[\u0080-\uffff]/g, escaped),
    }))
  },
}

// CommonJS packages in an ES module still call `require` for Node's built-in modules.
const agentBanner = [
  'import { createRequire as createRequireForBundle } from "node:module";',
  "const require = createRequireForBundle(import.meta.url);",
].join("\n")

async function bundle(
  patcher: Patcher,
  outdir: string,
  options: esbuild.BuildOptions,
): Promise<readonly string[]> {
  const { metafile } = await esbuild.build({
    absWorkingDir: root,
    outdir,
    bundle: true,
    format: "esm",
    charset: "utf8",
    legalComments: "none",
    logLevel: "silent",
    ...options,
    metafile: true,
    plugins: [patcher.plugin, ...(options.plugins ?? [])],
  })
  return Object.keys(metafile.outputs).map((path) => join(root, path))
}

/** Applies patches while esbuild loads the sources, and remembers which patches were applied. */
class Patcher {
  readonly plugin: esbuild.Plugin
  readonly #patchesByPath: ReadonlyMap<string, readonly Patch[]>
  readonly #used = new Set<Patch>()

  constructor(patches: readonly Patch[]) {
    this.#patchesByPath = Map.groupBy(patches, (patch) => resolve(root, patch.file))
    this.plugin = {
      name: "patch",
      setup: (pluginBuild) => {
        if (patches.length === 0) return
        pluginBuild.onLoad({ filter: filterFor([...this.#patchesByPath.keys()]) }, async ({ path }) => {
          const patchesOfFile = this.#patchesByPath.get(path)
          if (patchesOfFile === undefined) return undefined
          const source = await readFile(path, "utf8")
          return { contents: this.#apply(patchesOfFile, source), loader: "ts" }
        })
      },
    }
  }

  /** Throws if a patch names a file that no bundle contains. */
  assertAllUsed(): void {
    for (const patch of [...this.#patchesByPath.values()].flat()) {
      if (!this.#used.has(patch)) throw new Error(`patch of ${patch.file}: no bundle contains this file`)
    }
  }

  #apply(patches: readonly Patch[], source: string): string {
    let patched = source
    for (const patch of patches) {
      const parts = patched.split(patch.find)
      if (patch.find === "" || parts.length !== 2) {
        const count = patch.find === "" ? "is empty" : `occurs ${parts.length - 1} times`
        throw new Error(`patch of ${patch.file}: the text to find ${count}, not once: ${patch.find}`)
      }
      patched = parts.join(patch.replace)
      this.#used.add(patch)
    }
    return patched
  }
}

async function main(): Promise<void> {
  const kib = ({ length }: Buffer): string => `${(length / 1024).toFixed(1)} KiB`.padStart(12)
  for (const path of await build({ outdir: "dist" })) {
    const content = await readFile(path)
    console.log(
      `${relative(root, path).padEnd(28)}${kib(content)}  gzip${kib(gzipSync(content, { level: 9 }))}`,
    )
  }
}

if (import.meta.main) {
  try {
    await main()
  } catch (error) {
    console.error(`build failed: ${reasonOf(error)}`)
    process.exitCode = 1
  }
}
