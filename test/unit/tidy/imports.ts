/** Which part may import which, and files and exports that nothing uses. */

import { builtinModules } from "node:module"
import { dirname, posix } from "node:path"
import { describe, expect, it } from "vitest"
import { files, isCode, kindFiles, missingPaths, read, sources, withoutComments } from "./tree.ts"

/** A part of the program, and the parts it may import besides itself. The first prefix that fits names a file's part. */
interface Part {
  readonly name: string
  readonly prefixes: readonly string[]
  readonly mayImport: readonly string[]
  /** "sealed": also no packages. "portable": no modules of one runtime. "open": any package. */
  readonly packages: "sealed" | "portable" | "open"
}

/**
 * The folders of each part, from the ground up. A folder may import those before it, and the part's own files may import
 * all of them. Files of `protocol/` itself are the ground, so they import none.
 */
const folders = {
  protocol: ["frames", "witness", "events", "configuration", "proof-sheet"],
  core: [
    "step",
    "replicated",
    "link",
    "ring",
    "quorum",
    "ticket",
    "configuration",
    "service",
    "recovery",
    "force",
  ],
  status: ["forecast", "report", "preview", "verdict"],
  host: [
    "kernel",
    "files",
    "watchdog",
    "flight",
    "datagrams",
    "spares",
    "http",
    "witness",
    "joining",
    "programs",
  ],
  qnetd: ["protocol", "vote", "session", "host"],
  worker: ["common", "storage", "alert-service", "cluster", "http"],
}

const allOf = (part: keyof typeof folders): readonly string[] => [
  part,
  ...folders[part].map((folder) => `${part}/${folder}`),
]

function layersOf(
  part: keyof typeof folders,
  path: string,
  rest: Pick<Part, "mayImport" | "packages">,
): readonly Part[] {
  return folders[part].map((folder, index) => ({
    name: `${part}/${folder}`,
    prefixes: [`${path}${folder}/`],
    mayImport: [...rest.mayImport, ...folders[part].slice(0, index).map((below) => `${part}/${below}`)],
    packages: rest.packages,
  }))
}

/** The folders of `node-agent/` from the ground up, as ARCHITECTURE.md lists them from the top down. */
const agentFolders = [...read("ARCHITECTURE.md").matchAll(/^\| \d+ \| `node-agent\/([a-z]+)\/` \|/gm)]
  .map(([, name = ""]) => name)
  .toReversed()

const isLayered = (name: string): name is keyof typeof folders => name in folders

const partsOf = (name: string): readonly string[] => (isLayered(name) ? allOf(name) : [name])

/** All of the Worker that the agent may import. */
const portable = ["arbiter", "alerts", "dashboard"]

/** What a folder of the agent may import, apart from its own subfolders. The core gets the kinds as an argument. */
function below(name: string): readonly string[] {
  const lower = agentFolders.slice(0, agentFolders.indexOf(name)).flatMap(partsOf)
  return [...allOf("protocol"), ...lower, ...(name === "core" ? [] : ["kinds", ...portable])]
}

function agentPartsOf(name: string): readonly Part[] {
  const path = `node-agent/${name}/`
  const packages = name === "core" || name === "status" ? "sealed" : "open"
  const rest = { mayImport: below(name), packages } as const
  const prefixes = name === "packaging" ? [path, "node-agent/build.ts"] : [path]
  const whole: Part = { name, prefixes, packages, mayImport: [...rest.mayImport, ...partsOf(name)] }
  return [whole, ...(isLayered(name) ? layersOf(name, path, rest) : [])].map((part) => ({
    ...part,
    ...differences[part.name],
  }))
}

const pureCore = { mayImport: [...allOf("protocol"), ...allOf("core")] }

/** Subfolders with other limits than their folder. */
const differences: Readonly<Record<string, Partial<Part>>> = {
  "status/forecast": pureCore,
  "status/report": { mayImport: [...pureCore.mayImport, "status/forecast"] },
  "status/verdict": { packages: "portable" },
  "qnetd/protocol": { mayImport: allOf("protocol"), packages: "sealed" },
  "qnetd/vote": { mayImport: [...allOf("protocol"), "qnetd/protocol"], packages: "sealed" },
  "qnetd/session": { mayImport: [...allOf("protocol"), "qnetd/protocol", "qnetd/vote"], packages: "sealed" },
}

const worker = { mayImport: [...allOf("protocol"), "kinds", ...portable], packages: "open" } as const

const parts: readonly Part[] = [
  { name: "protocol", prefixes: ["protocol/"], mayImport: [], packages: "portable" },
  ...layersOf("protocol", "protocol/", { mayImport: ["protocol"], packages: "portable" }),
  ...agentFolders.flatMap(agentPartsOf),
  { name: "kinds", prefixes: kindFiles, mayImport: allOf("protocol"), packages: "sealed" },
  {
    name: "entry",
    prefixes: ["node-agent/main.ts"],
    mayImport: [...allOf("protocol"), ...agentFolders.flatMap(partsOf)],
    packages: "open",
  },
  {
    name: "dashboard",
    prefixes: ["worker/portable/dashboard/"],
    mayImport: [...allOf("protocol"), "kinds"],
    packages: "sealed",
  },
  {
    name: "dashboard/browser",
    prefixes: ["worker/portable/dashboard/browser/"],
    mayImport: ["dashboard", ...allOf("protocol")],
    packages: "open",
  },
  {
    name: "arbiter",
    prefixes: ["worker/portable/arbiter/"],
    mayImport: allOf("protocol"),
    packages: "portable",
  },
  {
    name: "alerts",
    prefixes: ["worker/portable/alerts/"],
    mayImport: allOf("protocol"),
    packages: "portable",
  },
  {
    name: "worker",
    prefixes: ["worker/"],
    mayImport: [...worker.mayImport, ...allOf("worker")],
    packages: "open",
  },
  ...layersOf("worker", "worker/", worker),
]

/** Programs, which no other file imports. */
const entryPoints = [
  "node-agent/main.ts",
  "node-agent/build.ts",
  "node-agent/packaging/main.ts",
  "node-agent/packaging/repository/main.ts",
  "worker/index.ts",
  "worker/portable/dashboard/browser/main.ts",
  "node-agent/simulation/what-if-page.ts",
]

describe("imports", () => {
  it("each part imports only the parts below it", () => {
    const wrong = sources().flatMap((file) => {
      const part = partOf(file)
      return importsOf(file).flatMap((specifier) => {
        const reason = part && refusal(part, file, specifier)
        return reason === undefined ? [] : [`${file} imports ${specifier}: ${reason}`]
      })
    })
    expect(wrong).toEqual([])
  })

  it("no files of a directory import each other's values in a cycle", () => {
    const circles = sources().filter((file) => reaches(file, file))
    expect(circles).toEqual([])
  })

  it("every source file is used", () => {
    const reached = new Set<string>()
    const open = [...entryPoints]
    for (let file = open.pop(); file !== undefined; file = open.pop()) {
      if (reached.has(file)) continue
      reached.add(file)
      const from = file
      open.push(...importsOf(file).flatMap((specifier) => targetOf(from, specifier) ?? []))
    }
    expect(sources().filter((file) => !reached.has(file))).toEqual([])
  })

  it("every value that is exported is used by another file", () => {
    const code = files().filter(isCode)
    const filesByWord = new Map<string, number>()
    for (const file of code) {
      for (const word of new Set(read(file).match(/\w+/g)))
        filesByWord.set(word, (filesByWord.get(word) ?? 0) + 1)
    }
    const wrong = code.flatMap((file) =>
      [...read(file).matchAll(/^export (?:async )?(?:const|function|class) (\w+)/gm)]
        .filter(([, name = ""]) => filesByWord.get(name) === 1)
        .map(([, name]) => `${file} exports ${name}`),
    )
    expect(wrong).toEqual([])
  })

  it("no rule names a file that does not exist", () => {
    expect(missingPaths([...parts.flatMap(({ prefixes }) => prefixes), ...entryPoints])).toEqual([])
  })

  it("ARCHITECTURE.md gives every folder of the agent a place in the order", () => {
    const present = new Set(sources().flatMap((file) => /^node-agent\/([^/]+)\//.exec(file)?.[1] ?? []))
    expect(agentFolders.toSorted()).toEqual([...present].sort())
  })

  it.each([
    ["node-agent/processes/control.ts", "../cli/table.ts", "processes may not import cli"],
    ["node-agent/realtime/agent.ts", "../cli/table.ts", "realtime may not import cli"],
    ["node-agent/control/run.ts", "../realtime/agent.ts", "control may not import realtime"],
    ["node-agent/host/output.ts", "../resources/context.ts", "host may not import resources"],
    ["node-agent/status/verdict/verdict.ts", "../../cli/table.ts", "status/verdict may not import cli"],
    ["node-agent/cli/table.ts", "../../worker/common/clock.ts", "cli may not import worker/common"],
    ["worker/index.ts", "../node-agent/cli/table.ts", "worker may not import cli"],
    ["node-agent/status/verdict/verdict.ts", "node:fs", "status/verdict runs on every runtime"],
    ["node-agent/status/report/status.ts", "valibot", "status/report imports no packages"],
  ])("%s would be refused %s", (file, specifier, reason) => {
    const part = partOf(file)
    expect(part && refusal(part, file, specifier)).toBe(reason)
  })
})

const runtimeModules = new Set(builtinModules)

function partOf(file: string): Part | undefined {
  // The most specific prefix wins, so that the order of the table is free.
  const fitting = parts.flatMap((part) => part.prefixes.map((prefix) => ({ part, prefix })))
  return fitting
    .filter(({ prefix }) => file.startsWith(prefix))
    .sort((a, b) => b.prefix.length - a.prefix.length)[0]?.part
}

function refusal(part: Part, file: string, specifier: string): string | undefined {
  const target = targetOf(file, specifier)
  if (target !== undefined) {
    const targetPart = partOf(target)
    if (targetPart === undefined) return target === "package.json" ? undefined : "it belongs to no part"
    const isAllowed = targetPart === part || part.mayImport.includes(targetPart.name)
    return isAllowed ? undefined : `${part.name} may not import ${targetPart.name}`
  }
  if (part.packages === "sealed") return `${part.name} imports no packages`
  const isOfOneRuntime = /^(node|cloudflare):/.test(specifier) || runtimeModules.has(specifier)
  if (part.packages === "portable" && isOfOneRuntime) return `${part.name} runs on every runtime`
  return undefined
}

/** The imported file, as a path from the root; nothing for a package. */
function targetOf(file: string, specifier: string): string | undefined {
  return specifier.startsWith(".") ? posix.join(dirname(file), specifier) : undefined
}

/** Specifiers of all imports. The formatter puts static imports at the start of a line, so comments do not match. */
function importsOf(file: string): readonly string[] {
  const code = read(file)
  const staticImports = code.matchAll(/^(?:import|export)\b(?:[^"'`;]*?\bfrom)?\s*"([^"]+)"/gm)
  const dynamicImports = withoutComments(code).matchAll(/\bimport\(\s*"([^"]+)"/g)
  const urls = withoutComments(code).matchAll(/\bnew URL\(\s*"(\.[^"]+\.[jt]s)",\s*import\.meta\.url/g)
  return [...staticImports, ...dynamicImports, ...urls].flatMap((match) => match[1] ?? [])
}

/** Does a chain of imports of values, all within the folder of `from`, lead to `to`? */
function reaches(from: string, to: string): boolean {
  const seen = new Set<string>()
  const open = [from]
  for (let file = open.pop(); file !== undefined; file = open.pop()) {
    for (const next of valueImportsOf(file)) {
      if (next === to) return true
      if (dirname(next) !== dirname(to) || seen.has(next)) continue
      seen.add(next)
      open.push(next)
    }
  }
  return false
}

/** Files whose values a file imports: imports of types alone vanish when the program is built. */
function valueImportsOf(file: string): readonly string[] {
  const statements = read(file).matchAll(/^(?:import|export)\b(?! type\b)([^"'`;]*?)\bfrom\s*"(\.[^"]+)"/gm)
  return [...statements].flatMap(([, names = "", specifier = ""]) => {
    const hasValue = names
      .replace(/[{}]/g, "")
      .split(",")
      .some((name) => /^(?!type\b)\S/.test(name.trim()))
    return hasValue ? [posix.join(dirname(file), specifier)] : []
  })
}
