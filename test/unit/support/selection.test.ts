import { expect, test } from "vitest"
import { leftOutBy, linesAbout, type Part, selectionOf, testFiles } from "../../support/runner/selection.ts"
import { covers, slow } from "../../support/runner/slow.ts"

test.each([
  ["run", {}, "short", false],
  ["run --bail 1 --reporter=dot", {}, "short", false],
  ["run test/e2e/links.test.ts", {}, "all", false],
  ["run -t W6", {}, "all", false],
  ["run --project simulation", {}, "all", false],
  ["run each-format.long.test.ts", {}, "all", true],
  ["run", { LONG: "1" }, "all", true],
  ["run", { TESTS: "all" }, "all", false],
  ["run links", { TESTS: "slow" }, "slow", false],
])("`vitest %s` with %o runs the part `%s`", (line, environment, part, hasLongFiles) => {
  expect(selectionOf(line.split(" "), environment)).toEqual({ part, hasLongFiles })
})

function filesOf(part: Part): readonly string[] {
  const leftOut = leftOutBy({ part, hasLongFiles: false })
  return testFiles().filter((file) => !leftOut.includes(file))
}

test("each file but the long ones is in exactly one part", () => {
  const all = testFiles().filter((file) => !file.includes(".long."))
  expect(filesOf("all")).toEqual(all)
  expect([...filesOf("short"), ...filesOf("slow")].sort()).toEqual(all.sort())
})

test("the short part has the runs that catch mutations, and one file with real agents", () => {
  const short = filesOf("short")
  expect(short).toEqual(expect.arrayContaining(testFiles().filter((file) => file.includes("/safety/"))))
  expect(short.filter((file) => file.startsWith("test/e2e/"))).toEqual(["test/e2e/loopback.test.ts"])
})

test("each entry in the list of slow tests names a file or folder that exists", () => {
  const files = testFiles()
  expect(slow.filter((entry) => !files.some((file) => covers(entry, file)))).toEqual([])
})

test("the short run counts what it left out, and names the commands", () => {
  expect(linesAbout(["test/e2e/a.test.ts", "test/e2e/b.long.test.ts", "test/unit/c.test.ts"])).toEqual([
    "left out:",
    "  2 slow files (0 simulation, 1 e2e, 1 unit, 0 worker): `npm run test:slow`, as root after `npm run test:install`",
    "  1 long files, chaos and virtual machines: `.ci/long`",
  ])
})
