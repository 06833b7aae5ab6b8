import { expect, it } from "vitest"
import { Senders } from "../../../node-agent/control/receivers/senders.ts"
import { noProblems, watchProblems } from "../../../node-agent/paging/lasting.ts"
import { configOf } from "../../support/layouts.ts"

const down = { code: "node-absent", kind: "node-down", subject: "a4", node: "a4", text: "" } as const

/** Who pages after a1 was the coordinator when the problem began. */
function senderAt(now: number, members: string[], unable: string[] = []) {
  const statusOf = (names: string[]) =>
    ({ node: { name: "a3" }, ring: { members: names }, peers: [], witness: { reporter: names[0] } }) as never
  const first = watchProblems(noProblems, [down], statusOf(["a1", "a2", "a3"]), {
    now: 0,
    startedAt: 0,
    unable: [],
  })
  return watchProblems(first, [down], statusOf(members), { now, startedAt: 0, unable }).problems[0]?.pagedBy
}

it("[A23] the next member pages if the first has no working receiver, or is lost before it could", () => {
  expect(senderAt(90_000, ["a1", "a2", "a3"])).toBe("a1")
  expect(senderAt(90_000, ["a1", "a2", "a3"], ["a1"])).toBe("a2")
  expect(senderAt(5_000, ["a2", "a3"])).toBe("a2")
  expect(senderAt(90_000, ["a2", "a3"])).toBe("a1")
})

it("[A23] a member is asked for its receivers only while a page is left to it", async () => {
  const config = configOf("1x2")
  const names = config.nodes.slice(0, 1).map(({ name }) => name)
  let asked = 0
  const ask = async () => ({ kind: "done", message: JSON.stringify({ can_page: asked++ === 0 }) }) as const
  const senders = new Senders({ ask, config: () => config })
  for (const now of [0, 1_000]) await senders.check(names, now)
  expect([...senders.unable]).toEqual([])
  await senders.check(names, 15_000)
  expect([...senders.unable]).toEqual(names)
  await senders.check([], 60_000)
  expect([asked, senders.unable.size]).toEqual([2, 0])
})
