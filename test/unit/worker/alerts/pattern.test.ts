import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { parseMatcher } from "../../../../worker/portable/alerts/rules/matchers.ts"
import { matchesWhole } from "../../../../worker/portable/alerts/rules/pattern.ts"

const javascript = (pattern: string, text: string): boolean => new RegExp(`^(?:${pattern})$`, "u").test(text)

describe("a matcher's regular expression", () => {
  it.each([
    ["link-.*", "link-down"],
    ["a[12]|b\\d+", "b17"],
    ["(a|b)(c|d|)", "bc"],
    ["(a|b)(c|d|)", "a"],
    ["a{2}", "aa"],
    ["a{2,}", "aaaa"],
    ["a{2,3}b", "aaaab"],
    ["a+?b", "aab"],
    ["^a$|^b", "b"],
    ["\\bservice\\b pump\\B.", "service pumps"],
    ["\\u{1F534}x", "🔴x"],
    ["\\ud83d\\udd34", "🔴"],
    [".", "🔴"],
    ["[^a]", "🔴"],
    ["\\p{Lu}\\x41\\cJ", "ÄA\n"],
    [".", "\n"],
    ["[\\]a]\\[", "]["],
    ["", ""],
    ["", "a"],
    ["a||b", ""],
  ])("%s means for %j what it means in JavaScript", (pattern, text) => {
    expect(matchesWhole(pattern, text)).toBe(javascript(pattern, text))
  })

  it("means the same for any text", async () => {
    const atom = fc.constantFrom("a", "b", ".", "[ab]", "[^a]", "\\w", "\\b", "^", "$")
    const times = fc.constantFrom("", "*", "+", "?", "{2}", "{1,2}", "{2,}", "*?")
    const piece = fc.tuple(atom, times).map(([one, many]) => (/^(\^|\$|\\b)$/.test(one) ? one : one + many))
    const { pattern } = fc.letrec<{ pattern: string; part: string }>((tie) => ({
      pattern: fc.array(tie("part"), { maxLength: 4 }).map((parts) => parts.join("")),
      part: fc.oneof(
        { depthSize: "small", withCrossShrink: true },
        piece,
        fc.tuple(tie("pattern"), tie("pattern")).map(([one, other]) => `(${one}|${other})`),
      ),
    }))
    // Every text of up to four letters.
    const texts = [""]
    for (const text of texts)
      if (text.length < 4) texts.push(...["a", "b", " "].map((letter) => text + letter))
    await fc.assert(
      fc.property(pattern, (of) => {
        expect(texts.filter((text) => matchesWhole(of, text))).toEqual(
          texts.filter((text) => javascript(of, text)),
        )
      }),
      { numRuns: 500 },
    )
  })

  it("takes no longer where JavaScript would try every way to divide the text", () => {
    const [pattern, text] = [`${"a?".repeat(70)}${"a".repeat(60)}`, "a".repeat(60)]
    expect(parseMatcher(`subject=~"${pattern}"`).kind).toBe("ok")
    expect(matchesWhole(pattern, text)).toBe(true)
    expect(matchesWhole(pattern, `${text.slice(1)}b`)).toBe(false)
    expect(matchesWhole("a*a*a*a*b", "a".repeat(5_000))).toBe(false)
  })
})
