import { spawn } from "node:child_process"
import { once } from "node:events"
import { expect, it, onTestFinished } from "vitest"
import { liveHeapOf, withHeapProbe } from "../../chaos/heap.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const program = `process.on("message", (mebibytes) => {
  globalThis.kept = [Buffer.alloc(mebibytes * 2 ** 19), Array(mebibytes * 2 ** 16).fill(0.5)]
  process.send("done")
})`

it("the heap probe counts objects and buffers that are kept, and no garbage", async () => {
  const directory = temporaryDirectory()
  const child = spawn(process.execPath, ["--eval", program], {
    env: withHeapProbe(directory),
    stdio: ["ignore", "ignore", "ignore", "ipc"],
  })
  const closed = once(child, "close")
  onTestFinished(async () => {
    child.kill("SIGKILL")
    await closed
  })
  async function heapWith(mebibytes: number): Promise<number> {
    child.send(mebibytes)
    await once(child, "message")
    return await liveHeapOf(Number(child.pid), directory)
  }
  const empty = await heapWith(0)
  expect((await heapWith(32)) - empty).toBeGreaterThan(28)
  expect((await heapWith(0)) - empty).toBeLessThan(4)
}, 60_000)
