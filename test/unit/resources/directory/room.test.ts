import { expect, it } from "vitest"
import type { DirectoryResource } from "../../../../node-agent/resources/directory/description.ts"
import { Mounts } from "../../../../node-agent/resources/directory/mounts.ts"

it.each([
  [1_000, 900, false, "is nearly full"],
  [0, 900, true, "is full"],
  [20_000, 10, false, "nearly used up its inodes"],
  [20_000, 0, true, "no inodes left"],
])("with %i free blocks and %i free inodes, full is %s", async (blocks, inodes, isFull, text) => {
  const tools = { read: async () => `4096 25000 ${blocks} 1000 ${inodes}\n` }
  const mounts = new Mounts({ images: "/images", minor: 1 } as DirectoryResource, tools as never)
  expect(await mounts.room(100)).toMatchObject({
    effect: "fault",
    isFull,
    text: expect.stringContaining(text),
  })
})
