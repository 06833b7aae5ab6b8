/** What the keeper does with an instance, using a test double that records each action. */
import { mkdtempSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, onTestFinished, test, vi } from "vitest"
import { ReplicaKeeper } from "../../../../node-agent/control/services/replica/keeper.ts"
import { successorWithin } from "../../../../node-agent/core/replicated/in-sync.ts"
import {
  commitWaits,
  type InstanceReport,
  type ReplicaOrder,
} from "../../../../node-agent/core/step/replica.ts"
import { monotonicNow, nanosecondsOf } from "../../../../node-agent/host/kernel/clock.ts"
import type { Operations, ReplicaResource } from "../../../../node-agent/resources/replica.ts"
import { failureOf } from "../../../../node-agent/resources/resource.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"
import { after, millis, nodeId, siteId } from "../../../../protocol/units.ts"
import { accepted, oneSite, parse, service } from "../../../support/config-builder.ts"
import { contextOf, signal } from "../../../support/driver-context.ts"
import { eventually } from "../fixtures.ts"

const config = accepted(parse({ ...oneSite(3), service: [service("db")] }))
const resource = config.services[0]?.resources[0]

/** An instance that answers at once, unless a verb is in `hanging` or in `failing`. */
function keeperOf(more: Partial<ReplicaResource> = {}) {
  const verbs: string[] = []
  const runtimeDirectory = mkdtempSync(join(tmpdir(), "quorumbeat-keeper-"))
  const reported: InstanceReport[] = []
  const hanging = new Set<string>()
  const diverged = new Set<string>()
  let role: "stopped" | "replica" | "primary" = "stopped"
  /** Lets the last verb succeed. */
  let finish = (): void => undefined
  const act = <Result>(verb: string, signal: AbortSignal, result: Result, change?: typeof role) => {
    verbs.push(verb)
    return new Promise<Result>((resolve, reject) => {
      signal.addEventListener("abort", () => reject(new Error("cancelled")))
      finish = () => {
        role = change ?? role
        resolve(result)
      }
      if (!hanging.has(verb)) finish()
    })
  }
  const context = contextOf(runtimeDirectory, {
    nodes: () => config.nodes,
    serviceNodes: () => config.nodes.map(({ id }) => id),
  })
  const replica: ReplicaResource = {
    start: (signal) => act("start", signal, undefined, "replica"),
    stop: (signal) => act("stop", signal, undefined, "stopped"),
    monitor: async () => ({ kind: role }),
    follow: (primary, signal) => {
      const name = primary === undefined ? "nobody" : `${primary.name} ${primary.address} ${primary.epoch}`
      return act(`follow ${name}`, signal, diverged.delete(name) ? "diverged" : "following")
    },
    rejoin: ({ name }, signal) => act(`rejoin ${name}`, signal, undefined),
    position: async () => ({ epoch: "0.0.1.2", offset: 7 }),
    progress: async () => ({ offset: 9, replicas: [{ name: "n2", offset: 8 }] }),
    waitFor: (nodes, _missing, signal) => act(`wait-for ${nodes.map(({ name }) => name)}`, signal, undefined),
    promote: ({ epoch }, signal) => act(`promote ${epoch}`, signal, undefined, "primary"),
    demote: (signal) => act("demote", signal, undefined),
    obstacle: () => Promise.resolve(undefined),
    close: () => undefined,
    ...more,
  }
  if (resource === undefined) throw new Error("the service has a resource")
  const keeper = new ReplicaKeeper(
    {
      site: siteId("north"),
      emit: (event) => event.kind === "replica-told" && reported.push(event.told),
    },
    resource,
    replica,
    context,
  )
  const crash = (): void => {
    role = "stopped"
  }
  return { keeper, verbs, runtimeDirectory, told: reported, hanging, diverged, crash, finish: () => finish() }
}

const deadline = after(monotonicNow(), millis(60_000))
const right = { epoch: "0.0.1.2", deadline }
const primary = { node: nodeId(1), epoch: "0.0.1.2" }
const follow = (mayReplace = false): ReplicaOrder => ({ kind: "follow", primary, mayReplace })
const waitFor = (set: string, ...nodes: readonly number[]): ReplicaOrder & { kind: "wait-for" } => {
  return { kind: "wait-for", epoch: "0.0.1.2", set, nodes: nodes.map(nodeId) }
}
const address = config.nodes[0]?.links[0]?.host

test("[RS2] [RS15] an instance starts as a replica, and follows the node that the order names", async () => {
  const { keeper, verbs } = keeperOf()
  keeper.follow(follow())
  keeper.beReplica()
  await eventually(() => verbs.length === 2 || undefined)
  expect(verbs).toEqual(["start", `follow n1 ${address} 0.0.1.2`])
  keeper.end()
})

test("[RS37] data that was exchanged after it was chosen is not promoted", async () => {
  const { keeper, verbs } = keeperOf()
  const { epoch } = right
  keeper.follow({ kind: "wait-for", epoch, set: "0.1.1", nodes: [], needed: { epoch, offset: 8 } })
  expect(await failureOf(keeper.primary.start(right, signal))).toContain("lacks writes")
  expect(verbs).not.toContain(`promote ${epoch}`)
  keeper.end()
})

test.each(["follow", "promote"] as const)(
  "the order to %s lets a start go on that is under way",
  async (verb) => {
    const { keeper, verbs, hanging, finish } = keeperOf()
    hanging.add("start")
    keeper.follow({ kind: "follow", primary: undefined, mayReplace: false })
    keeper.beReplica()
    await eventually(() => verbs.length === 1 || undefined)
    keeper.follow(verb === "follow" ? follow() : waitFor("0.1.1"))
    if (verb === "promote") void failureOf(keeper.primary.start(right, signal))
    // After the keeper's own timer.
    await sleep(0)
    finish()
    await eventually(() => verbs.at(-1)?.startsWith(verb) || undefined)
    expect(verbs.filter((each) => each === "start")).toHaveLength(1)
    keeper.end()
  },
)

test("a check that finishes after the keeper has ended does not start the instance again", async () => {
  const check = Promise.withResolvers<{ kind: "stopped" }>()
  let checks = 0
  const { keeper, verbs } = keeperOf({
    monitor: () => {
      checks += 1
      // The second check is the one that decides on the start.
      return checks === 2 ? check.promise : Promise.resolve({ kind: "stopped" })
    },
  })
  keeper.follow(follow())
  keeper.beReplica()
  await eventually(() => checks === 2 || undefined)
  keeper.end()
  await keeper.primary.stop(right.epoch)
  check.resolve({ kind: "stopped" })
  await sleep(0)
  expect(verbs).toEqual(["stop"])
})

test("[RS14] an instance that has nothing to prepare is ready to stop", async () => {
  const { keeper, told } = keeperOf()
  keeper.follow({ kind: "prepare" })
  await eventually(() => told.length === 1 || undefined)
  expect(told).toEqual([{ kind: "prepared" }])
  keeper.end()
})

test("[RS16] diverged data are replaced only if the order allows it", async () => {
  const { keeper, verbs, diverged } = keeperOf()
  const name = `n1 ${address} 0.0.1.2`
  diverged.add(name)
  keeper.follow(follow(false))
  keeper.beReplica()
  await eventually(() => verbs.length === 2 || undefined)
  diverged.add(name)
  keeper.follow(follow(true))
  await eventually(() => verbs.length === 5 || undefined)
  expect(verbs.slice(2)).toEqual([`follow ${name}`, "rejoin n1", `follow ${name}`])
  keeper.end()
})

test.each([
  ["the node enters the set", { primary, mayReplace: false, isInSet: true }, false],
  ["the data must be kept", { primary, mayReplace: false }, true],
  ["the primary changes", { primary: { ...primary, epoch: "0.0.1.3" }, mayReplace: true }, true],
] as const)("[RS39] a rejoin during which %s (%j) is cancelled: %s", async (_, order, isCancelled) => {
  const rejoined = Promise.withResolvers<void>()
  const signals: AbortSignal[] = []
  const { keeper, told, diverged } = keeperOf({
    rejoin: (_primary, signal) => {
      signals.push(signal)
      return rejoined.promise
    },
  })
  const standings = () =>
    told.flatMap((each) => (each.kind === "standing" ? [each.standing.isPromotable] : []))
  diverged.add(`n1 ${address} 0.0.1.2`)
  keeper.follow(follow(true))
  keeper.beReplica()
  await eventually(() => signals[0])
  keeper.follow({ kind: "follow", ...order })
  expect([signals[0]?.aborted, standings()]).toEqual([isCancelled, [false]])
  rejoined.resolve()
  await eventually(() => standings()[1] || undefined)
  keeper.end()
})

test.each([
  [{ markOffset: 6 }, false],
  [{ keep: "diverged-writes" }, false],
  [{ markOffset: 8 }, true],
  [{}, true],
] as const)("[RS38] [RS39] a rejoin gets the mark, and then %j cancels it: %s", async (next, isCancelled) => {
  const rejoined = Promise.withResolvers<void>()
  const calls: { readonly signal: AbortSignal; readonly markOffset: number | undefined }[] = []
  const { keeper, diverged } = keeperOf({
    rejoin: (_primary, signal, _keep, markOffset) => {
      calls.push({ signal, markOffset })
      return rejoined.promise
    },
  })
  const order = { kind: "follow", primary, mayReplace: true, keep: "all" } as const
  diverged.add(`n1 ${address} 0.0.1.2`)
  keeper.follow({ ...order, markOffset: 7 })
  keeper.beReplica()
  const { signal, markOffset } = await eventually(() => calls[0])
  keeper.follow({ ...order, ...next })
  expect([markOffset, signal.aborted]).toEqual([7, isCancelled])
  rejoined.resolve()
  keeper.end()
})

test("[RS39] failed rejoins back off for up to five minutes, until there is a new primary", async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const times: number[] = []
  const { keeper } = keeperOf({
    follow: async () => "diverged",
    rejoin: async () => void times.push(performance.now()),
  })
  keeper.follow(follow(true))
  keeper.beReplica()
  await vi.advanceTimersByTimeAsync(1_200_000)
  const pauses = times.slice(1).map((time, index) => Math.round((time - (times[index] ?? 0)) / 1_000))
  expect(pauses).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300])
  keeper.follow({ kind: "follow", primary: { ...primary, epoch: "0.0.1.3" }, mayReplace: true })
  await vi.advanceTimersByTimeAsync(10)
  expect(times).toHaveLength(13)
  keeper.end()
})

test("[RS7] an instance that was started again tells its position again, because its data may be others", async () => {
  const { keeper, told, crash } = keeperOf()
  keeper.follow(follow())
  keeper.beReplica()
  keeper.follow({ kind: "tell-position", set: "0.1.1" })
  await eventually(() => told.some(({ kind }) => kind === "position") || undefined)
  const before = told.length
  crash()
  keeper.follow(follow(true))
  await eventually(() => told.length > before || undefined)
  expect(told.slice(before)).toContainEqual(expect.objectContaining({ kind: "position", set: "0.1.1" }))
  keeper.end()
})

test("[RS8] a replica knows whom it waits for before it is promoted", async () => {
  const { keeper, verbs, told } = keeperOf()
  keeper.follow(waitFor("0.1.1", 2, 3))
  expect(await failureOf(keeper.primary.start(right, signal))).toBeUndefined()
  expect(verbs).toEqual(["start", "wait-for n2,n3", "promote 0.0.1.2"])
  expect(told[0]).toEqual({ kind: "in-force", set: "0.1.1" })
  await eventually(() => told.find(({ kind }) => kind === "progress"))
  expect(told).toContainEqual({ kind: "progress", offset: 9, replicas: [{ node: 2, offset: 8 }] })
  keeper.end()
})

test("[RS4] a primary that has exited reports no replica as having everything", async () => {
  const { keeper, verbs, told, crash } = keeperOf()
  keeper.follow(waitFor("0.1.1", 2))
  expect(await failureOf(keeper.primary.start(right, signal))).toBeUndefined()
  crash()
  keeper.follow(waitFor("0.1.2", 2, 3))
  // The second time shows that the first one did not count.
  await eventually(() => verbs.filter((verb) => verb === "wait-for n2,n3").length === 2 || undefined)
  expect(told).not.toContainEqual({ kind: "in-force", set: "0.1.2" })
  keeper.end()
})

test.each([false, true])(
  "[RS8] a start waits for the order of its epoch (earlier order: %s)",
  async (has) => {
    const { keeper, verbs } = keeperOf()
    if (has) keeper.follow({ kind: "wait-for", epoch: "0.0.1.1", set: "0.1.1", nodes: [] })
    const failure = failureOf(keeper.primary.start(right, signal))
    await sleep(20)
    keeper.follow(waitFor("0.1.2", 2))
    expect(await failure).toBeUndefined()
    expect(verbs).toEqual(["start", "wait-for n2", "promote 0.0.1.2"])
    keeper.end()
  },
)

test("nothing is promoted without an order whom to wait for", async () => {
  const { keeper, verbs } = keeperOf()
  expect(await failureOf(keeper.primary.start(right, AbortSignal.timeout(50)))).toBe("cancelled")
  expect(verbs).toEqual(["start"])
  keeper.end()
})

test("[RS6] [RS9] a promotion that waits for a lost node continues when a newer order leaves that node out", async () => {
  const { keeper, verbs, told, hanging } = keeperOf()
  hanging.add("promote 0.0.1.2").add("wait-for n3")
  keeper.follow(waitFor("0.1.1", 2, 3))
  const stop = new AbortController()
  const failure = failureOf(keeper.primary.start(right, stop.signal))
  await eventually(() => verbs.includes("promote 0.0.1.2") || undefined)
  // The first of these hangs, and is ended by the second.
  keeper.follow(waitFor("0.1.2", 3))
  await eventually(() => verbs.includes("wait-for n3") || undefined)
  keeper.follow(waitFor("0.1.3"))
  await eventually(() => told.some((each) => each.kind === "in-force" && each.set === "0.1.3") || undefined)
  expect(told).not.toContainEqual({ kind: "in-force", set: "0.1.2" })
  stop.abort()
  expect(await failure).toBe("promote: cancelled")
  keeper.end()
})

test("[RS14] a primary that is asked to stop cleanly sends the rest before it is stopped", async () => {
  const { keeper, verbs } = keeperOf()
  keeper.follow(waitFor("0.1.1"))
  await failureOf(keeper.primary.start(right, signal))
  await keeper.demote()
  expect(await failureOf(keeper.primary.stop("0.0.1.2"))).toBeUndefined()
  expect(verbs.slice(-2)).toEqual(["demote", "stop"])
  keeper.end()
})

test("[RS4] an order that names an unknown node is not carried out for the others alone", async () => {
  const { keeper, verbs } = keeperOf()
  keeper.follow(waitFor("0.1.1", 2, 9))
  expect(await failureOf(keeper.primary.start(right, signal))).toBe("wait-for: a node is not known here yet")
  expect(verbs).toEqual(["start"])
  keeper.end()
})

test("[DR2] while a service without a right stops, a disk holds no write back", async () => {
  const verbs: string[] = []
  const { keeper, runtimeDirectory } = keeperOf({ releaseWrites: async () => void verbs.push("release") })
  const stopping = Promise.withResolvers<string>()
  const ended = keeper.whileStopping("0.0.1.2", stopping.promise)
  await eventually(() => verbs.includes("release") || undefined)
  stopping.resolve("stopped")
  expect(await ended).toBe("stopped")

  verbs.length = 0
  const lease = `${nanosecondsOf(after(monotonicNow(), millis(60_000)))}\n0.0.1.2\n`
  writeFileSync(join(runtimeDirectory, "db.lease"), lease)
  expect(await keeper.whileStopping("0.0.1.2", Promise.resolve("stopped"))).toBe("stopped")
  expect(verbs).toEqual([])
})

/** Records the verbs behind operators' commands in `verbs`. */
function operationsOf(verbs: string[]): { operations: Operations } {
  const record = (verb: string) => async () => void verbs.push(verb)
  const release = async () => String(verbs.push("release"))
  const [restart, reopen, reinit] = [record("restart"), record("reopen"), record("reinit")]
  return { operations: { checkRestart: async () => undefined, restart, reopen, reinit, release } }
}

test.each([
  [{ epoch: "0.0.1.2", offset: 9 }, ["reopen"]],
  [{ epoch: "0.0.1.2", offset: 8 }, []],
  [{ epoch: "0.0.1.3", offset: 9 }, []],
])(
  "[RS31] a primary that was restarted in maintenance with the position %j gets %j",
  async (position, expected) => {
    const done: string[] = []
    const { keeper, told } = keeperOf({
      ...operationsOf(done),
      position: async () => position,
      monitor: async () => ({ kind: "replica" }),
    })
    keeper.follow(waitFor("0.1.1"))
    await keeper.primary.start(right, signal)
    await eventually(() => told.find(({ kind }) => kind === "progress"))
    await keeper.primary.monitor(right.epoch)
    expect(keeper.jobs.report.job, "outside maintenance").toBeUndefined()
    keeper.follow({ kind: "maintain", isOn: true })
    await keeper.primary.monitor(right.epoch)
    await eventually(() => keeper.jobs.report.job?.state !== "running" || undefined)
    expect(done).toEqual(expected)
    expect(keeper.jobs.isPrimaryDown).toBe(expected.length === 0)
    keeper.follow({ kind: "maintain", isOn: false })
    await keeper.primary.stop(right.epoch)
    keeper.beReplica()
    keeper.follow({ kind: "tell-position", set: "0.1.1" })
    const { position: reported } = await eventually(() => told.find((each) => each.kind === "position"))
    expect(reported.epoch).toBe(position.offset < 9 ? "0" : position.epoch)
    keeper.end()
  },
)

test("[RS32] a check that began while a restart was being prepared does not fail the primary", async () => {
  const prepared = Promise.withResolvers<void>()
  const shutDown = Promise.withResolvers<void>()
  const started = Promise.withResolvers<void>()
  let isOpen = false
  const { keeper, told } = keeperOf({
    operations: {
      ...operationsOf([]).operations,
      restart: () => {
        shutDown.resolve()
        return started.promise
      },
    },
    prepare: () => prepared.promise,
    position: async () => ({ epoch: right.epoch, offset: 9 }),
    monitor: async () => (isOpen ? shutDown.promise.then(() => ({ kind: "stopped" })) : { kind: "replica" }),
  })
  onTestFinished(() => keeper.end())
  keeper.follow(waitFor("0.1.1"))
  await keeper.primary.start(right, signal)
  await eventually(() => told.find(({ kind }) => kind === "progress"))
  isOpen = true
  keeper.jobs.begin("restart")
  const check = keeper.primary.monitor(right.epoch)
  prepared.resolve()
  expect(await check).toEqual({ kind: "running" })
  started.resolve()
  await eventually(() => keeper.jobs.report.job?.state === "done" || undefined)
  expect(await keeper.primary.monitor(right.epoch), "a later check counts").toEqual({ kind: "stopped" })
})

test("[RS31] a stopped replica is started only after maintenance", async () => {
  const { keeper, verbs } = keeperOf()
  keeper.follow({ kind: "maintain", isOn: true })
  keeper.follow(follow())
  keeper.beReplica()
  await eventually(() => keeper.jobs.notes[0])
  expect(verbs).toEqual([])
  keeper.follow({ kind: "maintain", isOn: false })
  keeper.follow(follow())
  await eventually(() => verbs.includes("start") || undefined)
  keeper.end()
})

test("[RS31] a replica that an operator stops between two checks stays stopped", async () => {
  let checks = 0
  const { keeper, verbs } = keeperOf({
    monitor: async () => ({ kind: checks++ === 0 ? "replica" : "stopped" }),
  })
  keeper.follow({ kind: "maintain", isOn: true })
  keeper.follow(follow())
  keeper.beReplica()
  await eventually(() => verbs[0])
  keeper.follow(follow())
  await eventually(() => keeper.jobs.notes[0])
  // The first check has still found it running.
  expect(verbs).toEqual([`follow n1 ${address} 0.0.1.2`])
  keeper.end()
})

test("[RS31] a stopped replica is not started if maintenance begins during its check", async () => {
  let checks = 0
  const { keeper, verbs } = keeperOf({
    monitor: async () => {
      if (++checks === 2) keeper.follow({ kind: "maintain", isOn: true })
      return { kind: "stopped" }
    },
  })
  keeper.follow(follow())
  keeper.beReplica()
  await eventually(() => keeper.jobs.notes[0] ?? verbs[0])
  expect(verbs).toEqual([])
  keeper.end()
})

test("[RS31] diverged data is not replaced in maintenance", async () => {
  const { keeper, verbs, diverged } = keeperOf({ monitor: async () => ({ kind: "replica" }) })
  diverged.add(`n1 ${address} 0.0.1.2`)
  keeper.follow({ kind: "maintain", isOn: true })
  keeper.follow(follow(true))
  keeper.beReplica()
  await eventually(() => verbs[1])
  expect(verbs).not.toContain("rejoin n1")
  keeper.end()
})

test("[RS33] data is discarded only after the node has left the in-sync set", async () => {
  const done: string[] = []
  const { keeper, verbs } = keeperOf(operationsOf(done))
  keeper.follow(follow())
  keeper.beReplica()
  await eventually(() => verbs.length === 2 || undefined)
  expect(keeper.jobs.begin("reinit")).toBeUndefined()
  await eventually(() => verbs.includes("follow nobody") || undefined)
  await sleep(200)
  expect(done).toEqual([])
  keeper.follow(follow(true))
  await eventually(() => keeper.jobs.report.job?.state === "done" || undefined)
  expect(done).toEqual(["reinit"])
  keeper.end()
})

test("[RS38] reinit lets a held replica rejoin, also if its kind has no operations", async () => {
  const { keeper, verbs } = keeperOf({ follow: async () => (isRejoined() ? "following" : "diverged") })
  const isRejoined = (): boolean => verbs.includes("rejoin n1")
  expect(keeper.jobs.begin("reinit")).toContain("do not support this")
  keeper.follow({ kind: "follow", primary, mayReplace: false, isHeld: true })
  keeper.beReplica()
  expect(keeper.jobs.begin("reinit")).toBeUndefined()
  await eventually(() => keeper.jobs.report.job?.state === "done" || undefined)
  expect(isRejoined()).toBe(true)
  keeper.end()
})

test("[RS34] only the last node in sync of a stopped service is released, until the service starts", async () => {
  const { keeper } = keeperOf(operationsOf([]))
  const see = (expected: boolean, ...inSync: readonly string[]): void => {
    const replicas = inSync.map((node) => ({ node, in_sync: true }))
    const status = { node: { name: "n1" }, services: [{ name: "db", expected, replicas }] }
    keeper.jobs.see(status as unknown as NodeStatus, "db")
  }
  keeper.beReplica()
  for (const [expected, ...inSync] of [
    [true, "n1"],
    [false, "n1", "n2"],
    [false, "n2"],
  ] as const) {
    see(expected, ...inSync)
    expect(keeper.jobs.begin("release")).toContain("not the only node in sync")
  }
  see(false, "n1")
  expect(keeper.jobs.begin("release")).toBeUndefined()
  await eventually(() => keeper.jobs.report.job?.state === "done" || undefined)
  expect(keeper.jobs.isHolding).toBe(true)
  see(true, "n1")
  expect(keeper.jobs.isHolding).toBe(false)
  keeper.end()
})

test("a restart waits for the follow order that a replica gets when it joins the in-sync set", async () => {
  const { keeper, verbs, hanging, finish } = keeperOf()
  onTestFinished(() => keeper.end())
  keeper.follow(follow(true))
  keeper.beReplica()
  const following = await eventually(() => verbs[1])
  hanging.add(following)
  keeper.follow(follow())
  expect(keeper.jobs.begin("restart")).toBeUndefined()
  expect(await eventually(() => verbs[2])).toBe(following)
  hanging.clear()
  finish()
  await eventually(() => verbs[4])
  expect(verbs.slice(3, 5)).toEqual(["stop", "start"])
})

test("a replica that does not follow is not restarted", async () => {
  const { keeper, verbs } = keeperOf({ follow: async () => "diverged" })
  onTestFinished(() => keeper.end())
  keeper.follow(follow())
  keeper.beReplica()
  keeper.jobs.begin("restart")
  await expect.poll(() => keeper.jobs.report.job?.text, { timeout: 50_000 }).toContain("does not follow")
  expect(verbs).toEqual(["start"])
})

test("[RS30.1] a start that waits for the in-sync set tells the core so", async () => {
  const { keeper, told } = keeperOf()
  const stop = new AbortController()
  const start = keeper.primary.start(right, stop.signal)
  const notes = () => told.flatMap((each) => (each.kind === "notes" ? [each.notes] : [])).at(-1)
  await eventually(() => notes()?.[0]?.text === "waiting for the in-sync set")
  stop.abort()
  await expect(start).rejects.toThrow("cancelled")
  expect(notes()).toEqual([])
  keeper.end()
})

test("[RS41] a waiting commit is reported, until a later resource has failed to start", async () => {
  const { keeper, told } = keeperOf({
    progress: async () => ({ offset: 9, replicas: [], isCommitWaiting: true }),
  })
  onTestFinished(() => keeper.end())
  const topics = () => told.findLast((each) => each.kind === "notes")?.notes.map(({ topic }) => topic)
  keeper.follow(waitFor("0.1.1", 2))
  await keeper.primary.start(right, signal)
  await eventually(() => topics()?.includes(commitWaits) || undefined)
  await keeper.awaitSuccessor("pooler", signal)
  expect(topics()).toEqual([])
})

test("[RS43] the progress of a primary says that it is open only once its promotion has ended", async () => {
  const promotion = Promise.withResolvers<void>()
  const { keeper, told } = keeperOf({
    promote: () => promotion.promise,
    progress: async () => ({ offset: 9, replicas: [] }),
  })
  onTestFinished(() => keeper.end())
  const progress = () => told.findLast((each) => each.kind === "progress")
  keeper.follow(waitFor("0.1.1", 2))
  const start = keeper.primary.start(right, signal)
  await eventually(() => progress() !== undefined)
  expect(progress()?.openEpoch).toBeUndefined()
  promotion.resolve()
  await start
  await eventually(() => progress()?.openEpoch === right.epoch)
})

test("[RS43] after a failed start, the primary stays up for as long as a replica is repaired", async () => {
  const { keeper, told } = keeperOf()
  onTestFinished(() => keeper.end())
  keeper.follow({ ...waitFor("0.1.1"), missing: 1, awaitsRepair: true })
  await keeper.primary.start(right, signal)
  const ended = keeper.awaitSuccessor("pooler", signal).then(() => "ended")
  expect(await Promise.race([ended, sleep(successorWithin + 500, "waiting")])).toBe("waiting")
  expect(told.findLast((each) => each.kind === "notes")?.notes[0]?.text).toMatch(/pooler has failed to start/)
  keeper.follow(waitFor("0.1.2", 2))
  expect(await ended).toBe("ended")
})
