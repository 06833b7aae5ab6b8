import { describe, expect, it } from "vitest"
import { wallTime } from "../../../../protocol/units.ts"
import { noEvidence } from "../../../../worker/portable/alerts/evidence.ts"
import { incidentId } from "../../../../worker/portable/alerts/incident.ts"
import { acknowledged, resolvedBy } from "../../../../worker/portable/alerts/incidents.ts"
import { recheckGroups, reroute, withIncident } from "../../../../worker/portable/alerts/router.ts"
import { rehearse } from "../../../../worker/portable/alerts/rules/rehearsal.ts"
import { supersede } from "../../../../worker/portable/alerts/supersession.ts"
import type { Silence } from "../../../../worker/portable/alerts/suppression.ts"
import { circumstances, Router, receiverToml, signal } from "./alert-builder.ts"

const pager = receiverToml("pager")
const down = (node: string, place = {}) => signal("node-down", node, { site: "north", node, ...place })
const up = (node: string) => signal("node-up", node, { site: "north", node })

function acknowledge(router: Router, kind: string): Router {
  const change = (incident: Parameters<typeof acknowledged>[0]) => acknowledged(incident, "ann", router.now)
  const { id } = router.incident(kind)
  return router.apply(withIncident(router.state, change, id, router.circumstances, router.now))
}

function notes(router: Router, kind: string): string {
  return router
    .incident(kind)
    .notes.map(({ text }) => text)
    .join("; ")
}

describe("[A6] incidents", () => {
  it("have an id from cluster, kind, subject and cause, the same for every reporter", () => {
    const router = new Router().take(down("a2", { cause: "i3" }))
    const { id } = router.incident("node-down")
    expect(id).toBe(incidentId("grid", "node-down", "node a2", "i3"))
    router.take(down("a2", { cause: "i3", detail: "by another" }))
    expect(router.state.incidents.size).toBe(1)
    expect(incidentId("grid", "node-down", "node a2", "i4")).not.toBe(id)
  })

  it("a condition that ends before `for` has passed is not sent, and a note says why", () => {
    const router = new Router(circumstances(`[kind.node-down]\nfor = "10s"\n${pager}`)).take(down("a2"))
    expect(router.wait(9)).toEqual([])
    router.take(up("a2"))
    expect(router.wait(600)).toEqual([])
    expect(notes(router, "node-down")).toContain("it ended before its `for` duration")
  })

  it("a condition that keeps coming back must stay away longer each time before it is resolved", () => {
    const router = new Router().take(down("a2"))
    expect(router.wait(15)).toEqual(["pager trigger: node a2 is down"])
    for (let flap = 0; flap < 5; flap += 1) {
      router.take(up("a2"))
      router.wait(20)
      router.take(down("a2"))
      router.wait(60)
    }
    router.take(up("a2"))
    expect(router.wait(600), "the required time has grown to half an hour").toEqual([])
    expect(router.incident("node-down")).toMatchObject({ count: 6, phase: "clearing" })
    expect(router.wait(1_500)).toEqual(["pager resolve: node a2 is down (6 times)"])
  })

  it("an unknown kind is sent if its severity requires it, and resolves automatically", () => {
    const router = new Router().take(signal("flux-lost", "x", { severity: "critical" }))
    router.take(signal("flux-noted", "x", { severity: "info" }))
    expect(router.wait(20)).toEqual(["pager trigger: cluster x flux lost"])
    expect(router.wait(900)).toEqual(["pager resolve: cluster x flux lost"])
  })

  it("an operator can resolve an incident, and the next event opens it again", () => {
    const router = new Router().take(down("a2"))
    router.wait(20)
    const { id } = router.incident("node-down")
    const change = (incident: Parameters<typeof resolvedBy>[0]) => resolvedBy(incident, "ann", router.now)
    router.apply(withIncident(router.state, change, id, router.circumstances, router.now))
    expect(router.sent.at(-1)?.action).toBe("resolve")
    router.take(down("a2"))
    expect(router.wait(20)).toEqual(["pager trigger: node a2 is down (2 times)"])
  })
})

describe("[A9] groups", () => {
  it("incidents of one kind and site are one notification, another site has its own", () => {
    const router = new Router().take(
      down("a1"),
      down("a2"),
      signal("node-down", "b1", { site: "south", node: "b1" }),
    )
    expect(router.wait(20)).toEqual([
      "pager trigger: node a1 is down, node a2 is down",
      "pager trigger: node b1 is down",
    ])
  })

  it("repeats until an acknowledgement, which is sent too", () => {
    const router = new Router().take(down("a1"))
    router.wait(20)
    expect(router.wait(14_400)).toEqual(["pager trigger: node a1 is down"])
    expect(router.sent.at(-1)).toMatchObject({ repeat: 1 })
    acknowledge(router, "node-down")
    expect(router.sent.at(-1)).toMatchObject({ action: "acknowledge" })
    expect(router.wait(100_000)).toEqual([])
  })

  it("escalation continues until an acknowledgement", () => {
    const toml = `[[route]]\nreceivers = ["pager"]\nescalation = "boss"\n[[escalation]]\nname = "boss"\n
[[escalation.step]]\nafter = "5m"\nreceivers = ["boss"]\n[[escalation.step]]\nafter = "15m"\nreceivers = ["boss"]\n
${pager}${receiverToml("boss")}`
    const router = new Router(circumstances(toml)).take(down("a1"))
    expect(router.wait(299)).toEqual(["pager trigger: node a1 is down"])
    expect(router.wait(2)).toEqual(["boss trigger: node a1 is down"])
    expect(router.sent.at(-1)).toMatchObject({ escalation: 1 })
    acknowledge(router, "node-down")
    expect(router.wait(3_600)).toEqual([])
    expect(notes(router, "node-down")).toContain("escalation step 2: not sent: it was already acknowledged")
    router.take(up("a1"))
    expect(router.wait(60).toSorted()).toEqual([
      "boss resolve: node a1 is down",
      "pager resolve: node a1 is down",
    ])
  })

  it("the first matching route is used, with `continue` also later ones", () => {
    const toml = `[[route]]\nmatch = ['severity="critical"']\nreceivers = ["pager"]\ncontinue = true\n
[[route]]\nmatch = ['site=~"no.*"', 'kind!="site-silent"']\nreceivers = ["chat"]\n${pager}${receiverToml("chat")}`
    const router = new Router(circumstances(toml)).take(down("a1"))
    router.take(signal("clock-out-of-bounds", "b1", { site: "south", node: "b1" }))
    expect(router.wait(120).toSorted()).toEqual([
      "chat trigger: node a1 is down",
      "pager trigger: node a1 is down",
    ])
    expect(notes(router, "clock-out-of-bounds")).toContain("not sent: no route matches")
  })

  it("a failing receiver does not get the incident about itself, the others do", () => {
    const toml = `[[route]]\nreceivers = ["pager"]\n${pager}${receiverToml("chat")}`
    const router = new Router(circumstances(toml)).take(signal("receiver-failing", "pager"))
    expect(router.wait(20)).toEqual(["chat trigger: receiver pager does not accept notifications"])
  })

  it("while the only receiver of a route fails, the others get its incidents, also those it missed", () => {
    const toml = `[[route]]\nreceivers = ["pager"]\n${pager}${receiverToml("chat")}`
    const router = new Router(circumstances(toml)).take(down("a1"))
    expect(router.wait(180)).toEqual(["pager trigger: node a1 is down"])
    router.take(signal("receiver-failing", "pager"))
    expect(router.wait(20).toSorted()).toEqual([
      "chat trigger: node a1 is down",
      "chat trigger: receiver pager does not accept notifications",
    ])
    router.take(signal("service-failed", "pump", { site: "north" }))
    expect(router.wait(20).toSorted()).toEqual([
      "chat trigger: service pump has failed",
      "pager trigger: service pump has failed",
    ])
    router.take(signal("receiver-works", "pager"))
    router.wait(60)
    router.take(signal("service-failed", "valve", { site: "south" }))
    expect(router.wait(20)).toEqual(["pager trigger: service valve has failed"])
  })

  it("a route without receivers notifies nobody", () => {
    const toml = `[[route]]\nmatch = ['kind="node-down"']\nreceivers = []\n[[route]]\nreceivers = ["pager"]\n${pager}`
    const router = new Router(circumstances(toml)).take(down("a1"))
    expect(router.wait(3_600)).toEqual([])
    expect(notes(router, "node-down")).toContain("not sent: its route has no receivers")
  })

  it("after new rules only incidents that were not sent yet are routed again", () => {
    const router = new Router().take(down("a1"))
    router.wait(20)
    router.take(signal("site-silent", "south", { site: "south" }))
    router.circumstances = circumstances(`[[route]]\nreceivers = ["chat"]\n${pager}${receiverToml("chat")}`)
    router.apply(reroute(router.state, router.circumstances, router.now))
    expect(router.wait(20).toSorted()).toEqual([
      "chat trigger: node a1 is down",
      "chat trigger: site south is silent: none of its nodes reaches the witness",
    ])
  })
})

describe("[A10] an incident that is not sent has a reason", () => {
  const silence = (match: string, seconds: number, from: number): Silence => ({
    id: "s1",
    kind: "silence",
    match: [{ label: "node", operator: "=", value: match }],
    author: "ann",
    reason: "new disk",
    startsAt: wallTime(from),
    endsAt: wallTime(from + seconds * 1_000),
  })

  it("a silence holds an incident back until it ends", () => {
    const router = new Router()
    router.circumstances = circumstances(pager, [silence("a2", 600, router.now)])
    router.take(down("a2"))
    expect(router.wait(599)).toEqual([])
    expect(notes(router, "node-down")).toContain("silence s1 by ann: new disk")
    expect(router.wait(2)).toEqual(["pager trigger: node a2 is down"])
  })

  it("ending a silence early sends the incident immediately", () => {
    const router = new Router()
    router.circumstances = circumstances(pager, [silence("a2", 6_000, router.now)])
    router.take(down("a2"))
    router.wait(30)
    router.circumstances = circumstances(pager, [])
    router.apply(recheckGroups(router.state, router.circumstances, router.now))
    expect(router.sent.map(({ action }) => action)).toEqual(["trigger"])
  })

  it("a silent site explains incidents about its nodes and its reachability, but not dual activity", () => {
    const router = new Router().take(signal("site-silent", "north", { site: "north" }), down("a1"))
    router.take(signal("site-unreachable", "north", { site: "south", peer: "north" }))
    router.take(signal("dual-active", "pump", { site: "north" }))
    expect(router.wait(120).toSorted()).toEqual([
      "pager trigger: service pump was active on two nodes (split brain)",
      "pager trigger: site north is silent: none of its nodes reaches the witness",
    ])
    expect(notes(router, "node-down")).toContain("inhibited by")
    router.take(signal("site-back", "north", { site: "north" }))
    expect(router.wait(60)).toContain("pager trigger: node a1 is down")
  })

  it("two sites that cannot reach each other are one incident", () => {
    const router = new Router().take(signal("site-unreachable", "south", { site: "north", peer: "south" }))
    router.take(signal("site-unreachable", "north", { site: "south", peer: "north" }))
    expect(router.wait(300)).toEqual([
      "pager trigger: sites north and south reach the witness but not each other",
    ])
    router.take(signal("site-reachable", "south", { site: "north", peer: "south" }))
    router.take(signal("site-reachable", "north", { site: "south", peer: "north" }))
    expect(router.wait(60)).toEqual([
      "pager resolve: sites north and south reach the witness but not each other",
    ])
  })

  it("an operator's rule inhibits too", () => {
    const toml = `[[inhibit]]\nsource = ['kind="fence-failed"']\ntarget = ['kind="service-blocked"']\nequal = ["site"]\n${pager}`
    const router = new Router(circumstances(toml))
    router.take(signal("fence-failed", "a1", { site: "north", node: "a1" }))
    router.take(
      signal("service-blocked", "pump", { site: "north" }),
      signal("service-blocked", "valve", { site: "south" }),
    )
    expect(router.wait(30).toSorted()).toEqual([
      "pager trigger: node a1 could not be fenced",
      "pager trigger: service valve is blocked: it may still run on another node",
    ])
  })

  it("an incident outside the active times is sent when they begin, if it is still open", () => {
    const toml = `[[route]]\nreceivers = ["pager"]\nactive = ["office"]\n
[[time]]\nname = "office"\ndays = ["mon"]\nfrom = "08:00"\nto = "18:00"\nzone = "Europe/Berlin"\n${pager}`
    const router = new Router(circumstances(toml))
    router.now = wallTime(Date.UTC(2026, 10, 23, 6, 0, 0))
    router.take(down("a1"))
    expect(router.wait(3_500), "06:58 UTC is 07:58 in Berlin").toEqual([])
    expect(notes(router, "node-down")).toContain("outside the route's active times (office)")
    expect(router.wait(500)).toEqual(["pager trigger: node a1 is down"])
  })

  it("a time that spans midnight belongs to the day on which it begins", () => {
    const toml = `[[route]]\nreceivers = ["pager"]\nmuted = ["night"]\n
[[time]]\nname = "night"\ndays = ["mon"]\nfrom = "22:00"\nto = "06:00"\n${pager}`
    const router = new Router(circumstances(toml))
    router.now = wallTime(Date.UTC(2026, 10, 24, 5, 0, 0))
    router.take(down("a1"))
    expect(router.wait(3_000), "05:50 on Tuesday is still Monday's night").toEqual([])
    expect(router.wait(1_200)).toEqual(["pager trigger: node a1 is down"])
  })
})

describe("a rehearsal", () => {
  it("knows which of two events of one node was the later one", () => {
    const link = (id: string, kind: string, recordedAt: number) => {
      return { ...signal(kind, "a1-a2 link 1").event, id, recordedAt: wallTime(recordedAt) }
    }
    const events = [link("1:1-1-5", "link-up", 1_000), link("1:1-1-4", "link-down", 2_000)]
    expect(rehearse(events, circumstances(pager), wallTime(100_000_000))).toEqual([])
  })

  it("shows what other rules would have sent for recorded events", () => {
    const events = [
      { ...down("a1").event, recordedAt: wallTime(1_000) },
      { ...up("a1").event, recordedAt: wallTime(5_000_000) },
    ]
    const toml = `group_wait = "1m"\nrepeat_interval = "30m"\n${pager}`
    const sent = rehearse(events, circumstances(toml), wallTime(10_000_000))
    expect(sent.map(({ action, at }) => `${action} ${at}`)).toEqual([
      "trigger 61000",
      "trigger 1861000",
      "trigger 3661000",
      "resolve 5030000",
    ])
  })
})

describe("[A6] a flapping incident that returns after a recovery", () => {
  function flapping(rules = ""): Router {
    const router = new Router(circumstances(rules + pager))
    for (let time = 1; time < 3; time += 1) {
      router.take(down("a2")).wait(60)
      router.take(up("a2")).wait(60)
    }
    router.take(down("a2")).wait(60)
    return router
  }
  const again = ["resolve", "trigger"]
  const actionsOf = (router: Router, from: number) => router.sent.slice(from).map(({ action }) => action)

  it.each(["at the witness", "at the pager"])("pages again if it was acknowledged %s", (where) => {
    const router = where === "at the witness" ? acknowledge(flapping(), "node-down") : flapping()
    router.take(up("a2")).wait(48)
    const from = router.sent.length
    expect(router.take(down("a2")).wait(10)).toEqual(["pager trigger: node a2 is down (4 times)"])
    expect(actionsOf(router, from)).toEqual(again)
    expect(router.incident("node-down")).toMatchObject({ phase: "open", acknowledged: undefined })
  })

  it("pages again if only the site's report shows it", () => {
    const router = acknowledge(flapping(), "node-down")
    router.take(up("a2")).wait(48)
    router.circumstances = { ...router.circumstances, evidence: { ...noEvidence, standing: () => "lasts" } }
    expect(router.take().wait(10)).toEqual(["pager trigger: node a2 is down (4 times)"])
  })

  it("keeps its resolution while both wait in the outbox", () => {
    const router = acknowledge(flapping('group_wait = "0s"\n'), "node-down")
    router.take(up("a2")).wait(48)
    const from = router.sent.length
    router.take(down("a2")).take(up("a2")).wait(3_600)
    expect(actionsOf(router, from)).toEqual([...again, "resolve"])
    const queued = router.sent
      .slice(from)
      .map((notification) => ({ id: notification.id, notification, tried: false }))
    const dropped = queued.flatMap(
      ({ notification }, at) => supersede(notification, queued.slice(0, at)).dropped,
    )
    expect(dropped).toEqual([queued[1]?.id])
  })

  it("must last for its `for` duration again", () => {
    const router = acknowledge(flapping('[kind.node-down]\nfor = "40s"\n'), "node-down")
    router.take(up("a2")).wait(48)
    expect(router.take(down("a2")).wait(45)).toEqual([])
    expect(router.wait(5)).toEqual(["pager trigger: node a2 is down (4 times)"])
  })

  it.each([
    [20, 0],
    [48, 1],
    [150, 2],
    [500, 3],
  ])("with pauses of %i s pages %i more times in 50 minutes, though each is acknowledged", (pause, pages) => {
    const router = flapping()
    const [from, end] = [router.sent.length, router.now + 3_000_000]
    while (router.now < end) {
      acknowledge(router, "node-down").take(up("a2")).wait(pause)
      router.take(down("a2")).wait(20)
    }
    expect(actionsOf(router, from).filter((action) => action === "trigger")).toHaveLength(pages)
  })
})
