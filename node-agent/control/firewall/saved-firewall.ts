/** Searches the files that nftables.service loads for copies of the gate's tables (SPEC GN). */
import { access, constants, glob, readFile, stat } from "node:fs/promises"
import { dirname, join, relative, resolve } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import type { SavedGate } from "../../core/step/events.ts"
import { type RulesFile, readRulesFile } from "./rules-file.ts"

export interface FirewallSearch {
  /** The number of files that were searched. */
  readonly files: number
  readonly found: readonly SavedGate[]
  /** Why other files could not be searched. */
  readonly doubts: readonly string[]
}

const usualFiles = [
  "/etc/nftables.conf", // Debian, Ubuntu, Arch
  "/etc/sysconfig/nftables.conf", // RHEL, Fedora
  "/etc/nftables/rules/main.nft", // SUSE
  "/usr/etc/nftables/rules/main.nft",
]

const unitFiles = ["/etc", "/run", "/usr/lib", "/lib"].flatMap((prefix) => [
  `${prefix}/systemd/system/nftables.service`,
  `${prefix}/systemd/system/nftables.service.d/*.conf`,
])

export class SavedFirewall {
  readonly #root: string
  /** The files of the last search by inode, size and time of change, so that only changed ones are read. */
  #known: ReadonlyMap<string, RulesFile> = new Map()

  /** `root` is prepended to every path. */
  constructor(root: string) {
    this.#root = root
  }

  /** Never rejects. */
  async search(): Promise<FirewallSearch> {
    const found: SavedGate[] = []
    const doubts: string[] = []
    const seen = new Map<string, RulesFile>()
    const visit = (pattern: string, folders: readonly string[]): Promise<void> =>
      this.#eachFile(pattern, doubts, async (file, version) => {
        if (seen.has(version)) return
        const rules = this.#known.get(version) ?? (await readRulesFile(join(this.#root, file)))
        seen.set(version, rules)
        if (rules.gate !== "none") found.push({ file, isListing: rules.gate === "listing" })
        for (const name of rules.includes)
          for (const path of new Set(folders.map((folder) => resolve("/", folder, name))))
            await visit(path, folders)
      })
    const commands = await this.#commands(doubts)
    // Where a relative name is looked up depends on the version of nft, so all places count.
    const folders = [...valuesOf("-I|--includepath", commands), "/etc", "/"]
    for (const file of new Set([...usualFiles, ...valuesOf("-[a-zA-Z]*f|--file|include", commands)])) {
      if (/[$%]/.test(file)) doubts.push(`nftables.service names its file by a variable: ${file}`)
      else await visit(resolve("/", file), [...folders, dirname(file)])
    }
    this.#known = seen
    return { files: seen.size, found, doubts }
  }

  /** The calls of nft in the unit and its drop-ins. */
  async #commands(doubts: string[]): Promise<string> {
    const commands: string[] = []
    for (const pattern of unitFiles)
      await this.#eachFile(pattern, doubts, async (file) => {
        const text = await readFile(join(this.#root, file), "utf8")
        const lines = text
          .replace(/^\s*[#;].*\n/gm, "")
          .replaceAll("\\\n", " ")
          .split("\n")
        commands.push(...lines.filter((line) => /^\s*Exec(Start|Reload).*\bnft\s/.test(line)))
      })
    return commands.join("\n")
  }

  /** Visits regular files only, because reading a pipe or a device may never end. */
  async #eachFile(
    pattern: string,
    doubts: string[],
    visit: (file: string, version: string) => Promise<void>,
  ): Promise<void> {
    const note = (cause: NodeJS.ErrnoException): undefined => {
      if (cause.code !== "ENOENT" && cause.code !== "ENOTDIR") doubts.push(reasonOf(cause))
    }
    for (const path of (await expand(join(this.#root, pattern)).catch(note)) ?? []) {
      const info = await stat(path).catch(note)
      if (info?.isFile() !== true) continue
      const version = [info.dev, info.ino, info.size, info.ctimeMs].join()
      await visit(`/${relative(this.#root, path)}`, version).catch(note)
    }
  }
}

async function expand(pattern: string): Promise<readonly string[]> {
  const wildcard = pattern.search(/[*?[]/)
  if (wildcard < 0) return [pattern]
  // `glob` takes a directory that it may not read for an empty one.
  await access(dirname(pattern.slice(0, wildcard + 1)), constants.R_OK)
  const paths: string[] = []
  // For nft, `**` does not descend into directories.
  for await (const path of glob(pattern.replace(/\*+/g, "*"))) paths.push(path)
  return paths.sort()
}

/** The words that follow an option, without their quotes. */
function valuesOf(option: string, commands: string): readonly string[] {
  const pattern = new RegExp(
    `[\\s;'"](?:${option})(?:[ \\t=]+|(?=/))(?:"([^"]+)"|'([^']+)'|([^\\s;'"]+))`,
    "g",
  )
  return [...commands.replaceAll('\\"', '"').matchAll(pattern)].map((match) => match.slice(1).join(""))
}
