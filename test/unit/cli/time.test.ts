import { expect, it, onTestFinished, vi } from "vitest"
import { history } from "../../../node-agent/cli/history/history.ts"
import { readDuration, readPastTime, readTime } from "../../../node-agent/cli/time.ts"
import { timeText } from "../../../node-agent/status/verdict/words.ts"

const april3 = Date.UTC(2027, 3, 3, 8)

function read(text: string) {
  const errors = vi.spyOn(process.stderr, "write").mockReturnValue(true)
  onTestFinished(() => errors.mockRestore())
  return { time: readPastTime("--since", text), isWarned: errors.mock.calls.length > 0 }
}

it.each([
  [timeText(april3), april3],
  ["2027-04-03T10:00:00.000+02:00", april3],
  ["2027/4/3 08:00 UTC", april3],
  ["08:00 UTC 2027-04-03", april3],
  ["Sat Apr  3 08:00:00 UTC 2027", april3],
  ["Sat, 03 Apr 2027 10:00:00 +0200", april3],
  ["April 3, 2027 8:00 AM UTC", april3],
  ["3-Apr-27 08:00 UTC", april3],
  ["2027-04", Date.UTC(2027, 3)],
  ["2027", Date.UTC(2027, 0)],
  ["0", 0],
  ["9999999d", 0],
])("%s is read without a warning", (text, time) => {
  expect(read(text)).toEqual({ time, isWarned: false })
})

it.each([
  ["04/04/2027 UTC", Date.UTC(2027, 3, 4)],
  ["31.12.2027 UTC", Date.UTC(2027, 11, 31)],
  ["08:00 UTC 12/31/2027", Date.UTC(2027, 11, 31, 8)],
  ["12/31/99 UTC", Date.UTC(1999, 11, 31)],
])("%s has one meaning, which a warning states", (text, time) => {
  expect(read(text)).toEqual({ time, isWarned: true })
})

it.each([
  ...["03.04.2027", "03. 04. 2027", "08:00 03/04/2027", "3/4/27", "3/4", "Sat 3-4-2027 (March)"],
  ...["2027-02-29", "31 Apr 2027", "Apr 3", "Apr 3 08:00 +0200", "12", "2 h", ""],
])("%j is refused, because its date is ambiguous, incomplete or impossible", (text) => {
  expect(() => readTime("--from", text)).toThrow(`--from ${text}: expected a time that starts with year`)
  expect(() => readPastTime("--since", text)).toThrow(`--since ${text}: expected a duration`)
})

it("history --since refuses an ambiguous date", async () => {
  await expect(history.run(["--since", "03.04.2027", "--runtime-dir", "/nowhere"])).rejects.toMatchObject({
    status: 2,
    message: expect.stringContaining("03.04.2027: expected"),
  })
})

it("a duration is a whole number with a unit", () => {
  expect(["45s", "30m", "2h", "7d"].map((text) => readDuration("--for", text))).toEqual([
    45_000, 1_800_000, 7_200_000, 604_800_000,
  ])
  for (const text of ["2", "h", "1.5h", "-1h", "9999999d"])
    expect(() => readDuration("--for", text)).toThrow(`--for ${text}: expected a duration`)
})
