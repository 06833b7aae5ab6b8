import { describe, expect, it } from "vitest"
import {
  filesSince,
  forkOf,
  formatPosition,
  lineageOf,
  parsePosition,
  partBefore,
  recordAt,
} from "../../../../node-agent/resources/postgresql/standby/wal.ts"

const segment = 16 * 1024 * 1024
const at = parsePosition

describe("positions in the WAL", () => {
  it.each([
    ["0/0", 0],
    ["0/3000148", 0x3000148],
    ["16/B374D848", 0x16 * 2 ** 32 + 0xb374d848],
    ["FFFFF/FFFFFFFF", 2 ** 52 - 1],
  ])("%s", (text, position) => {
    expect(parsePosition(text)).toBe(position)
    expect(formatPosition(position)).toBe(text)
  })

  it.each(["", "0", "0/", "x/1", "0/123456789", " 0/1"])("`%s` is none", (text) => {
    expect(parsePosition(text)).toBe(0)
  })
})

const history2 = "1\t0/3000100\tno recovery target specified\n"
const history3 = `${history2}2\t0/5000200\tno recovery target specified\n`
const onOne = lineageOf(1, at("0/3000400"), "")
const onTwo = lineageOf(2, at("0/4000000"), history2)
const onThree = lineageOf(3, at("0/7000000"), history3)

describe("lineages", () => {
  it("have a stretch for each timeline", () => {
    expect(onThree).toEqual([
      { timeline: 1, begin: 0, end: at("0/3000100") },
      { timeline: 2, begin: at("0/3000100"), end: at("0/5000200") },
      { timeline: 3, begin: at("0/5000200"), end: at("0/7000000") },
    ])
  })

  it.each([
    ["a replica that is behind", onTwo, onThree, "0/4000000"],
    ["the same from the other side", onThree, onTwo, "0/4000000"],
    ["a former primary that went on", onOne, onThree, "0/3000100"],
    [
      "two promotions at other positions",
      lineageOf(2, at("0/4000000"), "1\t0/3000080\t\n"),
      onTwo,
      "0/3000080",
    ],
    ["another number after the same position", lineageOf(4, at("0/4000000"), history2), onTwo, "0/3000100"],
    ["the same timeline", onOne, lineageOf(1, at("0/3000000"), ""), "0/3000000"],
  ])("%s", (_, one, other, fork) => {
    expect(formatPosition(forkOf(one, other))).toBe(fork)
  })
})

describe("WAL files", () => {
  it("are those of the newest timeline that began in them", () => {
    expect(filesSince(onThree, at("0/3000100"), segment)).toEqual([
      "000000020000000000000003",
      "000000020000000000000004",
      "000000030000000000000005",
      "000000030000000000000006",
    ])
  })

  it("have the bytes before a position", () => {
    const last = partBefore(onThree, at("0/5000200"), segment, 0x100)
    expect(last).toEqual({ file: "000000030000000000000005", offset: 0x100, length: 0x100 })
    const atBegin = partBefore(onThree, at("0/5000010"), segment, 0x100)
    expect(atBegin).toEqual({ file: "000000030000000000000005", offset: 0, length: 0x10 })
    const atEnd = partBefore(onThree, at("0/5000000"), segment, 0x100)
    expect(atEnd).toEqual({ file: "000000020000000000000004", offset: segment - 0x100, length: 0x100 })
    expect(partBefore(onThree, 0, segment, 0x100)).toBeUndefined()
  })

  it("have names that count segments, not bytes", () => {
    const lineage = lineageOf(1, at("2/1000001"), "")
    expect(filesSince(lineage, at("1/FF000000"), segment)).toEqual([
      "0000000100000001000000FF",
      "000000010000000200000000",
      "000000010000000200000001",
    ])
  })
})

it("a record may continue in the next file, which the last page of its file shows", () => {
  const file = "000000020000000000000003"
  expect(recordAt(onTwo, at("0/3FF0010"), segment)).toEqual({
    length: { file, offset: 0xff0010, length: 4 },
    lastPage: { file, offset: 0xffe008, length: 8 },
    address: at("0/3FFE000"),
  })
})
