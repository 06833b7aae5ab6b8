import { execFileSync } from "node:child_process"
import {
  closeSync,
  constants,
  linkSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import type { DurableState } from "../../../../node-agent/core/step/durable.ts"
import {
  encodeState,
  loadState,
  replaceState,
  StateWriter,
  stateFileName,
} from "../../../../node-agent/host/files/state.ts"
import { epoch, incarnation, millis, nodeId } from "../../../../protocol/units.ts"
import { eventually, temporaryDirectory } from "../../control/fixtures.ts"

describe("loading the durable record", () => {
  it("[D2] a record is read as it was written", async () => {
    const directory = temporaryDirectory()
    await replaceState(directory, record(7))
    expect(loadState(directory, "lab", nodeId(1))).toEqual({ kind: "ok", state: record(7) })
  })

  it("[M9] a missing file differs from a torn one", () => {
    expect(loadState(temporaryDirectory(), "lab", nodeId(1))).toEqual({ kind: "missing" })
  })

  it("[M9] a file cut short anywhere is torn", () => {
    const directory = temporaryDirectory()
    const whole = encodeState(record(7))
    for (let length = 0; length < whole.length; length += 1) {
      writeFileSync(join(directory, stateFileName), whole.slice(0, length))
      expect(loadState(directory, "lab", nodeId(1)).kind).toBe("torn")
    }
  })

  it("[M9] one changed byte is torn", () => {
    const directory = temporaryDirectory()
    writeFileSync(
      join(directory, stateFileName),
      encodeState(record(7)).replace('"ringSequence":7', '"ringSequence":6'),
    )
    expect(loadState(directory, "lab", nodeId(1))).toEqual({
      kind: "torn",
      reason: "the digest does not match",
    })
  })

  it("[D4] the record of another cluster or node is foreign", async () => {
    const directory = temporaryDirectory()
    await replaceState(directory, record(7))
    const foreign = { kind: "foreign", cluster: "lab", node: 1 }
    expect(loadState(directory, "lab", nodeId(2))).toEqual(foreign)
    expect(loadState(directory, "other", nodeId(1))).toEqual(foreign)
  })

  it("[D4] a file that cannot be read is not treated as a lost record", () => {
    const directory = temporaryDirectory()
    symlinkSync(".", join(directory, stateFileName))
    expect(loadState(directory, "lab", nodeId(1)).kind).toBe("unreadable")
  })
})

describe("writing the durable record", () => {
  it("[D1] of the writes requested while one runs only the newest is performed, and it covers the others", async () => {
    const directory = temporaryDirectory()
    const { writer, persisted } = writerOf(directory)
    for (let write = 1; write <= 50; write += 1) writer.write(write, record(write))
    await eventually(() => persisted.includes(50))
    expect(persisted).toEqual([1, 50])
    expect(loadState(directory, "lab", nodeId(1))).toEqual({ kind: "ok", state: record(50) })
  })

  it("[D1] a full disk is reported and leaves the old record, and the write is repeated until it succeeds", async () => {
    const directory = temporaryDirectory()
    await replaceState(directory, record(1))
    const temporary = join(directory, `${stateFileName}.new`)
    symlinkSync("/dev/full", temporary)
    const { writer, persisted, failures } = writerOf(directory)
    writer.write(2, record(2))
    const [first] = await eventually(() => (failures.length > 0 ? failures : undefined))
    expect(first).toMatch(/^2: ENOSPC/)
    expect(loadState(directory, "lab", nodeId(1))).toEqual({ kind: "ok", state: record(1) })
    writer.write(3, record(3))
    unlinkSync(temporary)
    await eventually(() => persisted.includes(3))
    expect(persisted).toEqual([3])
    expect(readFileSync(join(directory, stateFileName), "utf8")).toBe(encodeState(record(3)))
  })
})

describe("a disk under the durable record", () => {
  it("[D7] that is full takes records in the reserve, and the current one is never overwritten", async () => {
    const directory = temporaryDirectory()
    const path = join(directory, stateFileName)
    const { writer, persisted, failures } = writerOf(directory)
    const inodes: number[] = []
    for (const write of [1, 2, 3, 4, 5]) {
      if (write > 1 && write < 5) symlinkSync("/dev/full", `${path}.new`)
      // As after a crash in the middle of a write to the reserve.
      if (write === 5) linkSync(`${path}.reserve-2`, `${path}.new`)
      writer.write(write, record(10 ** (6 - write)))
      await eventually(() => persisted.includes(write))
      expect(loadState(directory, "lab", nodeId(1))).toEqual({ kind: "ok", state: record(10 ** (6 - write)) })
      inodes.push(statSync(path).ino)
    }
    expect(inodes.slice(1, 4)).toEqual([1, 2, 1].map((each) => statSync(`${path}.reserve-${each}`).ino))
    expect([readFileSync(path, "utf8"), failures]).toEqual([encodeState(record(10)), []])
  })

  it("[D1] is tried when nothing was written for a while", async () => {
    const directory = temporaryDirectory()
    const { writer, persisted, failures } = writerOf(directory, millis(20))
    writer.write(1, record(1))
    await eventually(() => persisted.length === 1)
    rmSync(directory, { recursive: true })
    // One check only: a second one would find the trial write hanging if the machine is slow.
    await sleep(40)
    writer.check()
    await eventually(() => failures.length > 0)
    expect(failures[0]).toMatch(/^1: ENOENT/)
    mkdirSync(directory)
    await eventually(() => persisted.length === 2)
  })

  it("[D1] that does not answer is reported", async () => {
    const directory = temporaryDirectory()
    const temporary = join(directory, `${stateFileName}.new`)
    // Opening a pipe for writing waits for a reader.
    execFileSync("mkfifo", [temporary])
    const { writer, persisted, failures } = writerOf(directory, millis(20))
    writer.write(1, record(1))
    await eventually(() => {
      writer.check()
      return failures.length > 0
    })
    expect(failures[0]).toBe("1: a write is hanging")
    const reader = openSync(temporary, constants.O_RDONLY | constants.O_NONBLOCK)
    unlinkSync(temporary)
    await eventually(() => persisted.includes(1))
    closeSync(reader)
  })
})

function record(ringSequence: number): DurableState {
  return {
    format: 1,
    cluster: "lab",
    node: nodeId(1),
    incarnation: incarnation(3),
    ringSequence,
    voiceEpoch: epoch(0),
    tickets: [],
    pledges: [],
    witness: undefined,
    fresh: false,
  }
}

function writerOf(directory: string, trialInterval = millis(60_000)) {
  const persisted: number[] = []
  const failures: string[] = []
  const writer = new StateWriter({
    directory,
    persisted: (write) => persisted.push(write),
    failed: (write, reason) => failures.push(`${write}: ${reason}`),
    trialInterval,
  })
  return { writer, persisted, failures }
}
