import { describe, expect, it } from "vitest"
import { incarnation, nodeId, siteId } from "../../../../protocol/units.ts"
import type { ProblemReport, ReportedProblem } from "../../../../protocol/witness/reported-problems.ts"
import { explain } from "../../../../worker/alert-service/overview.ts"
import { noEvidence } from "../../../../worker/portable/alerts/evidence.ts"
import { isFlapping } from "../../../../worker/portable/alerts/flapping.ts"
import { acknowledged, resolvedBy } from "../../../../worker/portable/alerts/incidents.ts"
import { withProblems } from "../../../../worker/portable/alerts/problems.ts"
import { isContradicted, withIncident } from "../../../../worker/portable/alerts/router.ts"
import { sentenceOf } from "../../../../worker/portable/alerts/sentences.ts"
import { circumstances, Router, receiverToml, signal } from "./alert-builder.ts"

const site = siteId("north")
const places = { nodes: [1, 2].map((id) => ({ node: nodeId(id), name: `a${id}`, site })) }

function problem(kind: string | undefined, subject: string, more = {}): ReportedProblem {
  return { kind, subject, text: "as in the status", fix: "Repair it.", since_ms: 0, lasting: true, ...more }
}

function list(router: Router, open: ReportedProblem[], more: Partial<ProblemReport> = {}): Router {
  const report = { open, complete: true, outages: [], impact: "web runs on a1.", ...more }
  const evidence = withProblems(noEvidence, [{ site, report, at: router.now, changedAt: router.now }], places)
  router.circumstances = { ...router.circumstances, evidence }
  router.take()
  // The same list again would cost no write.
  expect(isContradicted(router.state, evidence)).toBe(false)
  return router
}

const web = (kind: string) => signal(kind, "web", { site })
const a1 = (kind: string) => signal(kind, "a1", { site, node: "a1" })
const sent = (router: Router) => router.sent.map(({ action, incidents }) => `${action} ${incidents[0].kind}`)
const unable = problem("service-unable", "web")

describe("[A23] incidents agree with the list of problems", () => {
  it.each([false, true])(
    "a problem pages once and lasts until its repair (with an event: %s)",
    (hasEvent) => {
      const router = new Router()
      if (hasEvent) router.take(web("service-unable"))
      list(router, [unable]).wait(3_000)
      expect(sent(router)).toEqual(["trigger service-unable"])
      expect(router.sent[0]?.incidents[0]).toMatchObject({ impact: "web runs on a1.", remedy: "Repair it." })
      list(router, []).wait(31)
      expect(sent(router)).toEqual(["trigger service-unable", "resolve service-unable"])
    },
  )

  it.each(["before", "after"])(
    "a down service stays one outage if its new site's event comes %s the old site's list",
    (order) => {
      const router = new Router()
      const listAt = (where: string | undefined, lasting: boolean): Router => {
        const lists = ["north", "south"].map((name) => {
          const open = name === where ? [problem("service-down", "web", { lasting })] : []
          const report = { open, complete: true, outages: [], impact: "" }
          return { site: siteId(name), report, at: router.now, changedAt: router.now }
        })
        const evidence = withProblems({ ...noEvidence, isEachEventNew: true }, lists, places)
        router.circumstances = { ...router.circumstances, evidence }
        return router.take()
      }
      listAt("north", true).wait(60)
      for (const to of ["south", "north"]) {
        const event = signal("service-down", "web", { site: to })
        if (order === "before") router.take(event)
        listAt(undefined, false).wait(1)
        if (order === "after") router.take(event)
        listAt(to, false).wait(40)
        listAt(to, true).wait(20)
      }
      expect(sent(router)).toEqual(["trigger service-down"])
      listAt(undefined, false).wait(31)
      expect(sent(router)).toEqual(["trigger service-down", "resolve service-down"])
    },
  )

  describe.each(["service-down", "service-failed"])("at the witness, %s", (kind) => {
    function post(router: Router, open: ReportedProblem[], isRunning = false): Router {
      const report = { open, complete: true, outages: [], impact: "" }
      const lists = [{ site, report, at: router.now, changedAt: router.now }]
      const standing = () => (isRunning ? "ended" : "unknown")
      const idleServices = isRunning ? [] : ["web"]
      const evidence = withProblems(
        { ...noEvidence, standing, idleServices, isEachEventNew: true },
        lists,
        places,
      )
      router.circumstances = { ...router.circumstances, evidence }
      return router.take()
    }

    describe.each([
      ["no site holds its ticket", problem("mandate-lost", "main/north", { lasting: false })],
      ["it is starting", problem(undefined, "web", { lasting: false })],
      ["it waits for a retry", problem("service-down", "web", { lasting: false })],
    ])("lasts while %s", (_, transition) => {
      it.each([
        ["runs", /^service web is no longer/],
        ["is stopped by an operator", /^closed, but the service is not known to run/],
      ])("until it %s", (end, words) => {
        const router = new Router()
        post(router, [problem(kind, "web")]).wait(60)
        post(router, [transition]).wait(120)
        expect(sent(router)).toEqual([`trigger ${kind}`])
        post(
          router,
          [problem(undefined, "web", { planned: end !== "runs", lasting: false })],
          end === "runs",
        ).wait(31)
        expect(sent(router)).toEqual([`trigger ${kind}`, `resolve ${kind}`])
        expect(router.sent.map(({ incidents }) => sentenceOf(incidents[0]))[1]).toMatch(words)
      })
    })

    it("ends after an operator's stop, although another service has a problem", () => {
      const router = new Router()
      router.take(web(kind)).wait(61)
      post(router, [problem("service-down", "db")]).wait(31)
      expect(router.state.incidents.get(`${kind} service web`)?.phase).toBe("resolved")
    })
  })

  it("a restart of the reporter neither resolves nor repeats a page", () => {
    const router = new Router()
    list(router, [unable]).wait(60)
    list(router, [], { complete: false }).wait(60)
    list(router, [{ ...unable, lasting: false }]).wait(60)
    list(router, [unable]).wait(60)
    expect(sent(router)).toEqual(["trigger service-unable"])
  })

  it("a healthy status ends an incident whose last event was lost, unless it would not show it", () => {
    const router = new Router().take(web("service-alone"), a1("machine-fault"))
    list(router, []).wait(120)
    expect(router.incident("service-alone").phase).toBe("open")
    list(router, []).wait(31)
    expect(router.incident("service-alone").phase).toBe("resolved")
    expect(router.incident("machine-fault").phase).toBe("open")
  })

  it.each(["service-exposed"])("a healthy status also ends %s", (kind) => {
    const router = new Router().take(web(kind))
    list(router, []).wait(120)
    list(router, []).wait(31)
    expect(sent(router)).toEqual([`trigger ${kind}`, `resolve ${kind}`])
  })

  it.each([
    ["alone", [problem(undefined, "web")], ["trigger site-degraded"]],
    ["of a newer agent", [problem("not-invented-yet", "web")], ["trigger site-degraded"]],
    ["beside its cause", [problem(undefined, "web"), unable], ["trigger service-unable"]],
    [
      "beside a node that is being patched",
      [problem(undefined, "web"), problem("node-down", "a2", { planned: true, lasting: false })],
      [],
    ],
    ["planned", [problem(undefined, "web", { planned: true })], []],
    ["new", [problem(undefined, "web", { lasting: false })], []],
  ])("a problem without an incident of its own: %s", (_, open, expected) => {
    const router = new Router()
    list(router, open).wait(600)
    expect(sent(router)).toEqual(expected)
  })

  it("a failing check that has no result after a restart is neither resolved nor paged again", () => {
    const router = new Router()
    list(router, [problem("check-failing", "a1/disk")]).wait(60)
    list(router, [problem(undefined, "a1/disk")]).wait(600)
    expect(sent(router)).toEqual(["trigger check-failing"])
  })

  it("a restart of its node does not make a listed incident flap", () => {
    const report = { open: [], complete: false, outages: [], impact: "" }
    const router = list(new Router(), [unable])
    const lists = [{ site, report, at: router.now, changedAt: router.now }]
    const evidence = withProblems({ ...noEvidence, standing: () => "restarted" }, lists, places)
    expect(isContradicted(router.state, evidence)).toBe(false)
  })

  it.each([
    ["check-failing", "an event", "unknown", "unknown"],
    ["check-failing", "an event", "restarted", "restarted"],
    ["check-failing", "only the list", "unknown", "ended"],
    ["replica-fault", "an event", "unknown", "ended"],
  ] as const)("after a downgrade, %s from %s, otherwise %s, is %s", (kind, origin, other, expected) => {
    const incident = list(new Router(), [problem(kind, "a1/disk")]).incident(kind)
    expect(incident.listedBy).toBe("site north")
    const event = { node: nodeId(1), incarnation: incarnation(1), event: 1 }
    const { standing } = withProblems({ ...noEvidence, standing: () => other }, [], places)
    expect(standing({ ...incident, reported: origin === "an event" ? event : undefined })).toBe(expected)
  })

  it("one failing check does not hide the next, and a removal is no repair", () => {
    const router = new Router()
    const checks = ["a1/disk", "a1/backup"].map((name) => problem("check-failing", name))
    list(router, checks.slice(0, 1)).wait(25)
    expect(list(router, checks).wait(30)).toEqual(["pager trigger: check a1/backup is failing"])
    router.take(signal("check-passing", "a1/disk", { site, cause: "removed" })).wait(60)
    expect(router.sent.slice(2).map(({ incidents }) => incidents[0].closure)).toEqual(["removed"])
  })

  it("a removal is no repair if the list is ahead of the event either", () => {
    const router = new Router()
    list(router, [problem("check-failing", "a1/disk")]).wait(25)
    list(router, [])
      .take(signal("check-passing", "a1/disk", { site, cause: "removed" }))
      .wait(60)
    expect(router.sent.at(-1)?.incidents[0].closure).toBe("removed")
  })

  it("a new problem does not complete the wait of an earlier one", () => {
    const router = new Router()
    list(router, [problem(undefined, "web")]).wait(5)
    list(router, [problem(undefined, "db", { lasting: false })]).wait(60)
    expect(sent(router)).toEqual([])
  })

  it("the retries of a service that is down do not delay its resolution", () => {
    const router = new Router()
    for (let retry = 0; retry < 4; retry += 1) {
      list(router.take(web("service-down")), [problem("service-down", "web")]).wait(20)
      list(router, [problem("service-failed", "web", { lasting: false })]).wait(1)
    }
    list(router, []).wait(31)
    expect(sent(router)).toEqual(["trigger service-down", "resolve service-down"])
  })

  it("the next post does not undo an operator's resolution", () => {
    const router = new Router()
    list(router, [unable]).wait(60)
    const { state, circumstances: around, now } = router
    const { id } = router.incident("service-unable")
    router.apply(withIncident(state, (each) => resolvedBy(each, "root", now), id, around, now)).wait(30)
    list(router, [unable]).wait(600)
    expect(sent(router)).toEqual(["trigger service-unable", "resolve service-unable"])
  })
})

describe("[A24] an outage that is over before its page", () => {
  const crash = (router: Router) => {
    router.take(web("service-failed")).wait(2)
    router.take(web("service-started")).wait(40)
  }

  it.each([1, 6])("%i crashes give one page and one resolution", (crashes) => {
    const router = new Router()
    for (let count = 0; count < crashes; count += 1) crash(router)
    router.wait(90)
    expect(sent(router)).toEqual(["trigger service-failed", "resolve service-failed"])
    expect(router.sent[0]?.incidents[0].isClearing).toBe(true)
  })

  it("is resolved after the `clear` of the operator's rule", () => {
    const router = new Router(circumstances(`[kind.service-failed]\nclear = "5s"\n${receiverToml("pager")}`))
    crash(router)
    expect(sent(router)).toEqual(["trigger service-failed", "resolve service-failed"])
  })

  it("is sent after a long group_wait too", () => {
    const router = new Router(circumstances(`group_wait = "10m"\n${receiverToml("pager")}`))
    crash(router)
    router.wait(900)
    expect(sent(router)).toEqual(["trigger service-failed", "resolve service-failed"])
  })

  it("pages again if it returns and lasts", () => {
    const router = new Router()
    crash(router)
    router.take(web("service-failed")).wait(600)
    expect(sent(router)).toEqual([
      "trigger service-failed",
      "resolve service-failed",
      "trigger service-failed",
    ])
    expect(router.sent[2]?.incidents[0].isClearing).toBeUndefined()
  })

  function acknowledge(router: Router): Router {
    const { state, now } = router
    const { id } = router.incident("service-failed")
    return router.apply(
      withIncident(state, (each) => acknowledged(each, "ann", now), id, router.circumstances, now),
    )
  }

  it("keeps an acknowledgement that was given during the return that lasts", () => {
    const router = new Router()
    crash(router)
    router.take(web("service-failed")).wait(10)
    acknowledge(router).wait(600)
    router.take(web("service-down")).wait(20_000)
    expect(sent(router)).toEqual(["trigger service-failed", "acknowledge service-failed"])
    expect(router.incident("service-failed").acknowledged?.by).toBe("ann")
  })

  it("pages a lasting return if it was acknowledged while it was over", () => {
    const router = new Router()
    crash(router)
    acknowledge(router).take(web("service-failed")).wait(600)
    expect(sent(router).slice(-2)).toEqual(["resolve service-failed", "trigger service-failed"])
  })

  it.each([
    [[{ kind: "node-down", subject: "a1" }], 1, 2],
    [[], 2, 0],
    [[], 3, 2],
  ])("a node is sent if it took a service along (%j), or drops out often (%i)", (outages, times, count) => {
    const router = new Router()
    for (let time = 0; time < times; time += 1) {
      list(router.take(a1("node-down")), [], { outages }).wait(3)
      router.take(a1("node-up")).wait(40)
    }
    router.wait(3_600)
    expect(sent(router)).toEqual(["trigger node-down", "resolve node-down"].slice(0, count))
  })
})

describe("[A25] one outage pages a receiver once", () => {
  it("a route that matches only the second kind still gets it", () => {
    const routes = `[[route]]\nmatch = ['kind="service-down"']\nreceivers = ["pager"]\ncontinue = true\n[[route]]\nreceivers = ["chat"]\n`
    const router = new Router(circumstances(receiverToml("pager") + receiverToml("chat") + routes))
    expect(router.take(web("service-failed"), web("service-down")).wait(600)).toEqual([
      "chat trigger: service web has failed",
      "pager trigger: service web is down",
    ])
  })

  it.each([
    [5, ["trigger site-restarted", "resolve site-restarted"]],
    [60, ["trigger site-silent", "resolve site-silent"]],
  ])("a blackout that ends %i s after the site was found silent", (seconds, expected) => {
    const router = new Router()
    router.take(signal("site-silent", site, { site })).wait(seconds)
    router.take(signal("site-back", site, { site })).wait(2)
    router.take(signal("site-restarted", site, { site })).wait(600)
    expect(sent(router)).toEqual(expected)
  })

  it.each([
    [2, "not sent: it ended before `group_wait` had passed"],
    [600, "not sent: it ended while it was held back"],
  ])("the history of an unsent incident that lasted %i s has the reason", (seconds, reason) => {
    const router = new Router()
    router.take(signal("voice-lost", site, { site }), a1("node-down")).wait(seconds)
    router.take(a1("node-up")).wait(60)
    expect(router.incident("node-down").notes.at(-1)?.text).toBe(reason)
  })

  it("the explanation of an unsent incident names the page that covers it", () => {
    const router = new Router()
    router.take(web("service-failed"), web("service-down")).wait(600)
    const { incidents, groups } = router.state
    const known = { incidents: [...incidents.values()], groups: [...groups.values()], notifications: [] }
    expect(
      explain(router.incident("service-down"), { ...router.circumstances, ...known, now: router.now }),
    ).toMatchObject({
      now: [{ text: expect.stringMatching(/^part of the same outage as .*web has failed/) }],
    })
  })

  it("a blackout shares its page with a node that stays away, and delays no later page", () => {
    const router = new Router()
    router.take(a1("node-down"), signal("site-restarted", site, { site })).wait(20)
    expect(router.sent.map(({ incidents }) => incidents.length)).toEqual([2])
    const later = new Router()
    later.take(signal("site-restarted", site, { site })).wait(20)
    expect(later.take(a1("node-down")).wait(10)).toEqual(["pager trigger: node a1 is down"])
  })

  it.each([
    [0, []],
    [5, ["trigger node-down", "resolve node-down"]],
  ])("an owner is briefly missing %i s after its site's silence", (delay, expected) => {
    const router = new Router()
    router.take(signal("site-silent", site, { site })).wait(100)
    router.take(signal("site-back", site, { site })).wait(delay)
    list(router.take(a1("node-down")), [], { outages: [{ kind: "node-down", subject: "a1" }] }).wait(4)
    router.take(a1("node-up")).wait(600)
    expect(sent(router).filter((line) => line.endsWith("node-down"))).toEqual(expected)
  })

  it.each([
    [30, 0],
    [50, 2],
  ])("a member that reaches the witness %i s after its coordinator causes %i messages", (delay, count) => {
    const router = new Router()
    router.circumstances = { ...router.circumstances, evidence: { ...noEvidence, isEachEventNew: true } }
    const queued = a1("witness-unreachable")
    router.wait(60)
    router.take(queued).wait(delay)
    router.take(a1("witness-reachable")).wait(60)
    expect(sent(router)).toHaveLength(count)
  })

  it.each([
    [2, []],
    [20, ["trigger node-down", "resolve node-down"]],
  ])("[A24] a lost node is reported %i s late, and is back 3 s after that", (delay, expected) => {
    const router = new Router()
    router.circumstances = { ...router.circumstances, evidence: { ...noEvidence, isEachEventNew: true } }
    const lost = a1("node-down")
    const queued = { ...lost, event: { ...lost.event, at: router.now } }
    router.wait(delay)
    router.take(queued).wait(3)
    router.take(a1("node-up")).wait(600)
    expect(sent(router)).toEqual(expected)
  })

  it("a lost quorum speaks for the warnings that come with it", () => {
    const router = new Router()
    router.take(signal("site-degraded", site, { site }), a1("witness-unreachable")).wait(3)
    router.take(signal("voice-lost", site, { site })).wait(600)
    expect(sent(router)).toEqual(["trigger voice-lost"])
  })

  it("a lost quorum speaks for the lost node, which is sent if it outlasts it", () => {
    const router = new Router()
    router.take(a1("node-down")).wait(5)
    router.take(signal("voice-lost", site, { site })).wait(600)
    expect(sent(router)).toEqual(["trigger voice-lost"])
    router.take(signal("voice-gained", site, { site })).wait(60)
    expect(sent(router)).toEqual(["trigger voice-lost", "trigger node-down", "resolve voice-lost"])
  })
})

it.each([
  [5, false],
  [40, true],
])("[A6] a service was alone twice for %i s, so its third time is flapping: %s", (seconds, flaps) => {
  const router = new Router()
  for (let count = 0; count < 2; count += 1) {
    router.take(web("service-alone")).wait(seconds)
    router.take(web("service-in-sync")).wait(60)
  }
  router.take(web("service-alone")).wait(40)
  expect(isFlapping(router.incident("service-alone"), router.now)).toBe(flaps)
  expect(router.incident("service-alone").count).toBe(flaps ? 3 : 1)
})
