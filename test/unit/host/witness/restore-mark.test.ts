import { execFileSync } from "node:child_process"
import { cpSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it } from "vitest"
import { renewRestoreMark } from "../../../../node-agent/host/witness/own/restore-mark.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

it("[W23] restarts are no restore", () => {
  const folder = temporaryDirectory()
  for (const _ of [1, 2, 3]) expect(renewRestoreMark(folder)).toEqual({ restore: undefined, isNew: false })
  expect(readdirSync(folder)).toHaveLength(2)
})

it.each([true, false])(
  "[W23] each restore of a backup is noticed (folder emptied: %s)",
  async (isEmptied) => {
    const [folder, backup] = [temporaryDirectory(), temporaryDirectory()]
    renewRestoreMark(folder)
    cpSync(folder, backup, { recursive: true, preserveTimestamps: true })
    const seen = new Set<string | undefined>([undefined])
    for (const _ of [1, 2]) {
      // The kernel's file times advance in ticks.
      await sleep(30)
      if (isEmptied) rmSync(folder, { recursive: true })
      execFileSync("cp", ["-aT", backup, folder])
      const { restore, isNew } = renewRestoreMark(folder)
      expect([isNew, seen.has(restore)]).toEqual([true, false])
      expect(renewRestoreMark(folder)).toEqual({ restore, isNew: false })
      seen.add(restore)
    }
  },
)

it("[W23] a damaged mark is taken for a restore", () => {
  const folder = temporaryDirectory()
  writeFileSync(join(folder, "restore.json"), "{")
  expect(renewRestoreMark(folder).isNew).toBe(true)
})
