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
  /** Parts of which it may import only types. */
  readonly typesOf?: readonly string[]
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
    "forecast",
  ],
  host: [
    "kernel",
    "files",
    "flight",
    "datagrams",
    "spares",
    "http",
    "witness",
    "joining",
    "programs",
    "control",
  ],
  qnetd: ["protocol", "vote", "session"],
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

const core = { mayImport: allOf("protocol"), packages: "sealed" } as const

const host = {
  mayImport: [...allOf("protocol"), ...allOf("core"), "kinds", "paging", "preview", "verdict"],
  packages: "open",
} as const

const agent = {
  mayImport: [
    "dashboard",
    ...allOf("protocol"),
    ...allOf("core"),
    ...allOf("host"),
    "kinds",
    "resources",
    "qnetd/host",
    "simulation",
    "paging",
    "preview",
    "verdict",
  ],
  packages: "open",
} as const

const qnetd = { mayImport: allOf("protocol"), packages: "sealed" } as const

const worker = {
  mayImport: [...allOf("protocol"), "kinds", "arbiter", "alerts", "dashboard"],
  packages: "open",
} as const

const parts: readonly Part[] = [
  { name: "protocol", prefixes: ["protocol/"], mayImport: [], packages: "portable" },
  ...layersOf("protocol", "protocol/", { mayImport: ["protocol"], packages: "portable" }),
  {
    name: "core",
    prefixes: ["node-agent/core/"],
    mayImport: [...core.mayImport, ...allOf("core")],
    packages: "sealed",
  },
  ...layersOf("core", "node-agent/core/", core),
  {
    name: "host",
    prefixes: ["node-agent/host/"],
    mayImport: [...host.mayImport, ...allOf("host")],
    packages: "open",
  },
  ...layersOf("host", "node-agent/host/", host).map((part) =>
    part.name === "control" ? { ...part, mayImport: [...part.mayImport, "resources"] } : part,
  ),
  { name: "kinds", prefixes: kindFiles, mayImport: allOf("protocol"), packages: "sealed" },
  {
    name: "resources",
    prefixes: ["node-agent/resources/"],
    mayImport: [...host.mayImport, ...allOf("host").filter((name) => !["host", "control"].includes(name))],
    packages: "open",
  },
  ...layersOf("qnetd", "node-agent/qnetd/", qnetd),
  {
    name: "qnetd/host",
    prefixes: ["node-agent/qnetd/host/"],
    mayImport: [...allOf("protocol"), ...allOf("host"), ...allOf("qnetd")],
    packages: "open",
  },
  {
    name: "simulation",
    prefixes: ["node-agent/simulation/"],
    mayImport: [...allOf("protocol"), ...allOf("core"), "kinds", "arbiter", "alerts"],
    packages: "open",
  },
  {
    name: "preview",
    prefixes: ["node-agent/status/preview/"],
    mayImport: [...allOf("protocol"), ...allOf("core"), "kinds", "simulation"],
    packages: "sealed",
  },
  {
    name: "verdict",
    typesOf: ["control", "host/http"],
    prefixes: ["node-agent/status/verdict/"],
    mayImport: [...allOf("protocol"), ...allOf("core"), "kinds", "preview", "dashboard"],
    packages: "sealed",
  },
  {
    name: "paging",
    prefixes: ["node-agent/paging/"],
    mayImport: [...allOf("protocol"), ...allOf("core"), "alerts"],
    packages: "open",
  },
  { name: "agent", prefixes: ["node-agent/"], ...agent },
  {
    name: "cli",
    // The entry point runs the commands. The manual pages and completions are made from their descriptions.
    prefixes: ["cli/", "main.ts", "packaging/"].map((path) => `node-agent/${path}`),
    ...agent,
    mayImport: [...agent.mayImport, "agent"],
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
    mayImport: ["dashboard", "simulation", ...allOf("protocol")],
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

  it.each([
    ["node-agent/processes/control.ts", "../cli/table.ts", "agent may not import cli"],
    ["node-agent/realtime/agent.ts", "../cli/table.ts", "host may not import cli"],
    ["node-agent/status/verdict/verdict.ts", "../cli/table.ts", "verdict may not import cli"],
    ["worker/index.ts", "../node-agent/cli/table.ts", "worker may not import cli"],
    ["node-agent/status/verdict/verdict.ts", "node:fs", "verdict imports no packages"],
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
    const imports = [...read(file).matchAll(/^import (type )?[^"]*"([^"]+)"/gm)]
    const isType = imports.every(([, type, from]) => from !== specifier || type !== undefined)
    if (isType && part.typesOf?.includes(targetPart.name)) return undefined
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
