import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, onTestFinished, test, vi } from "vitest"
import type { ServiceMarks } from "../../../node-agent/core/step/replica.ts"
import { MarksFile } from "../../../node-agent/realtime/marks-file.ts"
import { nodeId, serviceName, wallTime } from "../../../protocol/units.ts"

function marksAt(offset: number, epoch = "0.0.1.1"): readonly ServiceMarks[] {
  const mark = {
    service: serviceName("db"),
    history: 1,
    epoch,
    offset,
    nodes: [],
    time: wallTime(0),
  }
  return [{ highest: { ...mark, source: "witness" } }]
}

const config = { services: [{ name: serviceName("db"), nodes: [nodeId(1)] }] }
const replica = { config, self: { id: nodeId(1) } }
const voter = { config, self: { id: nodeId(2) } }

async function written() {
  const directory = mkdtempSync(join(tmpdir(), "marks-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const problems: string[] = []
  const file = new MarksFile(directory, (_, reason) => problems.push(reason))
  expect(file.read()).toEqual([])
  for (const offset of [100, 200, 300]) file.write(marksAt(offset), replica)
  await file.finish()
  return { file, problems, path: join(directory, "marks.json") }
}

test("[D6] the last marks are on disk when the agent stops", async () => {
  const { file, problems } = await written()
  expect(file.read()).toEqual(marksAt(300))
  file.check()
  expect(problems).toEqual([])
})

test.each<[string, (text: string) => string]>([
  ["is empty", () => ""],
  ["has a changed digit", (text) => text.replace("300", "900")],
])("[D6] a file that %s gives no marks, and is reported", async (_, damage) => {
  const { file, problems, path } = await written()
  writeFileSync(path, damage(readFileSync(path, "utf8")))
  expect(file.read()).toEqual([])
  file.check()
  expect(problems).toEqual([expect.stringContaining("damaged")])
})

test("[D6] a full disk keeps the old marks, is reported once, and the write is retried", async () => {
  const { file, problems, path } = await written()
  symlinkSync("/dev/full", `${path}.new`)
  file.write(marksAt(400), replica)
  for (let second = 0; second < 3; second += 1) {
    file.check()
    await file.finish()
  }
  expect(problems).toEqual([expect.stringContaining("no space")])
  expect(file.read()).toEqual(marksAt(300))
  rmSync(`${path}.new`)
  file.check()
  await expect.poll(() => file.read(), { timeout: 20_000 }).toEqual(marksAt(400))
})

test("[D6] a node without a replica writes once a minute, for a new primary, and when it stops", async () => {
  vi.useFakeTimers({ toFake: ["hrtime"] })
  onTestFinished(() => void vi.useRealTimers())
  const { file } = await written()
  const stored = async (marks: readonly ServiceMarks[]): Promise<void> => {
    const checked = () => {
      file.check()
      return file.read()
    }
    await expect.poll(checked, { timeout: 20_000 }).toEqual(marks)
    await file.finish()
  }
  for (let second = 1; second < 60; second += 1) {
    vi.advanceTimersByTime(1_000)
    file.write(marksAt(300 + second), voter)
    file.check()
    await sleep(2)
  }
  expect(file.read()).toEqual(marksAt(300))
  vi.advanceTimersByTime(1_000)
  await stored(marksAt(359))

  file.write(marksAt(400, "0.0.2.1"), voter)
  await stored(marksAt(400, "0.0.2.1"))
  file.write(marksAt(500, "0.0.2.1"), replica)
  await stored(marksAt(500, "0.0.2.1"))
  file.write(marksAt(600, "0.0.2.1"), voter)
  await file.finish()
  expect(file.read()).toEqual(marksAt(600, "0.0.2.1"))
})
