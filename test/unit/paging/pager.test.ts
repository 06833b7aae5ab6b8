import { describe, expect, it } from "vitest"
import { referenceOf } from "../../../node-agent/paging/conversations.ts"
import { readAlertFile } from "../../../node-agent/paging/page.ts"
import {
  graceMs,
  heldGraceMs,
  idlePager,
  nextDue,
  type Observation,
  observe,
  overlapMs,
  type Pager,
  type Result,
  type Setting,
  settled,
  takeDue,
  withReceivers,
} from "../../../node-agent/paging/pager.ts"
import { restoredPager, storedPages } from "../../../node-agent/paging/stored.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { incidentId, type PlacedEvent } from "../../../worker/portable/alerts/incident.ts"
import type { Outcome } from "../../../worker/portable/alerts/notification.ts"
import { undeliveredMs } from "../../../worker/portable/alerts/outbox/failures.ts"
import type { QueuedNotification } from "../../../worker/portable/alerts/outbox/state.ts"

const start = wallTime(Date.UTC(2040, 0, 1))
const groupWaitMs = 10_000
const secret = `whsec_${Buffer.alloc(32, 7).toString("base64")}`
const cluster = "plant-7"

const file = (text: string) => {
  const read = readAlertFile(text)
  if (read.kind === "error") throw new Error(read.error)
  return read.value
}
const webhook = (name: string) => `
[[receiver]]
name = "${name}"
kind = "webhook"
url = "https://${name}.example.com/hook"
secret = "${secret}"
`
const one = file(webhook("ops"))

let eventNumber = 0
function event(kind: string, subject = "a2", changes: Partial<PlacedEvent> = {}): PlacedEvent {
  eventNumber += 1
  return {
    id: `1:1-1-${eventNumber}`,
    kind,
    subject,
    severity: "critical",
    at: start,
    detail: "",
    site: "a",
    node: "a2",
    ...changes,
  }
}

function resultAt(now: WallTime, outcome: Outcome): Result {
  return { outcome, now, startedAt: now, status: undefined, chance: 0.5 }
}

const waiting = (pager: Pager): readonly QueuedNotification[] => [...pager.outbox.pending.values()]

/** A pager with its own clock. */
class Desk {
  pager: Pager = idlePager
  now: WallTime = start
  readonly sent: string[] = []
  readonly attempts: ReturnType<typeof takeDue>["due"][number][] = []
  readonly setting: Setting
  events: readonly PlacedEvent[] = []
  witness: Observation["witness"] = "reachable"
  hasVoice = true
  leavesWitnessToPeer = false
  recoveries: readonly PlacedEvent[] = []
  answer: Outcome = { kind: "delivered", reason: "status 204", reference: undefined }
  /** By receiver, instead of `answer`. */
  answers: Readonly<Record<string, Outcome>> = {}
  #file: ReturnType<typeof file>

  constructor(alertFile = one) {
    this.#file = alertFile
    this.setting = { rules: alertFile.rules, cluster }
  }

  /** Like the host: with each status, and when something is due. */
  run(milliseconds: number, picturesEvery = 1_000): this {
    const until = wallTime(this.now + milliseconds)
    for (;;) {
      this.look()
      const next = wallTime(
        Math.min(
          nextDue(this.pager, this.#file.receivers, this.setting, this.now) ?? until,
          this.now + picturesEvery,
          until,
        ),
      )
      if (this.now >= until) return this
      this.now = wallTime(Math.max(next, this.now + 50))
    }
  }

  /** Replaces the receivers by others with the same names. */
  reload(next: ReturnType<typeof file>): void {
    this.pager = withReceivers(this.pager, this.#file.receivers, next.receivers, this)
    this.#file = next
  }

  look(): void {
    const { witness, hasVoice, recoveries, events, leavesWitnessToPeer } = this
    this.pager = observe(
      this.pager,
      { witness, hasVoice, recoveries, events, leavesWitnessToPeer },
      this.setting,
      this.now,
    )
    const next = takeDue(this.pager, this.#file.receivers, this.setting, this.now)
    this.pager = next.pager
    for (const due of next.due) {
      this.attempts.push(due)
      const { receiver } = due
      const { notification } = due.queued
      const answer = this.answers[receiver.name] ?? this.answer
      const result = settled(this.pager, due, resultAt(this.now, answer), this.setting)
      this.pager = result.pager
      this.sent.push(
        `${receiver.name} ${notification.action} ${notification.incidents[0].title} ${result.ending}`,
      )
    }
  }
}

it("[A14] a node resolves its page after a power cut", () => {
  const before = new Desk()
  before.witness = "away"
  before.events = [event("witness-unreachable")]
  const stored = storedPages(before.run(60_000).pager, cluster)
  const after = new Desk()
  after.pager = restoredPager(stored) ?? idlePager
  after.now = wallTime(start + 86_400_000)
  after.recoveries = [event("witness-reachable")]
  expect(after.run(60_000).sent).toEqual(["ops resolve node a2 cannot reach the witness told"])
  expect(after.attempts[0]?.queued.notification.dedupKey).toBe(
    before.attempts[0]?.queued.notification.dedupKey,
  )
  expect(storedPages(after.pager, cluster)).toBe(storedPages(idlePager, cluster))
  expect(restoredPager(stored.slice(0, 100))).toBeUndefined()
})

it("[A3] a node keeps the copy of a mail over a restart and the witness's return", () => {
  const copy = { to: "bob@example.com", of: "n", reference: undefined }
  const missed = [{ id: "n-to2", copy, reason: "451", isFinal: false }]
  const before = new Desk()
  before.witness = "away"
  before.events = [event("witness-unreachable")]
  before.answer = { kind: "delivered", reason: "250", reference: undefined, missed }
  for (let second = 0; second < 60 && before.sent.length === 0; second += 1) before.run(1_000)
  const after = new Desk()
  after.pager = restoredPager(storedPages(before.pager, cluster)) ?? idlePager
  after.now = before.now
  after.recoveries = [event("witness-reachable")]
  after.answers = { ops: { kind: "transient", reason: "451" } }
  after.run(900_000).answers = {}
  expect(after.run(900_000).sent).toContain("ops trigger node a2 cannot reach the witness told")
  expect(storedPages(after.pager, cluster)).toBe(storedPages(idlePager, cluster))
})

it("[A14] a resolution that is due when a new control process reads old events is sent", () => {
  const before = new Desk()
  before.witness = "none"
  before.events = [event("node-down")]
  before.run(60_000).recoveries = [event("node-up")]
  const after = new Desk()
  after.pager = restoredPager(storedPages(before.run(25_000).pager, cluster)) ?? idlePager
  after.now = wallTime(before.now + 10_000)
  after.witness = "none"
  after.events = [event("service-assigned", "web")]
  expect(after.run(60_000).sent).toEqual([expect.stringMatching(/^ops resolve node a2/)])
})

describe("[A14] when a node pages", () => {
  it("never while the witness can be reached", () => {
    const desk = new Desk()
    desk.events = [event("node-down")]
    expect(desk.run(600_000).sent).toEqual([])
  })

  it.each([
    [true, heldGraceMs],
    [false, graceMs],
  ])(
    "with quorum %s: after the witness has been away for %i ms, and the router has waited",
    (hasQuorum, grace) => {
      const desk = new Desk()
      desk.run(60_000)
      Object.assign(desk, { witness: "away", hasVoice: hasQuorum, events: [event("node-down")] })
      expect(desk.run(grace + groupWaitMs - 1_000).sent).toEqual([])
      expect(desk.run(2_000).sent).toEqual(["ops trigger node a2 is down told"])
    },
  )

  it("not if the witness comes back before", () => {
    const desk = new Desk()
    desk.events = [event("node-down")]
    for (let turn = 0; turn < 20; turn += 1) {
      desk.witness = "away"
      desk.run(heldGraceMs - 1_000)
      desk.witness = "reachable"
      desk.run(1_000)
    }
    expect(desk.sent).toEqual([])
  })

  it("immediately in a cluster without a witness, and always", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    expect(desk.run(groupWaitMs + 1_000).sent).toEqual(["ops trigger node a2 is down told"])
    desk.events = [...desk.events, event("node-up")]
    desk.run(400_000)
    expect(desk.sent).toEqual(["ops trigger node a2 is down told", "ops resolve node a2 is down told"])
  })
})

describe("what it pages", () => {
  const away = (desk: Desk): Desk => {
    desk.run(600_000)
    desk.witness = "away"
    return desk
  }

  it("events reported just before the witness was away, and none from long before", () => {
    const desk = new Desk()
    desk.events = [event("node-down", "old")]
    desk.run(overlapMs + 1_000)
    desk.events = [...desk.events, event("service-failed", "pump")]
    desk.run(overlapMs - 1_000)
    desk.witness = "away"
    expect(desk.run(60_000).sent).toEqual(["ops trigger service pump has failed told"])
  })

  it("no events that a previous control process has handled, recognized by their age", () => {
    const desk = new Desk()
    desk.witness = "away"
    desk.events = [event("node-down", "old", { at: wallTime(start - 3_600_000) }), event("node-down", "a2")]
    expect(desk.run(60_000).sent).toEqual(["ops trigger node a2 is down told"])
  })

  it("with the id that the witness uses for the same incident", () => {
    const desk = away(new Desk())
    const caused = event("node-down", "a2", { cause: "i7" })
    desk.events = [caused]
    desk.answer = { kind: "transient", reason: "no route" }
    desk.run(heldGraceMs + groupWaitMs + 1_000)
    const [queued] = waiting(desk.pager)
    const id = incidentId(cluster, "node-down", "node a2", "i7")
    expect(queued?.notification.dedupKey).toBe(`${cluster}:${id}`)
    expect(queued?.notification.incidents[0]).toMatchObject({ id, kind: "node-down", site: "a", node: "a2" })
  })

  it("by the rules of the file, and to no other receivers", () => {
    const rules = file(`${webhook("ops")}${webhook("chat")}
[[route]]
match = ["kind=node-down"]
receivers = ["chat"]
group_wait = "1s"
`)
    const desk = away(new Desk(rules))
    desk.events = [event("node-down")]
    expect(desk.run(heldGraceMs + 2_000).sent).toEqual(["chat trigger node a2 is down told"])
  })
})

describe("[A14] handing over", () => {
  it("notifications not delivered when the witness is back are left to it, under the same id", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "away", events: [event("node-down")] })
    desk.answer = { kind: "transient", reason: "no route" }
    desk.run(heldGraceMs + groupWaitMs + 5_000)
    expect(waiting(desk.pager)).toHaveLength(1)
    desk.witness = "reachable"
    desk.look()
    expect([desk.pager.mode, waiting(desk.pager)]).toEqual(["reachable", []])
    const before = desk.sent.length
    desk.run(600_000)
    desk.witness = "away"
    expect(desk.run(600_000).sent).toHaveLength(before)
  })

  it.each(["away", "reachable"] as const)(
    "[A19] a replaced URL gets the resolution, with the witness %s",
    (witness) => {
      const desk = new Desk()
      Object.assign(desk, { witness: "away", events: [event("node-down")] })
      desk.run(heldGraceMs + groupWaitMs + 5_000)
      desk.witness = witness
      desk.run(1_000).reload(file(webhook("ops").replace("/hook", "/new")))
      desk.run(60_000)
      const sent = desk.attempts.map(({ queued, receiver }) => {
        return `${queued.notification.action} ${"url" in receiver ? new URL(receiver.url).pathname : ""}`
      })
      expect(sent).toEqual([
        "trigger /hook",
        "resolve /hook",
        ...(witness === "away" ? ["trigger /new"] : []),
      ])
      expect(desk.pager.former).toEqual([])
    },
  )

  it("incidents announced here are resolved here, whatever the witness does, and nothing else is sent", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "away", events: [event("node-down")] })
    desk.run(heldGraceMs + groupWaitMs + 5_000)
    expect(desk.sent).toEqual(["ops trigger node a2 is down told"])
    desk.witness = "reachable"
    desk.events = [...desk.events, event("service-failed", "pump")]
    desk.run(300_000)
    expect(desk.sent).toHaveLength(1)
    desk.events = [...desk.events, event("node-up")]
    desk.run(300_000)
    expect(desk.sent.slice(1)).toEqual(["ops resolve node a2 is down told"])
    expect([waiting(desk.pager), desk.pager.announced]).toEqual([[], new Map()])
  })

  it.each([
    ["service-failed", "pump", "service-started", "service pump has failed"],
    ["node-down", "a2", "node-up", "node a2 is down"],
    ["witness-unreachable", "a1", "witness-reachable", "node a1 cannot reach the witness"],
  ])(
    "%s of %s ends when the status shows it, whichever node reports that",
    (kind, subject, recovery, title) => {
      const desk = new Desk()
      Object.assign(desk, { witness: "none", events: [event(kind, subject)] })
      desk.run(60_000)
      const { id: _, ...seen } = event(recovery, subject)
      desk.recoveries = [{ ...seen, id: `${recovery}:${subject}` }, event(recovery, "another")]
      desk.run(400_000)
      expect(desk.sent).toEqual([`ops trigger ${title} told`, `ops resolve ${title} told`])
    },
  )

  it("an incident that was being announced when the witness came back is resolved here too", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    const look = () => {
      desk.pager = observe(desk.pager, desk, desk.setting, desk.now)
    }
    look()
    desk.now = wallTime(desk.now + groupWaitMs)
    look()
    const next = takeDue(desk.pager, one.receivers, desk.setting, desk.now)
    const [due] = next.due
    if (due === undefined) throw new Error("one notification")
    Object.assign(desk, { pager: next.pager, witness: "reachable" })
    look()
    const done = settled(desk.pager, due, resultAt(desk.now, desk.answer), desk.setting)
    expect(done.ending).toBe("told")
    desk.pager = done.pager
    desk.events = [...desk.events, event("node-up")]
    expect(desk.run(300_000).sent).toEqual(["ops resolve node a2 is down told"])
  })

  it("an incident that returns within the hour is the one that the witness knew before it was away", () => {
    const desk = new Desk()
    desk.events = [event("node-down", "a2", { cause: "i1" }), event("node-up")]
    desk.run(120_000)
    desk.witness = "away"
    desk.events = [...desk.events, event("node-down", "a2", { cause: "i2" })]
    desk.answer = { kind: "transient", reason: "no route" }
    desk.run(heldGraceMs + groupWaitMs + 1_000)
    const id = incidentId(cluster, "node-down", "node a2", "i1")
    expect(waiting(desk.pager).map(({ notification }) => notification.dedupKey)).toEqual([`${cluster}:${id}`])
  })

  it("an answer that comes after that changes nothing", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    desk.pager = observe(desk.pager, desk, desk.setting, desk.now)
    const later = wallTime(desk.now + groupWaitMs)
    desk.pager = observe(desk.pager, desk, desk.setting, later)
    const { pager, due } = takeDue(desk.pager, one.receivers, desk.setting, later)
    const [first] = due
    if (first === undefined) throw new Error("one notification")
    const back = observe(pager, { ...desk, witness: "reachable" }, desk.setting, later)
    const result = resultAt(later, { kind: "transient", reason: "timeout" })
    const done = settled(back, first, result, desk.setting)
    expect([done.ending, waiting(done.pager)]).toEqual(["not-told", []])
  })
})

describe("delivery", () => {
  it("is repeated with growing delays, and finally given up", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    desk.answer = { kind: "transient", reason: "no route" }
    desk.run(90 * 3_600_000, 60_000)
    const endings = desk.sent.map((line) => line.split(" ").at(-1))
    expect(endings.filter((each) => each === "given-up").length).toBeGreaterThan(0)
    expect(endings.slice(0, 5)).toEqual(["again", "again", "again", "again", "again"])
  })

  it("an incident that ends before its first notification was tried is not sent at all", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    desk.run(1_000)
    desk.events = [...desk.events, event("node-up")]
    expect(desk.run(600_000).sent).toEqual([])
  })

  it("a receiver that fails delays no other, and its notifications stay in order", () => {
    const desk = new Desk(file(webhook("ops") + webhook("chat")))
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    desk.run(groupWaitMs + 1_000)
    expect(desk.sent.toSorted()).toEqual([
      "chat trigger node a2 is down told",
      "ops trigger node a2 is down told",
    ])
    desk.events = [...desk.events, event("service-failed", "pump"), event("service-failed", "valve")]
    desk.now = wallTime(desk.now + groupWaitMs)
    desk.pager = observe(desk.pager, desk, desk.setting, desk.now)
    desk.now = wallTime(desk.now + groupWaitMs)
    desk.pager = observe(desk.pager, desk, desk.setting, desk.now)
    const first = takeDue(desk.pager, file(webhook("ops")).receivers, desk.setting, desk.now)
    expect(first.due).toHaveLength(1)
    const busy = takeDue(first.pager, file(webhook("ops")).receivers, desk.setting, desk.now)
    expect(busy.due, "the receiver has not answered yet").toEqual([])
  })

  it("a receiver that is removed from the file gets nothing more", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    desk.answer = { kind: "transient", reason: "no route" }
    desk.run(groupWaitMs + 1_000)
    expect(waiting(desk.pager)).toHaveLength(1)
    const { pager, due } = takeDue(desk.pager, [], desk.setting, wallTime(desk.now + 3_600_000))
    expect([waiting(pager), due]).toEqual([[], []])
  })

  it("a service's own id is kept for later notifications, and dropped when the service refuses it", () => {
    const desk = new Desk()
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    desk.answer = { kind: "delivered", reason: "status 200", reference: "m-1" }
    desk.run(groupWaitMs + 1_000)
    const [attempt] = desk.attempts
    if (attempt === undefined) throw new Error("one attempt")
    expect(referenceOf(desk.pager, attempt.queued.notification)).toBe("m-1")
    const refused: Outcome = { kind: "transient", reason: "message deleted", reference: null }
    const { pager } = settled(desk.pager, attempt, resultAt(desk.now, refused), desk.setting)
    expect(referenceOf(pager, attempt.queued.notification)).toBeUndefined()
  })

  it("[A8] a receiver that only asks for pauses is an incident for the others, which get its notifications too", () => {
    const desk = new Desk(file(`${webhook("ops")}${webhook("chat")}\n[[route]]\nreceivers = ["ops"]\n`))
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    const throttled: Outcome = { kind: "throttled", reason: "status 429", retryAfterMs: 3_600_000 }
    desk.answers = { ops: throttled }
    desk.run(groupWaitMs + undeliveredMs - 1_000)
    expect(desk.sent).toEqual(["ops trigger node a2 is down again"])
    desk.run(groupWaitMs + 2_000)
    expect(desk.sent.slice(1).toSorted()).toEqual([
      "chat trigger node a2 is down told",
      "chat trigger receiver ops does not accept notifications told",
    ])
    desk.witness = "reachable"
    desk.run(60_000)
    expect(desk.sent.slice(3), "the witness watches the receivers again").toEqual([
      "chat resolve receiver ops does not accept notifications told",
    ])
  })

  it("an Alertmanager gets an open incident repeatedly, and its end", () => {
    const desk = new Desk(
      file('[[receiver]]\nname = "am"\nkind = "alertmanager"\nurl = "http://10.0.0.9:9093"\n'),
    )
    Object.assign(desk, { witness: "none", events: [event("node-down")] })
    desk.run(groupWaitMs + 310_000)
    expect(desk.sent.length).toBeGreaterThanOrEqual(6)
    expect(new Set(desk.sent)).toEqual(new Set(["am trigger node a2 is down told"]))
    desk.events = [...desk.events, event("node-up")]
    desk.run(400_000)
    expect(desk.sent.at(-1)).toBe("am resolve node a2 is down told")
    const reported = desk.sent.length
    expect(desk.run(600_000).sent).toHaveLength(reported)
  })
})

describe("the file", () => {
  it.each([
    ["", { kind: "ok" }],
    [webhook("ops"), { kind: "ok" }],
    ["[[receiver]]\nname = 1", { kind: "error", error: expect.stringMatching(/^\d+:\d+: /) }],
    ["receiver =", { kind: "error" }],
    [
      '[[receiver]]\nname = "x"\nkind = "slack"\nurl = "http://169.254.169.254/sEcReT"',
      { kind: "error", error: expect.not.stringContaining("sEcReT") },
    ],
  ])("%o", (text, result) => {
    expect(readAlertFile(text)).toMatchObject(result)
  })
})

it("[A25] a member that leaves the lost witness to a peer pages it 30 s later", () => {
  const desk = new Desk()
  desk.witness = "away"
  desk.leavesWitnessToPeer = true
  desk.events = [event("witness-unreachable")]
  expect(desk.run(60_000).sent).toEqual([])
  expect(desk.run(10_000).sent).toEqual(["ops trigger node a2 cannot reach the witness told"])
})

it.each([
  ["away", "paging"],
  ["reachable", "reachable"],
] as const)("[A14] a new coordinator that has not tried the witness leaves it %s", (witness, mode) => {
  const desk = new Desk()
  desk.witness = witness
  const { pager, setting, now } = desk.run(heldGraceMs)
  const seen: Observation = {
    witness: "reachable",
    isWitnessUntried: true,
    hasVoice: true,
    recoveries: [],
    events: [],
  }
  expect(observe(pager, seen, setting, now).mode).toBe(mode)
})
