/**
 * All 24 hours of a full free account, as the platform bills them (`platform.ts`). One cluster of each kind runs, and
 * stands for its `copies` at the registry and on the bill. The agents are scripted, at the rates that
 * `test/simulation/status/shedding.test.ts` shows for real cores.
 *
 * To save time, requests go straight to a new instance of the object, as after hibernation, and the cron trigger runs
 * every four minutes and is billed for each minute.
 */
import { runInDurableObject } from "cloudflare:test"
import { afterEach, expect, it, vi } from "vitest"
import {
  cronUse,
  freePlan,
  gigabyteSeconds,
  rowsReadPerRequest,
  signsOfLife,
  startsPerRequest,
} from "../../../protocol/proof-sheet/workers-plan.ts"
import { millis, nodeId, siteId } from "../../../protocol/units.ts"
import type { LeaseClaim, LeaseTag } from "../../../protocol/witness/lease.ts"
import {
  encodeSummary,
  parseReply,
  type Reply,
  type ReportedEvent,
} from "../../../protocol/witness/summaries.ts"
import { AccountStore } from "../../../worker/cluster/budget/account-store.ts"
import { ClusterWitness } from "../../../worker/cluster/cluster.ts"
import { voice } from "../../unit/worker/arbiter/builder.ts"
import { environment, type TestNode, tagIn } from "../witness-client.ts"
import { fillHistory, Platform } from "./platform.ts"
import { cron, day, eventOf, type Healthy, healthyCluster, minute, watchPager } from "./visitors.ts"

const midnight = Date.UTC(2043, 0, 1)
const slice = 4 * minute
const ttl = millis(40_000)
const copies = { healthy: 7, flapping: 1, nodeOff: 4 }

/** Makes one request, and returns the time until its next one. */
type Act = (object: ClusterWitness) => Promise<number>

interface Played extends Healthy {
  readonly copies: number
  readonly clients: readonly { at: number; readonly act: Act }[]
}

afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

it("[A20] 12 clusters keep their votes and pages for a day in which one flaps and four have a node off", {
  timeout: 1_800_000,
}, async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: midnight - 1_000 })
  const pages = watchPager()
  const all = [await played("healthy"), await played("flapping"), await played("nodeOff")] as const
  copyMeters(all)
  const platform = await Platform.watch(all[0].cluster)
  const use = { workerRequests: 0, objectRequests: 0, rowsRead: 0, rowsWritten: 0, busyMs: 0 }
  const bill = async (times: number, work: () => Promise<number>): Promise<void> => {
    const from = performance.now()
    use.workerRequests += times * (await work())
    use.busyMs += times * (performance.now() - from)
    const { requests, rowsRead, rowsWritten } = platform.take()
    use.objectRequests += times * requests
    use.rowsRead += times * rowsRead
    use.rowsWritten += times * rowsWritten
  }
  for (let from = midnight; from < midnight + day; from += slice) {
    for (const each of all) await bill(each.copies, () => play(each, from))
    await platform.sleep()
    vi.setSystemTime(from + slice - 1)
    await bill(slice / minute, () => cron().then(() => 1))
    // Spies keep every call.
    vi.clearAllMocks()
  }

  // New Workers ask the registry, and a trigger that runs each minute may call the clusters more often.
  const starts = Math.round(startsPerRequest * (use.workerRequests - cronUse.workerRequests))
  const unplayed = starts + 12 * (signsOfLife(2).calls - day / slice)
  use.objectRequests += unplayed
  use.rowsRead += unplayed * rowsReadPerRequest.waking
  const measured = Math.round((0.128 * use.busyMs) / 1_000)
  const replication = Math.round(gigabyteSeconds({ ...use, posts: 0, calls: 0 }))
  console.log(`a bad day: ${JSON.stringify({ ...use, gigabyteSeconds: { measured, replication } })}`)
  expect(use.workerRequests).toBeLessThan(freePlan.requests)
  expect(use.objectRequests).toBeLessThan(freePlan.requests)
  expect(use.rowsRead).toBeLessThan(freePlan.rowsRead)
  expect(use.rowsWritten).toBeLessThan(freePlan.rowsWritten)
  expect(measured + replication).toBeLessThan(freePlan.gigabyteSeconds)
  for (const { cluster } of all)
    expect(pages.filter((page) => page.includes(cluster.name)).join()).toContain("service ledger has failed")
  expect(pages.join()).toContain("check 1/backend is failing")
  expect(pages.join()).not.toContain("quota-reserve")
})

async function played(kind: keyof typeof copies): Promise<Played> {
  const healthy = await healthyCluster()
  const { cluster, quiet, credential } = healthy
  await cluster.configure({ voice_ttl_ms: ttl })
  await fillHistory(cluster)
  const keepalives =
    (node: number, every: number): Act =>
    (object) =>
      post(object, cluster.node(node)).then(() => every)
  const acts: readonly Act[] = [
    kind === "flapping" ? flapping(healthy) : keepalives(1, quiet),
    kind === "nodeOff" ? renewing(healthy) : keepalives(11, 10 * quiet),
    keepalives(2, 60 * minute),
    keepalives(12, 60 * minute),
    (object) => object.scrape(credential).then(() => 3 * minute),
  ]
  const failover: Act = async (object) => {
    const { answers } = await post(
      object,
      cluster.node(1),
      [voice([1], 9)],
      [eventOf("service-failed", "ledger")],
    )
    expect(answers).toMatchObject([{ kind: "granted" }])
    return day
  }
  const clients = acts.map((act, index) => ({ at: midnight + 1_700 * index, act }))
  return {
    ...healthy,
    copies: copies[kind],
    clients: [...clients, { at: midnight + day - 15 * minute, act: failover }],
  }
}

/** A check changes every 2 s. */
function flapping({ cluster, quiet }: Healthy): Act {
  const kinds = ["check-passing", "check-failing"]
  let isShedding = false
  return async (object) => {
    const events = kinds
      .reverse()
      .slice(isShedding ? 0 : 1)
      .map((kind) => eventOf(kind, "1/backend"))
    isShedding = (await post(object, cluster.node(1), [], events)).shedding !== undefined
    return isShedding ? quiet : 2_000
  }
}

/** At the second site, so that the renewals come on top of the first site's keepalives. */
function renewing({ cluster }: Healthy): Act {
  let seen: LeaseTag | undefined
  return async (object) => {
    const reply = await post(object, cluster.node(11), [voice([11], 5, { ttl, seen })])
    expect(reply.answers[0]?.kind).toBe(seen === undefined ? "granted" : "renewed")
    seen = tagIn(reply, "voice:b")
    return Math.floor(reply.shedding === undefined ? ttl / 8 : ttl / 3)
  }
}

async function post(
  object: ClusterWitness,
  node: TestNode,
  claims: readonly LeaseClaim[] = [],
  events: readonly ReportedEvent[] = [],
): Promise<Reply> {
  const hears = [siteId(node.site === "a" ? "b" : "a")]
  const summary = node.summary(claims, {
    events,
    state: { voice: "held", tickets: [], nodes: [], services: [], hears },
  })
  const posted = await object.post([
    { payload: encodeSummary(summary), node: nodeId(node.id), key: node.key.publicKey },
  ])
  const [answer] = posted.kind === "answered" ? posted.answers : []
  const reply = parseReply(answer?.kind === "reply" ? answer.payload : "")
  if (reply.kind === "error") throw new Error(`no reply: ${JSON.stringify(posted)}`)
  return reply.value
}

/** One slice of a cluster's requests and alarms. Returns the number of requests. */
function play({ cluster, clients }: Played, from: number): Promise<number> {
  vi.setSystemTime(from)
  return runInDurableObject(cluster.stub, async (_instance, state) => {
    for (let requests = 0; ;) {
      const next = clients.reduce((a, b) => (b.at < a.at ? b : a))
      const at = Math.min(next.at, (await state.storage.getAlarm()) ?? Infinity)
      if (at >= from + slice) return requests
      vi.setSystemTime(Math.max(at, Date.now()))
      const object = new ClusterWitness(state, environment)
      if (at === next.at) {
        next.at += await next.act(object)
        requests += 1
      } else {
        await state.storage.deleteAlarm()
        await object.alarm()
      }
    }
  })
}

function copyMeters(all: readonly Played[]): void {
  const { note } = AccountStore.prototype
  vi.spyOn(AccountStore.prototype, "note").mockImplementation(function (this: AccountStore, meters, now) {
    const copied = Object.entries(meters).flatMap(([name, meter]) => {
      const length = all.find(({ cluster }) => cluster.name === name)?.copies ?? 0
      return Array.from({ length }, (_, index) => [`${name}.${index}`, meter])
    })
    return note.call(this, Object.fromEntries(copied), now)
  })
}
