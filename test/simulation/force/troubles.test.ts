/** Failures while quorum is forced. `npm run simulate -- --emergencies` draws more of them. */

import { expect, test } from "vitest"
import { type Course, courses, playCourse } from "./courses.ts"
import { drawTroubledEmergency, playTroubledEmergency } from "./troubles.ts"

test.each(Object.keys(courses) as Course[])("%s", (course) => {
  expect(playCourse(course)).toBeUndefined()
})

test.each([1, 2, 3, 4, 5, 6, 1798777004, 1799084330])(
  "[FQ14] [FQ15] [FQ16] [FQ19] the troubles of seed %i break nothing",
  (seed) => {
    expect(playTroubledEmergency(drawTroubledEmergency(seed))).toBeUndefined()
  },
)
