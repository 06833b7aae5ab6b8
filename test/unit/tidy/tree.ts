/** The files of the repository, read once for all rules. */

import { readdirSync, readFileSync } from "node:fs"
import { extname, join, posix, resolve } from "node:path"
import { kinds } from "../../../node-agent/resources/kinds.ts"

const texts = new Map<string, string>()

const listings = new Map<string, readonly string[]>()

export const root = resolve(import.meta.dirname, "../../..")

/** What the Worker, the browser and the real-time process may know of the kinds of resource. */
export const kindFiles = ["kinds.ts", ...Object.keys(kinds).map((name) => `${name}/description.ts`)].map(
  (file) => `node-agent/resources/${file}`,
)

/** The rules quote what they forbid. */
export const rulesFolder = "test/unit/tidy/"

export const ignored = new Set(["node_modules", "dist", ".git", ".wrangler"])

export function isIn(file: string, paths: readonly string[] = []): boolean {
  return paths.some((path) => file.startsWith(path))
}

export function withoutComments(code: string): string {
  const lines = code.split("\n")
  return lines.map((line) => line.replace(/^\s*(\/\/|\/\*|\*).*$|\s\/\/ .*$/, "")).join("\n")
}

export function linesMatching(text: string, pattern: RegExp): readonly number[] {
  return text.split("\n").flatMap((line, index) => (pattern.test(line) ? [index + 1] : []))
}

export function sources(): readonly string[] {
  return files().filter((file) => /^(protocol|node-agent|worker)\/.*(?<!\.d)\.ts$/.test(file))
}

export function isCode(file: string): boolean {
  return /\.[cm]?[jt]sx?$/.test(file)
}

export function isText(file: string): boolean {
  const texts = [
    "",
    ".ts",
    ".js",
    ".json",
    ".toml",
    ".md",
    ".txt",
    ".html",
    ".css",
    ".svg",
    ".sh",
    ".service",
    ".yml",
  ]
  return texts.includes(extname(file))
}

export function read(file: string): string {
  const text = texts.get(file) ?? readFileSync(join(root, file), "utf8")
  texts.set(file, text)
  return text
}

/** Every file that is or may become tracked, as a path from the root. */
export function files(folder = ""): readonly string[] {
  const list = listings.get(folder) ?? filesIn(folder)
  listings.set(folder, list)
  return list
}

function filesIn(folder: string): readonly string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name)
    if (ignored.has(entry.name)) return []
    if (entry.isDirectory()) return files(path)
    return entry.isFile() ? [path] : []
  })
}

/** Folders end with a slash. */
export function missingPaths(paths: readonly string[]): readonly string[] {
  return paths.filter(
    (path) => !files().some((file) => (path.endsWith("/") ? file.startsWith(path) : file === path)),
  )
}
