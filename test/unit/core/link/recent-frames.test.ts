/** SPEC LN2: copies of frames and hellos over other links are distinguished from replays. */
import { describe, expect, test } from "vitest"
import { receive } from "../../../../node-agent/core/link/session.ts"
import { a, b, changed, connect, deliver, hello, outcome, sealed, start } from "./session/pair.ts"

function connected() {
  const [first, second] = [start(a), start(b)]
  connect(first, second)
  return [first, second] as const
}

describe("copies of a frame", () => {
  test("[LN2] one copy counts for each other link, without decryption", () => {
    const [first, second] = connected()
    const bytes = sealed(first, second)
    const over = (link: number) => outcome(receive(second.sessions, bytes, link))
    expect(over(3)).toBe("frame")
    const { opens } = second
    expect([over(0), over(7), over(0), over(3)]).toEqual(["copy", "copy", "replayed", "replayed"])
    expect(second.opens).toBe(opens)
  })

  test("[LN2] a frame with a known counter and another seal is no copy", () => {
    const [first, second] = connected()
    const bytes = sealed(first, second)
    receive(second.sessions, bytes, 0)
    for (let at = bytes.length - 8; at < bytes.length; at++) {
      const forged = changed(bytes, at, (bytes[at] ?? 0) ^ 1)
      expect(outcome(receive(second.sessions, forged, 1))).toBe("replayed")
    }
    expect(outcome(receive(second.sessions, bytes, 1))).toBe("copy")
  })

  test("[LN2] a copy that lags by 64 frames is a replay, and a late frame does not hide a later one", () => {
    const [first, second] = connected()
    const late = sealed(first, second)
    const frames = Array.from({ length: 64 }, (_, id) => sealed(first, second, id))
    for (const bytes of frames) receive(second.sessions, bytes, 0)
    expect(outcome(receive(second.sessions, late, 0))).toBe("frame")
    for (const bytes of frames) expect(outcome(receive(second.sessions, bytes, 1))).toBe("copy")
    expect(outcome(receive(second.sessions, late, 1))).toBe("replayed")
  })
})

describe("copies of a hello", () => {
  test("[LN2] are no replays, whether or not the sender is proved, and are then not decrypted twice", () => {
    const [first, second] = [start(a), start(b)]
    const over = (bytes: Uint8Array, link: number) => outcome(receive(second.sessions, bytes, link))
    const unproved = hello(first, second)
    expect([over(unproved, 1), over(unproved, 0), over(unproved, 1)]).toEqual([
      "hello heard reply-wanted",
      "old-hello",
      "replayed",
    ])
    connect(first, second)
    const proved = hello(first, second)
    expect(over(proved, 0)).toBe("hello established")
    const { opens } = second
    expect([over(proved, 1), over(proved, 0)]).toEqual(["old-hello", "replayed"])
    expect(second.opens).toBe(opens)
  })

  test("[LN2] are recognised over a slower link, up to four hellos late", () => {
    const [first, second] = connected()
    const hellos = Array.from({ length: 5 }, () => hello(first, second))
    for (const bytes of hellos) receive(second.sessions, bytes, 0)
    const late = hellos.map((bytes) => outcome(receive(second.sessions, bytes, 1)))
    expect(late).toEqual(["replayed", "old-hello", "old-hello", "old-hello", "old-hello"])
  })

  test("[LN2] a hello that another one overtook is no replay and changes nothing, but a forged one is dropped", () => {
    const [first, second] = connected()
    const [previous, later] = [hello(first, second), hello(first, second)]
    const forged = changed(previous, previous.length - 1, (previous.at(-1) ?? 0) ^ 1)
    expect(deliver(second, later)).toBe("hello established")
    const before = second.sessions.peers.get(a)?.proven?.hellosSeen
    expect([deliver(second, forged), deliver(second, previous), deliver(second, previous)]).toEqual([
      "forged",
      "old-hello",
      "replayed",
    ])
    expect(second.sessions.peers.get(a)?.proven?.hellosSeen).toBe(before)
  })
})
