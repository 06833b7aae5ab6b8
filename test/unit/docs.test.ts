/**
 * README.md, ARCHITECTURE.md, CHANGELOG.md and the pages in `docs/`: their configurations are valid, their commands exist with the
 * options that they show, and their links resolve. `test/e2e/installation/docs.test.ts`
 * runs the commands themselves. `docs/reference/configuration.md` has a test of its own.
 */

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join, posix } from "node:path"
import { beforeAll, describe, expect, it } from "vitest"
import { helpOf } from "../../node-agent/cli/command-line/help.ts"
import { loadCommands } from "../../node-agent/cli/commands.ts"
import { newClusterText, withNode } from "../../node-agent/cli/config/text/cluster-text.ts"
import { fileWithNode } from "../../node-agent/cli/joining/node-steps.ts"
import { wantedWans } from "../../node-agent/cli/joining/site-checks.ts"
import { loadState, stateFileName } from "../../node-agent/host/files/state.ts"
import { plainOfText, readConfigText } from "../../node-agent/host/files/toml-file.ts"
import { nodeId } from "../../protocol/units.ts"
import { formatRulesError, parseRules } from "../../worker/portable/alerts/rules/rules.ts"
import { accepted, digest, key, type Plain, parse } from "../support/config-builder.ts"
import { withAddress } from "../support/configurations.ts"
import { type Block, blocksBelow, blocksOf, pages, readPage, textOf } from "../support/pages/pages.ts"
import { temporaryDirectory } from "./control/fixtures.ts"
import { read, sources } from "./tidy/tree.ts"

const root = join(import.meta.dirname, "../..")
const blocks = pages().flatMap(blocksOf)

/** The file that the commands of the README make. */
function readmeCluster(): string {
  const node = (name: string, number: number) => ({
    ...{ name, site: "north", links: [`10.0.0.${number}`], wan: undefined, publicKey: key(number) },
  })
  const witness = { url: "https://quorumbeat-witness.example.workers.dev", publicKey: key(9) }
  const one = newClusterText({ name: "office", node: node("a1", 1), witness, address: undefined })
  const two = withNode(one, accepted(readConfigText(one, digest)), node("a2", 2), 2)
  return withAddress(two, "web", "10.0.0.50/24", 3)
}

/** The file after the first steps of docs/tutorial/two-sites.md. */
function twoSites(): string {
  const pair = readmeCluster()
  const active = accepted(readConfigText(pair, digest))
  const wans = new Map([...wantedWans(active, [])].map(([name, wan]) => [name, { wan }]))
  const b1 = { name: "b1", site: "south", links: ["10.2.0.1"], wan: "10.2.0.1", publicKey: key(3) }
  return fileWithNode({ text: pair, active }, b1, wans)
}

describe("configurations on the pages", () => {
  const toml = blocks.filter(
    ({ language, page }) => language === "toml" && page !== "docs/reference/configuration.md",
  )
  const isAlerts = ({ text }: Block): boolean => text.startsWith("# alerts.toml")

  it.each(toml.filter((block) => !isAlerts(block)))(
    "$page:$line is a whole file, or fits into the README's cluster",
    ({ text, page }) => {
      const cluster = page.endsWith("/two-sites.md") ? twoSites() : readmeCluster()
      const part = plainOfText(text)
      expect(part).toBeDefined()
      const isWhole = text.startsWith("# /etc/quorumbeat/cluster.toml")
      expect(parse(merged(isWhole ? {} : plainOfText(cluster), part))).toMatchObject({ kind: "ok" })
    },
  )

  it.each(toml.filter(isAlerts))("$page:$line is a valid file of alert rules", ({ text }) => {
    const rules = parseRules(text, "public")
    expect(rules.kind === "error" ? rules.error.map(formatRulesError) : []).toEqual([])
  })
})

describe("commands on the pages", () => {
  const help = new Map<string, string>()
  beforeAll(async () => {
    for (const [name, command] of await loadCommands()) help.set(name, helpOf(command))
  })

  /** The parts of a command that are missing from the program's help. */
  function unknownIn(line: string): readonly string[] {
    const [, command = "", ...words] = line.replace(/ -- .*/, "").split(/\s+/)
    const [action = ""] = words
    const named = [
      ...words.filter((word) => word.startsWith("--")),
      ...(/^[a-z-]+$/.test(action) ? [action] : []),
    ]
    const text = help.get(command)
    if (text === undefined) return [command]
    return named.filter((word) => !new RegExp(`(?<![\\w-])${word}(?![\\w-])`).test(text))
  }

  it.each(pages())("%s: each quorumbeat command exists, with its actions and options", (page) => {
    const lines = linesWith("quorumbeat", page)
    expect(lines.flatMap((line) => unknownIn(line).map((word) => `${line}: ${word}`))).toEqual([])
  })

  it.each([
    ["## Be paged", "docs/tutorial/watch.md"],
    ["## Keep the data", "docs/tutorial/data.md"],
  ])("the README's commands below %s are those that the tests run from %s", (heading, tutorial) => {
    const shown = blocksBelow("README.md", heading).flatMap(({ text }) => text.trimEnd().split("\n"))
    expect(shown).not.toEqual([])
    for (const line of shown) expect(readPage(tutorial)).toContain(`\n${line.replace(/\s+#.*/, "")}`)
  })

  it.each(pages())("%s: each script of `npm run` exists", (page) => {
    const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"))
    const names = linesWith("npm run", page).map((line) => line.split(/\s+/)[2] ?? "")
    expect(names.filter((name) => scripts[name] === undefined)).toEqual([])
  })
})

describe("links on the pages", () => {
  it.each(pages())("%s", (page) => {
    const links = [...textOf(page).matchAll(/\]\(([^)]+)\)/g)].map(([, link = ""]) => link)
    expect(links.filter((link) => isBroken(page, link))).toEqual([])
  })

  it("the index lists every page of the manual", () => {
    const inFolders = pages().flatMap((page) => /^docs\/(.+\/.+)/.exec(page)?.[1] ?? [])
    expect(inFolders.filter((page) => !readPage("docs/README.md").includes(`](${page})`))).toEqual([])
  })

  it("the index's way to a production-ready pair has at most 400 lines", () => {
    const witness = readPage("docs/how-to/set-up/witness.md").split("\n## ")
    const own = witness.filter((section) => section.startsWith("On your own machine"))
    expect(own).toHaveLength(1)
    const way = [readPage("README.md"), readPage("docs/tutorial/first-cluster.md"), ...own]
    expect(way.join("").split("\n").length).toBeLessThanOrEqual(400)
  })

  it("the links of released programs and alerts still lead somewhere", () => {
    const released = [
      "alerts.md",
      "clients.md#a-gated-port",
      "clients.md#health-checks-over-http",
      "clients.md#pointers",
      "configuration.md",
      "corosync.md",
      "installation.md",
      "migrating.md",
      "operating.md#a-clock-runs-at-a-wrong-rate",
      "operating.md#a-node-is-flapping",
      "operating.md#clones-templates-and-new-hardware",
      "postgresql.md#diverged-data",
      "runbooks.md#check-a-machine",
      "services.md#health-checks",
      "services.md#jobs-on-one-node",
      "services.md#services-with-replicas",
      "two-sites.md#read-the-status",
      "two-sites.md#writes-wait",
    ]
    expect(released.filter((link) => isBroken("docs/README.md", link))).toEqual([])
  })

  it("the source names pages of the manual, and none that only forwards", () => {
    const named = sources().flatMap(
      (file) => read(file).match(/(?<=docs\/|docsDirectory\}\/)[\w/-]+\.md(#[\w-]+)?/g) ?? [],
    )
    expect(named.length).toBeGreaterThan(10)
    expect(named.filter((link) => isBroken("docs/README.md", link) || /^[a-z-]+\.md/.test(link))).toEqual([])
  })
})

function isBroken(page: string, link: string): boolean {
  if (/^https?:/.test(link)) return false
  const [path = "", anchor] = link.split("#")
  const target = path === "" ? page : posix.join(posix.dirname(page), path)
  return !existsSync(join(root, target)) || (anchor !== undefined && !anchorsOf(target).includes(anchor))
}

describe("examples on the pages", () => {
  it("docs/reference/files.md shows a state.json that an agent reads", () => {
    const example = blocks.find(
      ({ page, text }) => page === "docs/reference/files.md" && text.includes("sha256"),
    )
    const directory = temporaryDirectory()
    writeFileSync(join(directory, stateFileName), example?.text ?? "")
    expect(loadState(directory, "office", nodeId(1))).toMatchObject({ kind: "ok" })
  })
})

/** Tables with the same name are one, and what only `part` has is added. */
function merged(whole: unknown, part: unknown): unknown {
  if (Array.isArray(whole) && Array.isArray(part) && part.some((each) => isTable(each))) {
    const same = (one: unknown, other: unknown): boolean =>
      isTable(one) && isTable(other) && one.name === other.name
    const added = part.filter((each) => !whole.some((known) => same(known, each)))
    return [...whole.map((each) => merged(each, part.find((other) => same(each, other)) ?? {})), ...added]
  }
  if (!isTable(whole) || !isTable(part)) return part
  const names = new Set([...Object.keys(whole), ...Object.keys(part)])
  return Object.fromEntries(
    [...names].map((name) => [name, name in part ? merged(whole[name], part[name]) : whole[name]]),
  )
}

function isTable(value: unknown): value is Plain {
  return typeof value === "object" && value !== null && !Array.isArray(value)
}

/** Commands that begin with `program`: lines of shell blocks, without comments, and what stands in the text as code. */
function linesWith(program: string, page: string): readonly string[] {
  const inBlocks = blocksOf(page)
    .filter(({ language }) => language === "sh")
    .flatMap(({ text }) => text.replaceAll(/\\\n\s*/g, "").split("\n"))
    .map((line) => line.replace(/\s+#.*/, "").replace(/\s+&$/, ""))
  const inText = [...textOf(page).matchAll(/`([^`\n]+)`/g)].map(([, code = ""]) => code)
  return [...inBlocks, ...inText].filter((line) => line.startsWith(`${program} `))
}

/** As GitHub names headings. */
function anchorsOf(page: string): readonly string[] {
  return [...textOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w\- ]/g, "")
      .replaceAll(" ", "-"),
  )
}
