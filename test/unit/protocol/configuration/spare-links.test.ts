import { describe, expect, it } from "vitest"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { configChange } from "../../../../protocol/configuration/change/change.ts"
import { changeLines } from "../../../../protocol/configuration/change/texts.ts"
import { timingProofs } from "../../../../protocol/configuration/checks/timings.ts"
import { formatLink, linksOf, spareTimings } from "../../../../protocol/configuration/spare-links.ts"
import { accepted, errorsOf, node, oneSite, type Plain, parse } from "../../../support/config-builder.ts"

const serial = "serial:/dev/ttyS0"
const disk = "disk:/dev/disk/by-id/wwn-0x5000c500a1b2c3d4"

/** Nodes with one network each and these links after it. */
function withSpares(spares: readonly (readonly string[])[], more: Plain = {}): Plain {
  const nodes = spares.map((links, index) =>
    node(index + 1, "north", { links: [`10.0.0.${index + 1}`, ...links] }),
  )
  return { ...oneSite(spares.length), node: nodes, ...more }
}

const lease = (lease_ms: number): Plain => ({ timings: { lease_ms } })

describe("serial lines and disks", () => {
  it("[SL1] follow the networks of a node, and read as they are written", () => {
    const config = accepted(
      parse(
        withSpares([
          [serial, disk],
          [`${serial},115200`, disk],
          ["none", disk],
        ]),
      ),
    )
    expect(config.nodes.map((each) => linksOf(each).map(formatLink))).toEqual([
      ["10.0.0.1:5405", serial, disk],
      ["10.0.0.2:5405", serial, disk],
      ["10.0.0.3:5405", "none", disk],
    ])
    expect(config.nodes[0]?.links).toEqual([{ host: "10.0.0.1", port: 5405 }])
  })

  it("[C10] a node without them has the same checksum, also with `none` at the end", () => {
    const plain = accepted(parse(oneSite(3)))
    expect(plain.nodes.every((each) => !("spares" in each))).toBe(true)
    const [three, shorter] = [["none"], []].map((last) =>
      accepted(parse(withSpares([[serial], [serial], last]))),
    )
    expect(three?.checksum).toBe(shorter?.checksum)
    expect(three?.checksum).not.toBe(plain.checksum)
  })

  it.each<readonly [string, readonly (readonly string[])[], string, RegExp]>([
    ["a speed that is none", [["serial:/dev/ttyS0,9601"], [serial]], "node.0.links.1", /standard baud rate/],
    ["no path", [["disk:sdb"], [disk]], "node.0.links.1", /found "disk:sdb"/],
    ["three nodes on one line", [[serial], [serial], [serial]], "node.0.links.1", /found on 3 of.*two/],
    ["one node alone", [[serial], ["none"]], "node.0.links.1", /found on 1 of the site's nodes/],
    ["two speeds", [[serial], [`${serial},9600`]], "node.1.links.1", /found 9600 baud, expected 115200/],
    ["a line and a disk", [[serial], [disk]], "node.1.links.1", /found a disk link, expected a serial link/],
    [
      "one disk twice",
      [
        [disk, disk],
        [disk, disk],
      ],
      "node.0.links.2",
      /expected one that no other link has/,
    ],
    [
      "a network after it",
      [
        [serial, "10.1.0.1"],
        [serial, "10.1.0.2"],
      ],
      "node.0.links.1",
      /all networks first/,
    ],
  ])("[SL1] refuses %s", (_, spares, path, message) => {
    const [error] = errorsOf(parse(withSpares(spares, lease(5_000))))
    expect({ path: error?.path.join("."), message: error?.message }).toEqual({
      path,
      message: expect.stringMatching(message),
    })
  })

  it("[SL1] refuses a node without a network, and two nodes with one place on a disk", () => {
    const alone = { ...oneSite(2), node: [1, 2].map((id) => node(id, "north", { links: [serial] })) }
    expect(errorsOf(parse(alone))[0]?.message).toMatch(/found no network/)
    const nodes = [1, 65].map((id) => node(id, "north", { links: [`10.0.0.${id}`, disk] }))
    expect(errorsOf(parse({ ...oneSite(2), node: nodes }))[0]?.message).toMatch(/same slot on the disk/)
  })

  it("[T18] a lease that a link alone could not keep is refused, with the one that it needs", () => {
    const slow = withSpares([[`${serial},9600`], [`${serial},9600`]])
    const message = errorsOf(parse(slow))[0]?.message ?? ""
    const needed = Number(/Set lease_ms = (\d+) in \[timings\] \[T18\]$/.exec(message)?.[1])
    expect(needed).toBeGreaterThan(3_000)
    expect(errorsOf(parse({ ...slow, ...lease(needed - 1) }))).toHaveLength(1)
    expect(errorsOf(parse({ ...slow, ...lease(needed) }))).toEqual([])
  })

  it.each([
    ["industrial", "serial:/dev/ttyS0,115200", 2],
    ["relaxed", "serial:/dev/ttyS0,19200", 2],
    ["energy", "serial:/dev/ttyS0,460800", 2],
    ["industrial", disk, 3],
  ])("[T18] %s works over %s", (profile, link, count) => {
    const config = parse(
      withSpares(
        Array.from({ length: count }, () => [link]),
        { profile },
      ),
    )
    expect(errorsOf(config)).toEqual([])
    const { timings, nodes } = accepted(config)
    const slowed = spareTimings(timings, nodes)?.timings
    if (slowed === undefined) throw new Error("there are spare links")
    expect(slowed.lease).toBe(timings.lease)
    // T18 stands for T1. A successor acknowledges after one hop, and not after a whole pass as T2 assumes.
    const broken = timingProofs(slowed).filter(({ rule, holds }) => !holds && !/^T[12]$/.test(rule.id))
    expect(broken.map(({ rule, figures }) => `${rule.id} ${figures}`)).toEqual([])
  })

  it("[LC9] are added and removed while agents run", () => {
    const plain = accepted(parse(oneSite(2)))
    const next = accepted(parse(withSpares([[serial], [serial]], { version: 2 })))
    const change = configChange(plain, next, kinds)
    expect(change).toMatchObject({
      refusals: [],
      neededVersion: 3,
      site: "north",
      losesLinks: false,
    })
    expect(changeLines(plain, next, change)).toEqual(
      [1, 2].map((id) => `~ node n${id}: links 10.0.0.${id}:5405 -> 10.0.0.${id}:5405 ${serial}`),
    )
    const back = accepted(parse({ ...oneSite(2), version: 3 }))
    expect(configChange(next, back, kinds)).toMatchObject({
      refusals: [],
      losesPaths: false,
      losesLinks: true,
    })
  })
})
