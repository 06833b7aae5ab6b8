/**
 * Reads the configuration section of Pacemaker's CIB as a tree whose elements know their lines. Only XML's
 * five predefined entities and character references are expanded. No error quotes the input.
 */
import { SaxesParser } from "saxes"
import { inputFailure } from "../draft.ts"

export interface Element {
  readonly tag: string
  readonly line: number
  readonly attributes: Readonly<Record<string, string | undefined>>
  readonly parent: Element | undefined
  readonly children: Element[]
}

/** Pacemaker's schema needs about ten levels, plus those of nested rules. */
const depthMax = 32
const exportAdvice = "save the CIB with `cibadmin --query > cib.xml` or `pcs cluster cib > cib.xml`"

export function readConfigurationSection(file: string, text: string): Element {
  if (!text.trimStart().startsWith("<"))
    throw inputFailure({ file, line: 1 }, `expected XML, found ${otherFormat(text)}; ${exportAdvice}`)
  const root = readTree(file, text)
  const [section, second] = root.tag === "cib" ? childrenOf(root, "configuration") : [root]
  if (section?.tag !== "configuration" || second !== undefined)
    throw inputFailure(
      { file, line: (second ?? root).line },
      `expected <cib> with one <configuration>; ${exportAdvice}`,
    )
  return section
}

function otherFormat(text: string): string {
  if (text.trim() === "") return "an empty file"
  if (/^(Cluster Name|Resources|Corosync Nodes):/m.test(text)) return "the output of `pcs config`"
  if (/^totem\b/m.test(text)) return "corosync.conf, which is the first argument"
  return /^(node|primitive|property) /m.test(text) ? "the output of `crm configure show`" : "other text"
}

function readTree(file: string, text: string): Element {
  const parser = new SaxesParser()
  const document: Element = { tag: "", line: 1, attributes: {}, parent: undefined, children: [] }
  const open = [document]
  let line = 1
  const fail = (message: string): never => {
    throw inputFailure({ file, line: parser.line }, message)
  }
  const refuseText = (content: string): void => {
    if (content.trim() !== "" && open.some(({ tag }) => tag === "configuration"))
      fail("found text between the elements, which a CIB does not have")
  }
  // The message is "LINE:COLUMN: PROBLEM: INPUT", and the input may be part of a password.
  parser.on("error", ({ message }) => fail(`not well-formed XML: ${message.split(": ")[1]}`))
  parser.on("doctype", () => fail("found a DOCTYPE, which a CIB does not have"))
  parser.on("text", refuseText)
  parser.on("cdata", refuseText)
  parser.on("opentagstart", () => {
    // The parser has read the character after the name, which may have ended the line.
    line = parser.column === 0 ? parser.line - 1 : parser.line
    if (open.length > depthMax) fail(`elements are nested more than ${depthMax} deep`)
  })
  parser.on("opentag", ({ name, attributes }) => {
    const element = { tag: name, line, attributes, parent: open.at(-1), children: [] }
    element.parent?.children.push(element)
    open.push(element)
  })
  parser.on("closetag", () => open.pop())
  parser.write(text).close()
  return document.children[0] ?? document
}

/** Each member of a group looks up the children of that group. */
const childrenByTag = new WeakMap<Element, ReadonlyMap<string, readonly Element[]>>()

export function childrenOf(element: Element | undefined, tag: string): readonly Element[] {
  if (element === undefined) return []
  const byTag = childrenByTag.get(element) ?? Map.groupBy(element.children, (child) => child.tag)
  childrenByTag.set(element, byTag)
  return byTag.get(tag) ?? []
}

/** The element and everything in it, in the order of the file. */
export function subtree(element: Element): readonly Element[] {
  return [element, ...element.children.flatMap(subtree)]
}

/** For example `primitive address`. */
export function titleOf({ tag, attributes }: Element): string {
  const id = attributes.id ?? attributes["id-ref"]
  return id === undefined ? tag : `${tag} ${id.slice(0, 100)}`
}
