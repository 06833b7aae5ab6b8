/**
 * Matches regular expressions in time proportional to pattern length times text length. JavaScript's own
 * engine backtracks: `a?a?a?aaa`, extended to a few dozen letters, would block the object that grants leases.
 *
 * The syntax and its meaning are JavaScript's (flag `u`), without repeated groups, look-arounds and
 * back-references, which `matchers.ts` refuses. A pattern matches the whole text. Instead of trying one path
 * through the text at a time, this follows all paths at once: each step maps the set of possible start
 * positions to the set of possible end positions.
 */
import { assert, never } from "../../../../protocol/assert.ts"

type Step =
  | { readonly kind: "character"; readonly fits: (character: string) => boolean; readonly times: Times }
  | { readonly kind: "alternatives"; readonly of: readonly (readonly Step[])[] }
  | { readonly kind: "place"; readonly fits: (text: readonly string[], at: number) => boolean }

interface Times {
  readonly min: number
  readonly max: number
}

/** `positions[i]`: whether a step may begin or end before character `i`. */
type Positions = readonly boolean[]

/** `pattern` must be one that `new RegExp(pattern, "u")` accepts. */
export function matchesWhole(pattern: string, text: string): boolean {
  const characters = [...text]
  const start = Array.from({ length: characters.length + 1 }, (_, index) => index === 0)
  return after(compiled(pattern), start, characters).at(-1) === true
}

function after(steps: readonly Step[], from: Positions, text: readonly string[]): Positions {
  return steps.reduce((positions, step) => afterStep(step, positions, text), from)
}

function afterStep(step: Step, from: Positions, text: readonly string[]): Positions {
  switch (step.kind) {
    case "character":
      return afterCharacters(step, from, text)
    case "place":
      return from.map((reached, at) => reached && step.fits(text, at))
    case "alternatives": {
      const ends = step.of.map((each) => after(each, from, text))
      return from.map((_, at) => ends.some((end) => end[at] === true))
    }
    default:
      return never(step)
  }
}

/** A position is reached if a start lies `min` to `max` characters before it and all of them match. */
function afterCharacters(
  { fits, times }: Step & { readonly kind: "character" },
  from: Positions,
  text: readonly string[],
): Positions {
  const beginnings = [0]
  for (const reached of from) beginnings.push((beginnings.at(-1) ?? 0) + (reached ? 1 : 0))
  let fitting = 0
  return from.map((_, at) => {
    fitting = at > 0 && fits(text[at - 1] ?? "") ? fitting + 1 : 0
    const first = at - Math.min(fitting, times.max)
    const last = at - times.min
    return first <= last && (beginnings[last + 1] ?? 0) > (beginnings[first] ?? 0)
  })
}

// Compiled patterns, for the life of the isolate. All are dropped when there are too many.
const known = new Map<string, readonly Step[]>()
const knownMax = 2_000

function compiled(pattern: string): readonly Step[] {
  const found = known.get(pattern)
  if (found !== undefined) return found
  if (known.size >= knownMax) known.clear()
  const steps = new Reader(pattern).alternatives()
  known.set(pattern, [steps])
  return [steps]
}

/** One character, class or escape. An escaped surrogate pair is one character. */
const atom =
  /\[(?:\\.|[^\]\\])*\]|\\(?:u[dD][89abAB]..\\u[dD][c-fC-F]..|u\{[^}]*\}|u....|x..|c.|[pP]\{[^}]*\}|.)|[^()|]/suy
const repetition = /([*+?]|\{(\d+)(,?)(\d*)\})\??/uy

class Reader {
  readonly #pattern: string
  #at = 0

  constructor(pattern: string) {
    this.#pattern = pattern
  }

  /** Up to the end of the pattern or of the group. */
  alternatives(): Step {
    const of = [this.#sequence()]
    while (this.#pattern[this.#at] === "|") {
      this.#at += 1
      of.push(this.#sequence())
    }
    return { kind: "alternatives", of }
  }

  #sequence(): readonly Step[] {
    const steps: Step[] = []
    while (this.#at < this.#pattern.length && !"|)".includes(this.#pattern[this.#at] ?? "")) {
      steps.push(this.#step())
    }
    return steps
  }

  #step(): Step {
    if (this.#pattern[this.#at] === "(") {
      this.#at += 1
      const group = this.alternatives()
      this.#at += 1
      return group
    }
    const source = this.#take(atom)?.[0]
    assert(source !== undefined, "a pattern is checked before it is stored")
    const place = places[source]
    return place === undefined
      ? { kind: "character", fits: characterTest(source), times: this.#times() }
      : { kind: "place", fits: place }
  }

  #times(): Times {
    const [, sign, min, comma, max] = this.#take(repetition) ?? []
    if (sign === undefined) return { min: 1, max: 1 }
    if (sign === "*" || sign === "+") return { min: sign === "*" ? 0 : 1, max: Number.POSITIVE_INFINITY }
    if (sign === "?") return { min: 0, max: 1 }
    if (comma === "") return { min: Number(min), max: Number(min) }
    return { min: Number(min), max: max === "" ? Number.POSITIVE_INFINITY : Number(max) }
  }

  #take(expression: RegExp): RegExpExecArray | undefined {
    expression.lastIndex = this.#at
    const found = expression.exec(this.#pattern)
    if (found === null) return undefined
    this.#at += found[0].length
    return found
  }
}

const places: Readonly<Record<string, (text: readonly string[], at: number) => boolean>> = {
  "^": (_, at) => at === 0,
  $: (text, at) => at === text.length,
  "\\b": isWordEdge,
  "\\B": (text, at) => !isWordEdge(text, at),
}

function isWordEdge(text: readonly string[], at: number): boolean {
  const isWord = (index: number): boolean => /^\w$/.test(text[index] ?? "")
  return isWord(at - 1) !== isWord(at)
}

/** Matching a single character is delegated to JavaScript. */
function characterTest(source: string): (character: string) => boolean {
  if (/^[^\\[.]$/su.test(source)) return (character) => character === source
  const one = new RegExp(`^${source}$`, "u")
  return (character) => one.test(character)
}
