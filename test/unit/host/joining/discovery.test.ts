import type { NetworkInterfaceInfo } from "node:os"
import { describe, expect, it } from "vitest"
import {
  randomId,
  readAnswer,
  readQuestion,
  writeAnswer,
  writeQuestion,
} from "../../../../node-agent/host/joining/discovery/messages.ts"
import { isNeighbour, networksIn } from "../../../../node-agent/host/joining/discovery/networks.ts"

const longest = "n".repeat(63)

describe("questions and answers", () => {
  const answer = { id: randomId(), machine: randomId(), version: "0.2.0", is: "agent" } as const

  it("no answer is longer than a question, and the longest names fit", () => {
    const question = { id: randomId(), code: randomId() }
    const asked = writeQuestion(question)
    expect(readQuestion(asked)).toMatchObject(question)
    const full = { ...answer, version: "10.20.30-preview.1", node: longest, cluster: longest }
    const answered = writeAnswer(full)
    expect(answered?.length).toBeLessThanOrEqual(asked.length)
    expect(answered && readAnswer(answered)).toMatchObject(full)
    expect(writeAnswer({ ...full, host: "x".repeat(200) })).toBeUndefined()
  })

  it("a short question, an answer and anything else get no answer", () => {
    const text = writeQuestion({ id: randomId() }).toString().trim()
    const others = [text, JSON.stringify(answer), "", "x".repeat(450), "null".padEnd(450), "[]".padEnd(450)]
    for (const other of others) expect(readQuestion(Buffer.from(other)), other).toBeUndefined()
    expect(readAnswer(Buffer.from(text))).toBeUndefined()
  })
})

describe("networks", () => {
  const of = (address: string, netmask: string, internal = false): NetworkInterfaceInfo =>
    ({ address, netmask, internal, family: address.includes(":") ? "IPv6" : "IPv4" }) as NetworkInterfaceInfo
  const interfaces = {
    lo: [of("127.0.0.1", "255.0.0.0", true)],
    eth0: [
      of("10.0.3.1", "255.255.252.0"),
      of("10.0.3.50", "255.255.252.0"),
      of("fe80::1", "ffff:ffff:ffff:ffff::"),
      of("fd00::1", "ffff:ffff:ffff:ffff::"),
    ],
    tunnel: [of("192.0.2.1", "255.255.255.255")],
  }

  it("each is asked once, and a tunnel to one address is none", () => {
    expect(networksIn(interfaces).map(({ address, all }) => [address, all])).toEqual([
      ["10.0.3.1", "10.0.3.255"],
      ["fe80::1%eth0", "ff12::7162%eth0"],
    ])
  })

  it("only machines on them are neighbours", () => {
    for (const near of ["10.0.0.7", "10.0.3.9", "fe80::9%eth0", "fd00::2"])
      expect(isNeighbour(near, interfaces)).toBe(true)
    for (const far of [
      "10.0.4.1",
      "198.51.100.1",
      "192.0.2.2",
      "2001:db8::1",
      "fd00:0:0:1::2",
      "::ffff:10.0.0.7",
      "a name",
      "",
    ])
      expect(isNeighbour(far, interfaces)).toBe(false)
  })
})
