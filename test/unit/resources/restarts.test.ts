import { expect, it } from "vitest"
import { countRestarts, noRestarts, type Restarts } from "../../../node-agent/resources/systemd/restarts.ts"
import { adjustedInstant, after, millis } from "../../../protocol/units.ts"

const minute = 60_000

it.each<[string, readonly (readonly [minute: number, count: number])[], number]>([
  ["the first look finds a count from before", [[0, 7]], 0],
  [
    "it never dies",
    [
      [0, 0],
      [1, 0],
      [9, 0],
    ],
    0,
  ],
  [
    "it dies every four minutes",
    [
      [0, 0],
      [4, 1],
      [8, 2],
      [12, 3],
    ],
    3,
  ],
  [
    "it dies every six minutes",
    [
      [0, 0],
      [6, 1],
      [12, 2],
      [18, 3],
    ],
    1,
  ],
  [
    "it died three times and has run since, for four minutes",
    [
      [0, 0],
      [1, 3],
      [5, 3],
    ],
    3,
  ],
  [
    "it died three times and has run since, for five minutes",
    [
      [0, 0],
      [1, 3],
      [6, 3],
    ],
    0,
  ],
  [
    "a person has started it again",
    [
      [0, 0],
      [1, 2],
      [2, 0],
    ],
    0,
  ],
])("[H7] restarts of a unit in a row: %s", (_what, looks, expected) => {
  // With the real clock, rounding could make five minutes slightly shorter.
  const start = adjustedInstant(0)
  const at = (minutes: number) => after(start, millis(minutes * minute))
  const counted = looks.reduce<Restarts>(
    (restarts, [minutes, count]) => countRestarts(restarts, count, at(minutes)),
    noRestarts,
  )
  expect(counted.inARow).toBe(expected)
})
