import { expect, test } from "vitest"
import { resyncVerdict } from "../../../../node-agent/resources/directory/resync-check.ts"
import {
  firstStamp,
  parseStamp,
  type Stamp,
  Stamper,
  stampLine,
} from "../../../../node-agent/resources/directory/stamp.ts"
import { readVolumes } from "../../../../node-agent/resources/drbd/commands.ts"
import { stateOf } from "../../../../node-agent/resources/drbd/state.ts"
import type { Tools } from "../../../../node-agent/resources/drbd/tools.ts"

/** A primary and the stamp on its peer's disk. Time passes in rounds of 2 s. */
class Pair {
  isConnected = false
  peer: Stamp = firstStamp
  stamps = 0
  stamper: Stamper
  #written = 0
  #now = 0

  constructor(own = firstStamp) {
    const read = async (_: unknown, block = "") => {
      this.#written += 4
      this.stamps += 1
      if (this.isConnected) this.peer = parseStamp(block) ?? firstStamp
    }
    this.stamper = new Stamper({ read } as unknown as Tools, "/mnt", own)
  }

  get state() {
    const peer = this.isConnected ? "UpToDate" : "DUnknown"
    return stateOf(readVolumes(` 0: cs:X ro:Primary/X ds:UpToDate/${peer} C r-----\n dw:${this.#written}\n`))
  }

  async run(rounds: number, kilobytes = 0): Promise<void> {
    for (let round = 0; round < rounds; round += 1) {
      this.#written += kilobytes
      this.#now += 2_000
      await this.stamper.tend(this.state, this.#now)
    }
  }

  /** The verdict on a peer that returns with this stamp. */
  async verdictOn(returning: Stamp): Promise<string> {
    this.isConnected = true
    await this.run(1)
    return resyncVerdict(stampLine(returning), this.peer)
  }
}

async function running(own?: Stamp): Promise<Pair> {
  const pair = new Pair(own)
  await pair.stamper.write("0.0.1.1", pair.state)
  pair.isConnected = true
  await pair.run(10)
  return pair
}

test("[MD5] an idle primary writes no stamps, and three follow a program's write", async () => {
  const pair = await running()
  const before = pair.stamps
  await pair.run(20)
  expect(pair.stamps).toBe(before)
  await pair.run(1, 4)
  await pair.run(20)
  expect(pair.stamps).toBe(before + 3)
})

test.each([
  ["as it left", false, "equal"],
  ["reverted to before a single write", true, "mixed"],
])("[MD6] a standby that returns %s", async (_, isReverted, verdict) => {
  const pair = await running()
  const snapshot = pair.peer
  await pair.run(1, 4)
  await pair.run(5)
  const left = pair.peer
  pair.isConnected = false
  await pair.run(30, 100)
  expect(await pair.verdictOn(isReverted ? snapshot : left)).toBe(verdict)
})

test("[MD6] a parting between two stamps is noticed", async () => {
  const pair = await running()
  await pair.run(9, 4)
  pair.isConnected = false
  pair.stamper.see(pair.state)
  expect(await pair.verdictOn(pair.peer)).toBe("equal")
})

test("[MD6] after a failover, the old primary may be one stamp ahead, but no more", async () => {
  const old = await running()
  const verdicts: string[] = []
  for (const ahead of [-2, 0, 1, 2]) {
    const returning = { ...old.peer, count: old.peer.count + ahead }
    verdicts.push(await (await running(old.peer)).verdictOn(returning))
  }
  expect(verdicts).toEqual(["mixed", "equal", "equal", "mixed"])
})

test("[MD6] a stamp that was not saved proves nothing, and an unchanged one decides nothing", () => {
  const stamp = { epoch: "0.0.1.1", count: 9, parted: 1, isAlone: false }
  expect(resyncVerdict("unreadable", stamp)).toBe("mixed")
  expect(resyncVerdict("", stamp)).toBe("mixed")
  expect(resyncVerdict(stampLine(stamp), stamp)).toBe("pending")
})
