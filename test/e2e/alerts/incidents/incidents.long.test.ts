// What the person on call receives. Each row gets a new pair, so that flap damping does not carry over, and prints its
// timeline. The rows mostly wait, so several run at once. Select one with `-t`.

import { setTimeout as sleep } from "node:timers/promises"
import { describe, type ExpectStatic, it } from "vitest"
import { now } from "../../../support/cluster/waiting.ts"
import { isPage, isResolution, type Message, openPages } from "../../../support/receivers/pages.ts"
import { PagedPair } from "./paged-pair.ts"
import { type Row, rows, type Stage } from "./rows.ts"

/** Times in ms. An agent that has just started waits longer before it reports a problem. */
const warmUp = 40_000
/** An incident that another one has held back would be sent within this time. */
const aftermath = 45_000

/** Booting takes most of the processor time, so the pairs take turns. */
let lastTurn: Promise<unknown> = Promise.resolve()
function inTurn<T>(work: () => Promise<T>): Promise<T> {
  const turn = lastTurn.then(work, work)
  lastTurn = turn
  return turn
}

describe.concurrent("[A23] [A24] [A25] one clear page and one resolution for each incident", () => {
  for (const row of rows)
    it(row.title, { timeout: 1_200_000 }, async ({ expect }) => {
      const pair = await inTurn(PagedPair.prepare)
      let faultAt = now()
      let hasPassed = false
      try {
        const stage = await setStage(pair, row)
        faultAt = pair.mark("fault")
        await row.fault(stage)
        const repairAt = pair.mark("the fault ends")
        await row.repair?.(stage)
        await pair.healthy()
        pair.mark("healthy")
        if (row.page !== undefined) await pair.paged()
        await pair.until("each page is resolved", () => openPages(pair.messages).length === 0 || undefined)
        await sleep(aftermath)
        judgeMessages(expect, row, stage, { faultAt, repairAt })
        hasPassed = true
      } finally {
        process.stdout.write(`${row.title}\n${pair.timeline(faultAt)}`)
        await pair.close({ keepsLogs: !hasPassed })
      }
    })
})

async function setStage(pair: PagedPair, { earlier }: Row): Promise<Stage> {
  await inTurn(() => pair.start())
  await pair.healthy()
  await sleep(warmUp)
  const { cluster } = pair
  const owner = await pair.owner()
  const stage = { pair, cluster, owner, standby: cluster.agent(owner.name === "a1" ? "a2" : "a1") }
  if (earlier !== undefined) {
    pair.mark("earlier fault")
    await earlier.fault(stage)
    await pair.paged(earlier.kinds.length)
  }
  return stage
}

function judgeMessages(
  expect: ExpectStatic,
  { earlier, followedBy, page: expected }: Row,
  { pair: { messages }, owner, standby }: Stage,
  { faultAt, repairAt }: { readonly faultAt: number; readonly repairAt: number },
): void {
  const all = (some: readonly Message[], field: "kind" | "dedup_key") =>
    some.map((each) => each[field]).sort()
  const before = messages.filter(({ at }) => at < faultAt)
  expect(all(before, "kind"), "before the fault").toEqual(earlier?.kinds.toSorted() ?? [])
  const pages = messages.slice(before.length).filter((message) => !isResolution(message))
  expect(new Set(all(pages, "dedup_key")).size, "pages").toBe(expected === undefined ? 0 : 1)
  expect(all(pages.slice(1), "kind"), "further messages").toEqual(followedBy ? [followedBy] : [])
  const resolutions = messages.filter(isResolution)
  expect(all(resolutions, "dedup_key"), "resolutions").toEqual(all(messages.filter(isPage), "dedup_key"))
  const early = resolutions.filter(({ at }) => at < repairAt)
  expect(all(early, "kind"), "resolved while the fault lasted").toEqual([])
  const [page] = pages
  if (page === undefined || expected === undefined) return
  const withRoles = (text = "") => text.replaceAll(owner.name, "OWNER").replaceAll(standby.name, "STANDBY")
  expect(withRoles(`${page.headline} ${page.detail}`), "what happened").toMatch(expected.happened)
  expect(withRoles(page.impact), "what it means").toMatch(expected.impact)
  expect(withRoles(page.remedy), "what to do").toMatch(expected.remedy)
}
