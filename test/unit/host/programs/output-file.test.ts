import { closeSync, openSync, readFileSync, writeSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { OutputFile } from "../../../../node-agent/host/programs/output-file.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

it("a program that exits after its output file was closed does not empty the file that has its descriptor now", () => {
  const directory = temporaryDirectory()
  const output = new OutputFile(join(directory, "output"), "one", () => undefined)
  output.close()
  const other = openSync(join(directory, "other"), "a+")
  onTestFinished(() => closeSync(other))
  writeSync(other, "kept")
  output.drain()
  expect(readFileSync(join(directory, "other"), "utf8")).toBe("kept")
  expect(output.forProgram()).toBe("ignore")
})
