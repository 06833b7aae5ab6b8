/** Files that have to survive a power failure are flushed with their content, and not only their directory. */
import fs, { fstatSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, onTestFinished, test, vi } from "vitest"
import { createFileNow, replaceFileNow } from "../../../../node-agent/host/files/replace.ts"

test.each<[string, (path: string) => void, number[]]>([
  ["a replacement", (path) => replaceFileNow(path, "text", { mode: 0o600, survives: "replacement" }), [4]],
  [
    "content that survives",
    (path) => replaceFileNow(path, "text", { mode: 0o600, survives: "content" }),
    [4],
  ],
  ["a new file", (path) => createFileNow(path, "text", 0o400), [4]],
  ["a file for this boot", (path) => replaceFileNow(path, "text", { mode: 0o600, survives: "nothing" }), []],
])("bytes that are flushed of %s", (_, write, expected) => {
  const directory = mkdtempSync(join(tmpdir(), "flush-"))
  const sizes: number[] = []
  const spy = vi.spyOn(fs, "fsyncSync").mockImplementation((descriptor) => {
    const stats = fstatSync(descriptor)
    if (stats.isFile()) sizes.push(stats.size)
  })
  onTestFinished(() => {
    spy.mockRestore()
    rmSync(directory, { recursive: true })
  })
  write(join(directory, "file"))
  expect(sizes).toEqual(expected)
})
