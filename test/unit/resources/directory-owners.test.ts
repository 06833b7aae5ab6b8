/** A node compares its users and groups with the owners of a mirror's files. */
import { setImmediate as settle } from "node:timers/promises"
import { expect, it, vi } from "vitest"
import { checkDirectory } from "../../../node-agent/resources/directory/check.ts"
import type { DirectoryResource } from "../../../node-agent/resources/directory/description.ts"
import { OwnerWatch } from "../../../node-agent/resources/directory/owners.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

it("[MD8] another number is noted until it is repaired, with one lookup a minute", async () => {
  const lookUp = vi.fn().mockResolvedValue(107)
  const watch = new OwnerWatch(lookUp)
  const noteAt = async (now: number, owners = ["user:mysql:105"]) => {
    watch.note(owners, now)
    await settle()
    return watch.note(owners, now)
  }
  const note = {
    effect: "no-failover",
    text: "user mysql is 105 in the mirror, and 107 on this node",
    fix: expect.stringContaining("usermod -u 105 mysql"),
  }
  expect([await noteAt(0, []), await noteAt(0), await noteAt(59_000)]).toEqual([undefined, note, note])
  expect(lookUp).toHaveBeenCalledTimes(1)
  lookUp.mockRejectedValueOnce(new Error("timed out")).mockResolvedValue(105)
  expect([await noteAt(60_000), await noteAt(120_000)]).toEqual([note, undefined])
})

it("[MD8] the check of a machine names other numbers and missing names", async () => {
  const owners = ["user:root:105", "group:root:0", "group:no-such-group:112"]
  const config = { images: temporaryDirectory(), paths: [], size: 32, owners }
  const { problems } = await checkDirectory(config as unknown as DirectoryResource)
  expect(problems.filter((text) => text.includes("in the mirror"))).toEqual([
    expect.stringContaining("user root is 105 in the mirror, and 0 on this node"),
    expect.stringContaining("does not exist on this node. Run groupadd -r -g 112 no-such-group"),
  ])
})
