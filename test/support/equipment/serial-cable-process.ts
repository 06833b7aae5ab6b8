/** Carries the bytes of a `SerialCable` until its test exits. */
import "../runner/keep-compiled.ts"
import { type ChildProcess, spawn } from "node:child_process"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import type { CableState } from "./serial-cable.ts"

const random = createRandom(9)
let state: CableState = "sound"
let carried = 0
const stalled: (() => void)[] = []

const ends = process.argv
  .slice(2)
  .map((path) =>
    spawn("socat", ["STDIO", `PTY,raw,echo=0,link=${path}`], { stdio: ["pipe", "pipe", "inherit"] }),
  )
const [first, second] = ends
joinTo(first, second)
joinTo(second, first)

process.on("message", (wanted: CableState) => {
  state = wanted
  if (state !== "stalled") for (const deliver of stalled.splice(0)) deliver()
  process.send?.(carried)
})
process.on("disconnect", () => {
  for (const end of ends) end.kill()
  process.exit()
})

function joinTo(from: ChildProcess | undefined, to: ChildProcess | undefined): void {
  from?.stdout?.on("data", (chunk: Buffer) => {
    carried += chunk.length
    const deliver = () => to?.stdin?.write(chunk)
    if (state === "stalled") stalled.push(deliver)
    else if (state === "sound") deliver()
    else to?.stdin?.write(Buffer.from([...chunk].flatMap(disturbed)))
  })
  to?.stdin?.on("error", () => undefined)
}

/** So many that hardly any frame arrives. */
function disturbed(byte: number): readonly number[] {
  const chance = draw(random)
  if (chance > 0.15) return [byte]
  if (chance > 0.1) return []
  return chance > 0.05 ? [byte ^ 0x10] : [byte, 0, 255]
}
