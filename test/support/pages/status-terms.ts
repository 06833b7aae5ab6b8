/** Finds the terms in a text of `quorumbeat status`, to check that `quorumbeat explain` knows them. */
import { explanationOf } from "../../../node-agent/cli/explain/explain.ts"

/** Columns whose cells are terms, not names or numbers. */
const termColumns = ["MODE", "STATE", "PROOF", "ROLE", "DATA", "OUTCOME", "UPLINK", "CLOCK"]

/** Lines that consist of terms and values, not of sentences. */
const termLines = ["configuration", "membership", "ring lease", "quorum", "ticket", "dropped"]

/** Names in the tests' clusters, and units. */
const noTerms = /^(main|north|south|west|ms|s|us)$/

export function termsIn(text: string): readonly string[] {
  const [first = "", verdict = "", ...lines] = text.split("\n")
  const found = [...(first.match(/(?<= )(node|site|incarnation|standby)\b/g) ?? []), verdict.split(":")[0]]
  let head = ""
  for (const line of lines) {
    const [, label = "", rest = ""] = /^([a-z][a-z\d ]{13} )(\S.*)/.exec(line) ?? []
    if (line === "" || line.startsWith("Times include")) head = ""
    else if (/^[A-Z ]+$/.test(line)) {
      head = line
      found.push(...line.split(/ {2,}/))
    } else if (head !== "") found.push(...termColumns.flatMap((column) => cellOf(line, head, column)))
    else if (/^\d{4}-/.test(line)) found.push(line.split("  ")[1])
    else if (label !== "") found.push(label.replace(/ (\d|wan).*/, ""), ...termsAfter(label.trim(), rest))
  }
  return [...new Set(found.flatMap((term) => term?.trim() || []))].filter((term) => !noTerms.test(term))
}

function cellOf(line: string, head: string, column: string): readonly string[] {
  const start = head.search(new RegExp(`\\b${column}\\b`))
  const [cell = ""] = start === -1 ? [] : line.slice(start).split("  ")
  return cell.replace(/ -?\d.*|^-$/, "").split(", ")
}

function termsAfter(label: string, rest: string): readonly string[] {
  const all = (pattern: RegExp): readonly string[] => rest.match(pattern) ?? []
  if (termLines.includes(label))
    return all(/(?<![\w.])(not held|vote for|acts in|NOT AGREED|(?![a-f]{8})[a-z-]+)(?![\w.])/g)
  if (label === "nodes") return all(/[A-Za-z]+(?=: )/g)
  if (label === "witness") return all(/^\w+|reporter|last reply|location/g)
  if (label === "host") return all(/^\w+|lateness|control/g)
  if (label === "real time") return all(/^[\w-]+/g)
  if (label === "gate") return all(/^\w+/g)
  return label.startsWith("socket") ? all(/(?<=; )[a-z-]+(?= \S+(;|,|$))/g) : []
}

/** A term of several words has to be known as a whole, not by its last word. */
export function unexplainedIn(text: string): readonly string[] {
  return termsIn(text).filter((term) => {
    try {
      const heading = `${term.toLowerCase().replaceAll(" ", "-")} (`
      return !explanationOf(term.split(" ")).some((meaning) => meaning.startsWith(heading))
    } catch {
      return true
    }
  })
}
