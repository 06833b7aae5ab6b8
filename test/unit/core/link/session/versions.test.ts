/** SPEC N: versions in hellos, between older, equal and later programs. */
import { describe, expect, test } from "vitest"
import { encodeHello, helloBodyBytes, parseHello } from "../../../../../node-agent/core/link/hello.ts"
import { versionWith } from "../../../../../node-agent/core/link/session.ts"
import { a, b, connect, deliver, hello, start } from "./pair.ts"

const nonce = new Uint8Array(16).fill(3)
const ranged = { nonce, echo: undefined, versions: { min: 1, max: 2 } }

describe("[N1] a hello", () => {
  test("contains the range of versions", () => {
    expect(encodeHello(ranged).length).toBe(helloBodyBytes.min)
    expect(parseHello(encodeHello(ranged))).toEqual({ kind: "ok", value: ranged })
  })

  test("of a later version may be longer, and the rest is not read", () => {
    const longer = new Uint8Array([...encodeHello(ranged), 0, 1, 2, 3])
    expect(parseHello(longer)).toEqual({ kind: "ok", value: ranged })
  })

  test("[FQ18] of a forced node adds one byte to what older releases read", () => {
    const forced = { ...ranged, isForced: true } as const
    expect([...encodeHello(forced)]).toEqual([...encodeHello(ranged), 1])
    expect(parseHello(encodeHello(forced))).toEqual({ kind: "ok", value: forced })
  })

  test("[LC32] states the configuration in use after the byte for a force", () => {
    const quorate = { ...ranged, inUse: { version: 0x0707_0707, isQuorate: true } }
    expect([...encodeHello(quorate)]).toEqual([...encodeHello(ranged), 0, 2, 7, 7, 7, 7])
    const forced = { ...ranged, isForced: true, inUse: { version: 258, isQuorate: false } } as const
    for (const each of [quorate, forced])
      expect(parseHello(encodeHello(each))).toEqual({ kind: "ok", value: each })
    expect(parseHello(encodeHello(quorate).slice(0, -1))).toEqual({ kind: "ok", value: ranged })
  })

  test("with a reversed range, or with half a range, is malformed", () => {
    const bytes = encodeHello(ranged)
    expect(parseHello(new Uint8Array([...bytes.slice(0, 33), 3, 2]))).toMatchObject({ kind: "error" })
    expect(parseHello(bytes.slice(0, 34))).toMatchObject({ kind: "error" })
  })
})

describe("[N2] two nodes", () => {
  test.each([
    [{ min: 1, max: 2 }, { min: 1, max: 2 }, 2],
    [{ min: 1, max: 2 }, { min: 1, max: 3 }, 2],
    [{ min: 1, max: 3 }, { min: 2, max: 2 }, 2],
  ])("with the ranges %j and %j use version %i", (range, otherRange, version) => {
    const first = start(a, { versions: range })
    const second = start(b, { versions: otherRange })
    connect(first, second)
    expect([versionWith(first.sessions, b), versionWith(second.sessions, a)]).toEqual([version, version])
  })

  test("without a common version never have a session", () => {
    const first = start(a, { versions: { min: 1, max: 2 } })
    const second = start(b, { versions: { min: 3, max: 4 } })
    expect(deliver(second, hello(first, second))).toBe("version")
    expect(deliver(first, hello(second, first))).toBe("version")
    expect(versionWith(first.sessions, b)).toBeUndefined()
  })
})
