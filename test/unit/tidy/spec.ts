/** The form of SPEC.md, and its links to source and tests. */

import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { mutations as explored } from "../../model-check/mutations.ts"
import { mutations as simulated } from "../../simulation/mutations.ts"
import { conditions } from "../../vm/mirror/conditions.ts"
import { files, isCode, read, root, rulesFolder, withoutComments } from "./tree.ts"

/** A longer rule of SPEC.md is split into numbered sentences. */
const ruleLengthMax = 600

describe("SPEC.md", () => {
  const spec = read("protocol/SPEC.md")
  const rules = rulesOf(spec)
  const chapters = [...spec.matchAll(/^## (([A-Z]+)\. .*)\n\n(.*)/gm)].map(
    ([, heading = "", id = "", first]) => ({
      heading,
      id,
      first,
    }),
  )

  it(`no rule or numbered sentence is longer than ${ruleLengthMax} characters, with its notes`, () => {
    expect(rules.filter(({ text }) => text.length > ruleLengthMax).map(({ id }) => id)).toEqual([])
  })

  it("no number is used twice", () => {
    const ids = rules.map(({ id }) => id)
    expect(ids.filter((id, index) => ids.indexOf(id) !== index)).toEqual([])
  })

  it("the contents list every chapter, in order", () => {
    const anchorOf = (heading: string): string => heading.toLowerCase().replace(".", "").replaceAll(" ", "-")
    const headings = [...spec.matchAll(/^## (.*)/gm)].map(([, heading = ""]) => anchorOf(heading))
    expect([...spec.matchAll(/^\| \[\w+\]\(#(.*?)\)/gm)].map(([, anchor]) => anchor)).toEqual(headings)
  })

  it("every chapter of rules begins with its guarantees", () => {
    expect(chapters.length).toBeGreaterThan(20)
    expect(chapters.filter(({ first }) => !first?.startsWith("**Guarantees.** "))).toEqual([])
  })

  it("every rule that source, tests, docs or other rules cite exists", () => {
    const known = new Set([...rules, ...chapters].map(({ id }) => id))
    const inChapter = `\\b(?:${chapters.map(({ id }) => id).join("|")})\\d+`
    // A list after "SPEC" may continue on the next line of a comment.
    const lists = /\bSPEC,?(?:[\s*/]+[A-Z]{1,2}(?:\d+(?:\.\d+)*\b|(?=[):,]))(?:[,;]| to| and|-[A-Z]+\d+)?)+/g
    const citedIn = (file: string): readonly string[] => {
      const text = read(file)
      // A dotted number needs no "SPEC" before it, and neither does any number in SPEC.md itself.
      const bare = new RegExp(`${inChapter}(?:\\.\\d+)${file === "protocol/SPEC.md" ? "*" : "+"}\\b`, "g")
      const listed = (text.match(lists) ?? []).flatMap(
        (list) => list.slice("SPEC".length).match(/[A-Z]+[\d.]*/g) ?? [],
      )
      return [...listed, ...(text.match(bare) ?? [])]
    }
    const cited = files()
      .filter((file) => (isCode(file) || /\.(md|txt)$/.test(file)) && !file.startsWith(rulesFolder))
      .flatMap((file) => citedIn(file).map((id) => ({ file, id })))
    expect(cited.length).toBeGreaterThan(1000)
    expect(cited.filter(({ id }) => !known.has(id))).toEqual([])
  })

  it("every file and folder that it names is there", () => {
    const named = [...spec.matchAll(/`((?:protocol|node-agent|worker|test)\/[^`]*)`/g)].map(
      ([, path = ""]) => path,
    )
    const all = files()
    expect(named.filter((path) => !all.some((file) => file === path || file.startsWith(`${path}/`)))).toEqual(
      [],
    )
  })

  it("every rule of SPEC.md is quoted by the name of a test, and no name quotes another", () => {
    const rules = [...read("protocol/SPEC.md").matchAll(/^- \*\*([A-Z]+\d+)\*\*/gm)].map(([, rule]) => rule)
    expect(rules.filter((rule, index) => rules.indexOf(rule) !== index)).toEqual([])
    // Names of tests; tables of cases with a field `rule`; the first line of a scenario.
    const quotes = files()
      .filter(
        (file) => /^test\/.*(\.test\.ts|mutations\.ts|\.txt)$/.test(file) && !file.startsWith(rulesFolder),
      )
      .flatMap((file) => [
        ...withoutComments(read(file)).matchAll(/\[([A-Z]{1,2}\d+)\]|\brule: "\[?([A-Z]{1,2}\d+)\b/g),
      ])
      .map(([, inName, inTable]) => inName ?? inTable)
    expect(rules.filter((rule) => !quotes.includes(rule))).toEqual([])
    expect([...new Set(quotes)].filter((quote) => !rules.includes(quote))).toEqual([])
  })

  it("every patch that takes a safety rule out fits the source", () => {
    const patches = [...simulated, ...explored, ...Object.values(conditions)].flatMap(
      (mutation) => mutation.patches,
    )
    const stale = patches.filter(
      ({ file, find }) => readFileSync(join(root, file), "utf8").split(find).length !== 2,
    )
    expect(stale.map(({ file, find }) => `${file}: ${find}`)).toEqual([])
  })
})

/** Rules and their numbered sentences. Each has its own text and notes, without the sentences below it. */
function rulesOf(spec: string): readonly { readonly id: string; readonly text: string }[] {
  const rules: { readonly id: string; readonly indent: number; text: string }[] = []
  let open: typeof rules = []
  for (const line of spec.split("\n").filter((line) => line !== "")) {
    const indent = line.search(/\S/)
    open = open.filter((rule) => rule.indent < indent)
    const parent = open.at(-1)
    const [, rule, number, text = ""] = /^(?:- \*\*([A-Z]+\d+)\*\* ?| +(\d+)\. )(.*)/.exec(line) ?? []
    const id = rule ?? (parent && number && `${parent.id}.${number}`)
    if (id) {
      const entry = { id, indent, text }
      rules.push(entry)
      open.push(entry)
    } else if (parent) parent.text += ` ${line.trim()}`
  }
  return rules
}
