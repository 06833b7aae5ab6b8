import { expect, test } from "vitest"
import { markableOf } from "../../../../node-agent/resources/postgresql/primary/markable.ts"

test.each([
  ["a flush that ends with a record", 0x1002100, 0x1002200, 0x1002100],
  ["a flush that may end inside a record", 0x1002000, 0x1002200, 0x1002200],
  ["a record that fills its page", 0x1002000, 0x1002018, 0x1002000],
  ["a record that ends just after a page header", 0x1002000, 0x1002028, 0x1002028],
  ["a segment switch", 0x2000000, 0x2000028, 0x2000000],
])("[PG22] the markable LSN after %s", (_, flushed, inserted, markable) => {
  expect(markableOf({ flushed, inserted, segmentBytes: 0x1000000 })).toBe(markable)
})
