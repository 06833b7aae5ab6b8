import { afterEach, expect, test, vi } from "vitest"
import { coloured, printColoured, wantsColour } from "../../../../node-agent/cli/colour.ts"

afterEach(() => {
  vi.restoreAllMocks()
})

test.each([
  [true, { TERM: "xterm" }, true],
  [true, { TERM: "xterm", NO_COLOR: "" }, true],
  [true, { TERM: "xterm", NO_COLOR: "1" }, false],
  [true, { TERM: "dumb" }, false],
  [undefined, { TERM: "xterm" }, false],
])("terminal %s with %o: colour %s", (isTerminal, environment, expected) => {
  expect(wantsColour(isTerminal, environment)).toBe(expected)
})

test("each line is coloured on its own, and the earlier of two overlapping patterns wins", () => {
  const text = coloured("not ok, up\nok", [
    [/not ok/, "bad"],
    [/ok/, "good"],
    [/up/, "good"],
  ])
  expect(text).toBe("\x1b[1;31mnot ok\x1b[0m, \x1b[32mup\x1b[0m\n\x1b[32mok\x1b[0m")
})

test("escapes in the text itself are removed", () => {
  expect(coloured("ok \x1b[2J", [[/ok/, "good"]])).toBe("\x1b[32mok\x1b[0m  [2J")
})

test("a pipe gets plain text", () => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  printColoured("ok", [[/ok/, "good"]])
  expect(write).toHaveBeenCalledWith("ok\n")
})
