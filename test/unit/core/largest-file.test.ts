/** The real-time process reads the operator's file, so no valid file may keep it busy for long. */
import { expect, test } from "vitest"
import { errorsOf, parse, withValue } from "../../support/config-builder.ts"
import { largestConfig, type Relation, relations } from "../../support/largest-config.ts"
import { realTimeWork } from "./largest-work.ts"

/** CPU time, which load does not stretch. More than ten times what any of the work takes. */
const processorMsMax = 1_000

test.each(relations)("the largest file in which each service names all others in %s", (relation) => {
  for (const [what, work] of Object.entries(realTimeWork(relation))) {
    const before = process.threadCpuUsage()
    expect(work(), what).toBeDefined()
    const { user, system } = process.threadCpuUsage(before)
    expect((user + system) / 1_000, what).toBeLessThan(processorMsMax)
  }
})

test("placing services that follow each other costs no order of magnitude more than placing others", () => {
  const costOf = (relation: Relation): number => {
    const work = realTimeWork(relation)["place running services"]
    work?.()
    const before = process.threadCpuUsage()
    for (let round = 0; round < 20; round += 1) work?.()
    const { user, system } = process.threadCpuUsage(before)
    return user + system
  }
  expect(costOf("only_with") / costOf("after")).toBeLessThan(10)
})

test("[C18] a circle in the densest order is found, and reported once", () => {
  const errors = errorsOf(parse(withValue(largestConfig("after"), ["service", 0, "after"], ["s32"])))
  expect(errors.map(({ message }) => message)).toEqual([
    "found a dependency cycle: s1 waits for s32 waits for s1 [C18]",
  ])
})
