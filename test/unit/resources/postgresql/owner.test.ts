import { execFileSync } from "node:child_process"
import { mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs"
import { userInfo } from "node:os"
import { join } from "node:path"
import { expect, it } from "vitest"
import { editOwned, readOwned, removeOwned } from "../../../../node-agent/resources/postgresql/owner.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const self = { user: userInfo().uid, group: userInfo().gid, name: userInfo().username }
const other = { user: self.user === 65_534 ? 65_533 : 65_534, group: 65_534, name: "other" }

it("a file is edited as a whole, and created if it is missing", () => {
  const file = join(temporaryDirectory(), "settings")
  editOwned(self, file, (text) => `${text}one\n`)
  editOwned(self, file, (text) => `${text}two\n`)
  expect(readFileSync(file, "utf8")).toBe("one\ntwo\n")
  expect(statSync(file).mode & 0o777).toBe(0o600)
  removeOwned(self, file)
  editOwned(self, file, (text) => text)
  expect(readFileSync(file, "utf8")).toBe("")
})

it("nothing is changed where the owner of the data could not change it", () => {
  const folder = temporaryDirectory()
  const foreign = join(folder, "foreign")
  mkdirSync(join(folder, "data"))
  writeFileSync(foreign, "kept")
  symlinkSync(foreign, join(folder, "data/link"))
  expect(() => editOwned(self, join(folder, "data/link"), () => "changed")).toThrow("ELOOP")
  expect(() => editOwned(other, foreign, () => "changed")).toThrow("does not belong to other")
  expect(() => removeOwned(other, foreign)).toThrow("does not belong to other")
  expect(readFileSync(foreign, "utf8")).toBe("kept")
})

it("a FIFO or a device in place of a file is refused", () => {
  const [fifo, device] = [join(temporaryDirectory(), "fifo"), join(temporaryDirectory(), "device")]
  symlinkSync("/dev/null", device)
  expect(() => readOwned(device)).toThrow("not a regular file")
  execFileSync("mkfifo", [fifo])
  expect(() => readOwned(fifo)).toThrow("not a regular file")
  expect(() => editOwned(self, fifo, () => "")).toThrow("not a regular file")
})
