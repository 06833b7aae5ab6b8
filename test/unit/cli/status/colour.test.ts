import { afterEach, expect, test, vi } from "vitest"
import { coloured, paint, printColoured, wantsColour } from "../../../../node-agent/cli/colour.ts"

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

test("only painted words are coloured", () => {
  expect(coloured(() => `failed  ${paint("bad", "failed")}`)).toBe("failed  \x1b[1;31mfailed\x1b[0m")
})

test("escapes in the text itself are removed", () => {
  expect(coloured(() => `${paint("good", "ok")} \x1b[2J`)).toBe("\x1b[32mok\x1b[0m  [2J")
})

test("a pipe gets plain text", () => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  printColoured(() => paint("good", "ok"))
  expect(write).toHaveBeenCalledWith("ok\n")
})
