import { describe, expect, it } from "vitest"
import { createRandom, draw } from "../../../../node-agent/core/step/random.ts"
import { SerialQueue, SerialReader } from "../../../../node-agent/host/spares/serial-frames.ts"

const random = createRandom(18)
const below = (count: number): number => Math.floor(draw(random) * count)
const frameOf = (length: number): Buffer =>
  Buffer.from(Array.from({ length }, () => (below(3) === 0 ? 0 : below(256))))

function everything(queue: SerialQueue): Buffer {
  const pieces: Buffer[] = []
  for (let piece = queue.take(); piece !== undefined; piece = queue.take()) pieces.push(piece)
  return Buffer.concat(pieces)
}

function readerOf(): { readonly reader: SerialReader; readonly frames: Buffer[] } {
  const frames: Buffer[] = []
  return { frames, reader: new SerialReader((frame) => frames.push(Buffer.from(frame))) }
}

describe("frames on a serial line", () => {
  it("[SL6] arrive as they were sent, however the line cuts them", () => {
    const { reader, frames } = readerOf()
    const queue = new SerialQueue()
    const sent = [1, 2, 123, 124, 125, 127, 128, 129, 251, 252, 253, 254, 255, 256, 1_199, 1_200].map(frameOf)
    for (const frame of sent) {
      queue.add(frame, 1)
      const line = everything(queue)
      for (let from = 0; from < line.length;) {
        const to = from + 1 + below(40)
        reader.push(line.subarray(from, to))
        from = to
      }
    }
    expect(frames).toEqual(sent)
    expect(reader.damaged).toBe(0)
  })

  it("[SL6] are found again after noise, and a damaged one is dropped", () => {
    const { reader, frames } = readerOf()
    const [all, sent]: [Buffer[], Buffer[]] = [[], []]
    let damaged = 0
    for (let round = 0; round < 500; round += 1) {
      const queue = new SerialQueue()
      const frame = frameOf(60 + below(400))
      all.push(frame)
      queue.add(frame, 1)
      const line = everything(queue)
      const isDamaged = below(4) === 0
      if (isDamaged) {
        damaged += 1
        const at = below(line.length - 1)
        if (below(2) === 0) line[at] = (line[at] ?? 0) ^ (1 + below(255))
        else reader.push(line.subarray(0, at))
        if (below(2) === 0) reader.push(frameOf(below(500)))
      } else sent.push(frame)
      reader.push(line)
    }
    expect(frames.filter((frame) => !all.some((each) => each.equals(frame)))).toEqual([])
    const arrived = frames.filter((frame) => sent.some((each) => each.equals(frame)))
    // Noise right before a frame may cost that one too.
    expect(sent.length - arrived.length).toBeLessThan(damaged)
    expect(arrived.length).toBeGreaterThan(sent.length / 2)
  })

  it("[SL5] an urgent frame waits for one piece of another at most, and the shortest goes first", () => {
    const { reader, frames } = readerOf()
    const queue = new SerialQueue()
    const [answer, token, ack] = [frameOf(1_200), frameOf(250), frameOf(67)]
    queue.add(answer, undefined)
    reader.push(queue.take() ?? Buffer.alloc(0))
    queue.add(token, 1)
    queue.add(ack, 2)
    reader.push(everything(queue))
    expect(frames).toEqual([ack, token, answer])
  })

  it("[SL5] a newer frame takes the place of one with its slot, unless that is on the line", () => {
    const queue = new SerialQueue()
    const { reader, frames } = readerOf()
    const [begun, outdated, latest] = [300, 301, 302].map(frameOf)
    queue.add(begun ?? Buffer.alloc(0), 1)
    reader.push(queue.take() ?? Buffer.alloc(0))
    expect(queue.add(outdated ?? Buffer.alloc(0), 1)).toBe(0)
    expect(queue.add(latest ?? Buffer.alloc(0), 1)).toBe(1)
    reader.push(everything(queue))
    expect(frames).toEqual([begun, latest])
  })

  it("[SL5] of too many frames without a slot, the oldest are dropped", () => {
    const queue = new SerialQueue()
    const { reader, frames } = readerOf()
    const sent = Array.from({ length: 80 }, () => frameOf(60))
    for (const frame of sent) queue.add(frame, undefined)
    reader.push(everything(queue))
    expect(frames).toEqual(sent.slice(-64))
  })
})
