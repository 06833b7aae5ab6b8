/** `npm run chaos -- --reverted` is too slow for every change, so this tells when a change has left it behind. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { steps } from "../../chaos/catalogue.ts"
import { named, planOf } from "../../chaos/course.ts"
import { fixes } from "../../chaos/reverted/fixes.ts"

const read = (file: string): string => readFileSync(join(import.meta.dirname, "../../..", file), "utf8")

describe.each(fixes)("the fix $name", ({ name, patches, course }) => {
  it("can still be taken out of the source", () => {
    expect(patches).not.toEqual([])
    for (const { file, find } of patches)
      expect(read(file).split(find).length - 1, `${file}: ${find}`).toBe(1)
  })

  it("has a course whose services and steps are in the catalogue, and fit its layout", () => {
    const plan = planOf(course)
    const used = course.rounds.flatMap(({ turns }) => turns.map(({ step }) => named(steps, step)))
    expect(used).not.toEqual([])
    expect(used.filter(({ fits }) => fits?.(plan) === false)).toEqual([])
  })

  it("is in the manual", () => {
    expect(read("docs/develop/testing.md")).toContain(`| \`${name}\` |`)
  })
})
