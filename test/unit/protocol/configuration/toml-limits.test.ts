import { describe, expect, it } from "vitest"
import { depthMax, findBrokenLimit } from "../../../../protocol/configuration/toml/limits.ts"
import { readToml } from "../../../../protocol/configuration/toml/toml.ts"

const key = (parts: number): string => Array(parts).fill("a").join(" . ")

describe("TOML that is nested too deep", () => {
  it.each([
    ["a key", `\n${key(depthMax + 1)} = 1`, `a key has more than ${depthMax} parts`, 2],
    ["a table's name", `[${key(depthMax + 1)}]`, `a key has more than ${depthMax} parts`, 1],
    ["a key in an inline table", `a = { ${key(depthMax + 1)} = 1 }`, "a key has more than", 1],
    [
      "quoted parts",
      `${Array(depthMax + 1)
        .fill('"x.y"')
        .join(".")} = 1`,
      "a key has more than",
      1,
    ],
    ["arrays", `a = ${"[".repeat(depthMax + 1)}`, "arrays and tables are nested more than", 1],
    ["tables", `a = ${"{a=".repeat(depthMax + 1)}`, "arrays and tables are nested more than", 1],
    ["after a text that looks like a comment", `a = "#"\n${key(depthMax + 1)} = 1`, "a key has more", 2],
    ["after quotes at the end of a text", `a = """x"""""\n${key(depthMax + 1)} = 1`, "a key has more", 2],
  ])("%s is refused with its line", (_, text, message, line) => {
    expect(findBrokenLimit(text)).toMatchObject({ message: expect.stringContaining(message), line })
    expect(readToml(text).kind).toBe("error")
  })

  const dots = "a.".repeat(100)
  it.each([
    ["the deepest that is allowed", `${key(depthMax)} = 1`],
    ["many arrays after each other", `a = [${"[],".repeat(100)}]`],
    ["many keys after each other", Array.from({ length: 50 }, (_, n) => `a.b${n} = 1`).join("\n")],
    ["dots and brackets in a text", `a = "${dots}${"[".repeat(100)}"`],
    ["in a literal text", `a = '${dots}\\'`],
    ["in a text with quotes", `a = "\\"${dots}"`],
    ["in a text of several lines", `a = """\n${dots}\\""" ${dots}"""`],
    ["in a literal text of several lines", `a = '''\n' ${dots} ''${dots}'''''`],
    ["in a comment", `# ${dots} '''\na = 1 # ${"[".repeat(100)}`],
    ["versions in an array", `a = [${'"1.2.3", '.repeat(50)}]`],
    ["numbers", `a = [${"1.5, ".repeat(100)}]`],
  ])("%s is not", (_, text) => {
    expect(findBrokenLimit(text)).toBeUndefined()
    expect(readToml(text).kind).toBe("ok")
  })

  it("a text with too many parts is refused where it has them, if there is a limit", () => {
    const text = "a0 = [1, 2]\nb = 'x, y = z' # , , ,\nc = 3"
    expect(findBrokenLimit(text, 5)).toBeUndefined()
    expect(findBrokenLimit(text, 4)).toMatchObject({ message: "more than 4 keys and values", line: 3 })
  })
})
