/**
 * The schedules that catch the removal of a safety rule (`../mutations.ts`), played on the unchanged source. Whoever
 * removes such a rule fails here, in `npm test`. The slow `../mutations.test.ts` shows that this is so for each rule.
 */
import { describe, expect, test } from "vitest"
import { configOf } from "../../support/layouts.ts"
import { type Schedule, schedules } from "../schedules.ts"

describe("with all rules in force", () => {
  const made: readonly (readonly [string, Schedule])[] = Object.entries(schedules)
  test.each(made)("nothing breaks in the schedule %s", (_, { layout, config, play }) => {
    expect(play(configOf(layout, config))).toBeUndefined()
  })
})
