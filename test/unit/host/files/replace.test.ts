import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { type Replacement, replaceFile, replaceFileNow } from "../../../../node-agent/host/files/replace.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const ways: readonly (readonly [string, typeof replaceFile | typeof replaceFileNow])[] = [
  ["blocking", replaceFileNow],
  ["without blocking", replaceFile],
]

describe.each(ways)("replacing a file, %s,", (_name, replace) => {
  it.each<Replacement["survives"]>(["nothing", "content", "replacement"])(
    "leaves the new content with its mode and no other file (%s survives)",
    async (survives) => {
      const directory = temporaryDirectory()
      const path = join(directory, "file")
      writeFileSync(path, "a longer old content", { mode: 0o600 })
      await replace(path, "new", { mode: 0o644, survives })
      expect(readFileSync(path, "utf8")).toBe("new")
      expect(statSync(path).mode & 0o777).toBe(0o644)
      expect(readdirSync(directory)).toEqual(["file"])
    },
  )

  it("leaves the old content if the new one cannot be written", async () => {
    const path = join(temporaryDirectory(), "file")
    writeFileSync(path, "old")
    mkdirSync(`${path}.new`)
    const attempt = async (): Promise<void> => replace(path, "new", { mode: 0o600, survives: "replacement" })
    await expect(attempt()).rejects.toThrow("EISDIR")
    expect(readFileSync(path, "utf8")).toBe("old")
  })
})
