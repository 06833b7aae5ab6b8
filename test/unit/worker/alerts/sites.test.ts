/** Incidents that two sites report. */
import { describe, expect, it } from "vitest"
import { siteId, wallTime } from "../../../../protocol/units.ts"
import { describeIncident } from "../../../../worker/alert-service/overview.ts"
import { noEvidence } from "../../../../worker/portable/alerts/evidence.ts"
import { acknowledged } from "../../../../worker/portable/alerts/incidents.ts"
import { withProblems } from "../../../../worker/portable/alerts/problems.ts"
import { withIncident } from "../../../../worker/portable/alerts/router.ts"
import type { Silence } from "../../../../worker/portable/alerts/suppression.ts"
import { circumstances, Router, receiverToml, signal } from "./alert-builder.ts"

const pager = receiverToml("pager")
const routes = ["north", "south"]
  .map((site) => `[[route]]\nmatch = ['site="${site}"']\nreceivers = ["${site}"]\n${receiverToml(site)}`)
  .join("")
const steps = '[[escalation]]\nname = "boss"\n[[escalation.step]]\nafter = "5m"\nreceivers = ["boss"]\n'
const withBoss =
  routes.replaceAll(/receivers = .*/g, '$&\nescalation = "boss"') + steps + receiverToml("boss")
const workAtNorth: Silence = {
  id: "s1",
  kind: "maintenance",
  match: [{ label: "site", operator: "=", value: "north" }],
  author: "operator",
  reason: "new switches",
  startsAt: wallTime(0),
  endsAt: wallTime(100_000_000),
}

/** The pages about the service, as `receiver site`. */
function pages({ sent }: Router): readonly string[] {
  return sent
    .filter(({ action, incidents }) => action === "trigger" && incidents[0].subject === "service pump")
    .map(({ receiver, incidents }) => `${receiver} ${incidents[0].site}`)
}

describe.each(["service-down", "service-failed", "service-lapsed", "service-blocked"])("[A6] %s", (kind) => {
  const at = (site: string) => signal(kind, "pump", { site })

  function endedAtNorth(router: Router, secondsAgo: number): Router {
    router.take(at("north")).wait(60)
    router.take(signal("service-started", "pump", { site: "south" })).wait(secondsAgo)
    return router
  }

  it.each([1, 600])("takes the route of the site at which it recurs after %i s", (seconds) => {
    const router = endedAtNorth(new Router(circumstances(routes)), seconds)
    router.take(at("south")).wait(60)
    expect(pages(router)).toEqual(["north north", "south south"])
  })

  it.each([1, 600])("is not held back by a silence for the site at which it ended %i s ago", (seconds) => {
    const router = endedAtNorth(new Router(circumstances(pager, [workAtNorth])), seconds)
    router.take(at("south")).wait(60)
    expect(pages(router)).toEqual(["pager south"])
  })

  function acknowledgedAtNorth(toml: string): Router {
    const router = new Router(circumstances(toml))
    router.take(at("north")).wait(60)
    return acknowledge(router)
  }

  function acknowledge(router: Router): Router {
    const { state, now } = router
    const { id } = router.incident(kind)
    return router.apply(
      withIncident(state, (each) => acknowledged(each, "operator", now), id, router.circumstances, now),
    )
  }

  it("pages the second site's team although the first has acknowledged it, and is resolved for both", () => {
    const router = acknowledgedAtNorth(routes)
    router.take(signal("site-silent", "north", { site: "north" }), at("south")).wait(60)
    expect(pages(router)).toEqual(["north north", "south south"])
    const last = router.take(signal("service-started", "pump", { site: "south" })).wait(600)
    expect(last.map((text) => text.split(":")[0]).toSorted()).toEqual(["north resolve", "south resolve"])
  })

  it("keeps its opening time when it moves", () => {
    const router = new Router(circumstances(routes))
    router.take(at("north")).wait(60)
    const { openedAt } = router.incident(kind)
    for (const site of ["south", "north"]) router.take(at(site)).wait(60)
    expect(pages(router)).toHaveLength(3)
    expect(describeIncident(router.incident(kind))).toMatchObject({ opened_at_ms: openedAt })
  })

  describe("that shares its page with another service", () => {
    const withChat = routes.replaceAll(/(receivers = .*)\]/g, '$1, "chat"]') + receiverToml("chat")
    const both = (given = circumstances(withChat)) =>
      new Router(given).take(at("north"), signal(kind, "valve", { site: "north" }))
    const triggers = ({ sent }: Router, name: string) =>
      sent.filter(({ receiver, action }) => receiver === name && action === "trigger")
    const subjects = (router: Router, name: string) =>
      triggers(router, name).map(({ incidents }) => incidents.map(({ subject }) => subject).join())

    it("does not page a receiver of both sites again when it moves", () => {
      const router = both()
      router.wait(60)
      router.take(at("south")).wait(600)
      expect(subjects(router, "south")).toEqual(["service pump"])
      expect(subjects(router, "chat")).toEqual(["service pump,service valve"])
    })

    it("pages that receiver again if the move ends an acknowledgement", () => {
      const router = both()
      router.wait(60)
      acknowledge(router).take(at("south")).wait(600)
      expect(subjects(router, "chat")).toEqual(["service pump,service valve", "service pump"])
    })

    it("pages the first team again when it returns", () => {
      const router = both()
      for (const site of ["north", "south", "north"]) router.take(at(site)).wait(400)
      expect(subjects(router, "north")).toEqual(["service pump,service valve", "service pump"])
    })

    it("does not take the key of that page to the other site's receiver", () => {
      const router = both()
      router.wait(60)
      router.take(at("south")).wait(60)
      const [north, chat, south] = ["north", "chat", "south"].map(
        (name) => triggers(router, name)[0]?.dedupKey,
      )
      expect(chat).toBe(north)
      expect(south).toMatch(/^grid:/)
      expect(south).not.toBe(north)
    })

    it.each([false, true])(
      "leaves its key to no page that a silence held back (repaired: %s)",
      (isRepaired) => {
        const router = both(circumstances(routes, [{ ...workAtNorth, endsAt: wallTime(2_000_000) }]))
        router.wait(30)
        router.take(at("south")).wait(60)
        if (isRepaired) router.take(signal("service-started", "pump", { site: "south" }))
        router.wait(1_000)
        expect([subjects(router, "north"), subjects(router, "south")]).toEqual([
          ["service valve"],
          ["service pump"],
        ])
        expect(triggers(router, "north")[0]?.dedupKey).not.toBe(triggers(router, "south")[0]?.dedupKey)
      },
    )
  })

  it("pages the first team again if it returns after the second team's acknowledgement", () => {
    const router = acknowledgedAtNorth(routes)
    router.take(at("south")).wait(60)
    acknowledge(router).take(at("north")).wait(60)
    const atNorth = router.sent.filter(({ receiver }) => receiver === "north").map(({ action }) => action)
    // A pager rings for an acknowledged key only after its resolution.
    expect(atNorth.slice(-2)).toEqual(["resolve", "trigger"])
    expect(pages(router)).toEqual(["north north", "south south", "north north"])
  })

  it("pages the first team again on its return, because that team may have acknowledged at its pager", () => {
    const router = new Router(circumstances(routes))
    for (const site of ["north", "south", "north"]) router.take(at(site)).wait(60)
    const atNorth = router.sent.filter(({ receiver }) => receiver === "north").map(({ action }) => action)
    expect(atNorth).toEqual(["trigger", "resolve", "trigger"])
  })

  it("pages each team only a few times if it changes sites every minute for an hour", () => {
    const router = new Router(circumstances(routes))
    for (let round = 0; round < 60; round += 1) router.take(at(round % 2 ? "south" : "north")).wait(60)
    for (const team of ["north", "south"])
      expect(pages(router).filter((page) => page.startsWith(team)).length).toBeLessThanOrEqual(5)
  })

  it.each([true, false])(
    "restarts an escalation that both sites share only if acknowledged (%s)",
    (isAcknowledged) => {
      const router = new Router(circumstances(withBoss))
      router.take(at("north")).wait(60)
      if (isAcknowledged) acknowledge(router).wait(600)
      router.take(at("south")).wait(isAcknowledged ? 290 : 230)
      expect(pages(router)).toEqual(["north north", "south south"])
      router.wait(20)
      expect(pages(router).at(-1)).toBe("boss south")
    },
  )

  it("escalates again after a move, if it was acknowledged after its first escalation", () => {
    const router = new Router(circumstances(withBoss))
    router.take(at("north")).wait(400)
    acknowledge(router).take(at("south")).wait(290)
    expect(pages(router)).toEqual(["north north", "boss north", "south south"])
    router.wait(20)
    expect(pages(router).at(-1)).toBe("boss south")
  })

  it("gives neither its escalation's deadline nor its key to a later outage", () => {
    const router = new Router(circumstances(withBoss))
    acknowledge(router.take(at("north"))).wait(200)
    router.take(signal(kind, "valve", { site: "north" })).wait(290)
    expect(router.sent.map(({ receiver }) => receiver)).toEqual(["north"])
    router.wait(20)
    expect(router.sent.map(({ receiver }) => receiver)).toEqual(["north", "boss"])
    const valve = router.state.incidents.get(`${kind} service valve`)
    for (const { dedupKey } of router.sent) expect(dedupKey).toContain(valve?.id)
  })

  it("escalates although it keeps changing sites, if nobody acknowledges it", () => {
    const router = new Router(circumstances(withBoss))
    for (let round = 0; round < 6; round += 1) router.take(at(round % 2 ? "south" : "north")).wait(55)
    expect(pages(router).at(-1)).toBe("boss south")
  })

  it("escalates at the second site only after that team has had its time", () => {
    const toml = routes.replace('receivers = ["south"]', '$&\nescalation = "boss"')
    const router = new Router(circumstances(toml + steps + receiverToml("boss")))
    router.take(at("north")).wait(600)
    router.take(at("south")).wait(290)
    expect(pages(router)).toEqual(["north north", "south south"])
    router.wait(20)
    expect(pages(router).at(-1)).toBe("boss south")
  })

  it("stays acknowledged if one team serves both sites", () => {
    const router = acknowledgedAtNorth(pager)
    router.take(at("south")).wait(20_000)
    expect(pages(router)).toEqual(["pager north"])
  })

  it("does not wake the team of a silenced site for a failure at the other one", () => {
    const router = new Router(circumstances(routes, [workAtNorth]))
    router.take(at("north")).wait(25)
    router.take(at("south")).wait(60)
    expect(pages(router)).toEqual(["south south"])
  })

  it("is not moved by an older report that arrives late", () => {
    const router = new Router(circumstances(routes))
    const { event, cluster } = at("south")
    router.take({ cluster, event: { ...event, at: router.now } }).wait(2)
    router.take(at("north")).wait(60)
    expect(pages(router)).toEqual(["south south"])
  })

  /** The sites in `listing` report the problem. The status of any other site is unknown. */
  function listedAt(router: Router, ...listing: string[]): Router {
    const lists = [...new Set([...listing, "north", "south"])].map((site) => {
      const problem = { kind, subject: "pump", text: `seen at ${site}`, since_ms: 0, lasting: true }
      const open = listing.includes(site) ? [problem] : []
      const report = { open, complete: false, outages: [], impact: "" }
      return { site: siteId(site), report, at: router.now, changedAt: router.now }
    })
    const evidence = withProblems(noEvidence, lists, { nodes: [] })
    router.circumstances = { ...router.circumstances, evidence }
    router.take().wait(60)
    return router
  }

  it.each(["is lost", "has the time of a slow clock"])(
    "follows the list of a site whose event %s",
    (fate) => {
      const router = new Router(circumstances(routes))
      const { event, cluster } = at("north")
      listedAt(router.take({ cluster, event: { ...event, at: router.now } }), "north")
      if (fate !== "is lost") router.take(at("south"))
      expect(pages(listedAt(router, "south"))).toEqual(["north north", "south south"])
      expect(router.incident(kind).detail).toBe("seen at south")
    },
  )

  it("stays with its site while both list it, and moves when that site is lost", () => {
    const router = listedAt(new Router(circumstances(routes)).take(at("north")), "south", "north")
    expect(pages(router)).toEqual(["north north"])
    router.take(signal("site-silent", "north", { site: "north" }))
    expect(pages(listedAt(router, "south"))).toEqual(["north north", "south south"])
  })

  it("is not taken back by the unchanged list of its first site", () => {
    const router = listedAt(new Router(circumstances(routes)).take(at("north")), "north")
    expect(pages(listedAt(router.take(at("south")), "north"))).toEqual(["north north", "south south"])
  })

  it("does not follow the list of a silenced site", () => {
    const router = new Router(circumstances(routes, [workAtNorth])).take(at("south"))
    expect(pages(listedAt(router, "north"))).toEqual(["south south"])
  })

  it("is paged even if it keeps changing sites within group_wait", () => {
    const router = new Router(circumstances(routes))
    for (let round = 0; round < 10; round += 1) router.take(at(round % 2 ? "south" : "north")).wait(3)
    expect(pages(router)).not.toEqual([])
  })

  it("is not explained by the loss of the site at which it happened before", () => {
    const router = endedAtNorth(new Router(), 600)
    router.take(signal("site-silent", "north", { site: "north" })).wait(600)
    router.take(at("south")).wait(60)
    expect(pages(router)).toEqual(["pager north", "pager south"])
  })

  it.each([
    ["north", "south"],
    ["south", "north"],
  ])("is paged if %s and then %s report it, and only north is silenced", (first, second) => {
    const router = new Router(circumstances(pager, [workAtNorth]))
    router.take(at(first)).wait(2)
    router.take(at(second)).wait(60)
    expect(pages(router)).toEqual(["pager south"])
  })
})

describe.each([
  ["service-failed", "service-down"],
  ["service-down", "service-failed"],
])("[A25] %s and then %s", (first, second) => {
  function reportedAt(site: string, router = new Router(circumstances(withBoss))): Router {
    router.take(signal(first, "pump", { site })).wait(8)
    router.take(signal(second, "pump", { site })).wait(60)
    return router
  }

  it("do not escalate after the acknowledgement of their one page, until they move", () => {
    const router = reportedAt("north")
    const { state, now } = router
    const { id } = router.incident(first)
    router.apply(
      withIncident(state, (each) => acknowledged(each, "operator", now), id, router.circumstances, now),
    )
    router.wait(600)
    expect(pages(router)).toEqual(["north north"])
    reportedAt("south", router).wait(220)
    expect(pages(router)).toEqual(["north north", "south south"])
    router.wait(30)
    expect(pages(router)).toEqual(["north north", "south south", "boss south"])
  })

  it("give one page for each move", () => {
    const router = reportedAt("north", reportedAt("south", reportedAt("north")))
    expect(pages(router)).toEqual(["north north", "south south", "north north"])
  })
})

it("[A6] a resolved incident recurs with the severity that the rules give it now", () => {
  const down = () => signal("node-down", "a1", { site: "north", node: "a1" })
  const route = `[[route]]\nmatch = ['severity="critical"']\nreceivers = ["pager"]\n${pager}`
  const router = new Router(circumstances(`[kind.node-down]\nseverity = "info"\n${route}`))
  expect(router.take(down()).wait(60)).toEqual([])
  router.take(signal("node-up", "a1")).wait(600)
  router.circumstances = circumstances(route)
  expect(router.take(down()).wait(60)).toEqual(["pager trigger: node a1 is down (2 times)"])
})

describe("[A6] a failover from north to south", () => {
  const moved = (kind: string, subject: string, node?: string) => {
    const severity = kind === "takeover" ? "info" : "warning"
    const { event, cluster } = signal(kind, subject, { site: "north", severity, ...(node && { node }) })
    return { cluster, event: { ...event, movedTo: "south", at: new Router().now } }
  }
  const ownerLost = (severity: "info" | "critical" = "critical") =>
    signal("node-down", "a1", { site: "north", node: "a1", severity })
  const silenced = (): Router => new Router(circumstances(routes, [workAtNorth]))
  const page = "south trigger: service pump moved to another node"

  it("pages the south team if north is silenced, although the lost owner would explain it", () => {
    const router = silenced().take(ownerLost())
    expect(router.take(moved("takeover", "pump", "a1")).wait(60)).toEqual([page])
  })

  it("does so after a failover within north too", () => {
    const router = new Router(circumstances(pager, [workAtNorth]))
    router.take(signal("takeover", "pump", { site: "north", node: "a2", severity: "info" })).wait(60)
    expect(router.take(ownerLost(), moved("takeover", "pump", "a1")).wait(60)).toEqual([
      page.replace("south", "pager"),
    ])
  })

  it("does not wake the north team with the takeover that its silence has held back", () => {
    const router = silenced()
    router.take(signal("takeover", "pump", { site: "north", node: "a2", severity: "info" })).wait(60)
    expect(router.take(ownerLost(), moved("takeover", "pump", "a1")).wait(60)).toEqual([page])
  })

  it("gives one page if the ticket's move has one", () => {
    const router = silenced().take(ownerLost(), moved("mandate-moved", "main"))
    expect(router.take(moved("takeover", "pump", "a1")).wait(60)).toEqual([
      "south trigger: ticket main moved to another site",
    ])
  })

  it("pages nobody after a planned shutdown", () => {
    expect(
      silenced()
        .take(ownerLost("info"), moved("takeover", "pump", "a1"))
        .wait(60),
    ).toEqual([])
  })

  it("stays silent if the silence names its kind", () => {
    const match = [...workAtNorth.match, { label: "kind", operator: "=", value: "mandate-moved" } as const]
    const router = new Router(circumstances(routes, [{ ...workAtNorth, match }]))
    expect(router.take(moved("mandate-moved", "main")).wait(60)).toEqual([])
  })
})

describe("[A10] a partition", () => {
  const page = "pager trigger: sites north and south reach the witness but not each other"

  function witness(silences: readonly Silence[] = []): Router {
    const evidence = { ...noEvidence, isEachEventNew: true as const }
    return new Router({ ...circumstances(`group_wait = "1s"\n${pager}`, silences), evidence })
  }

  /** South reports the loss of north at once. North's report arrives `seconds` later. */
  function reportedAfter(seconds: number, router = witness()): Router {
    const at = router.now
    const lost = (site: string, peer: string) => {
      const { event, cluster } = signal("site-unreachable", peer, { site, peer })
      return { event: { ...event, at }, cluster }
    }
    router.take(lost("south", "north")).wait(seconds)
    return router.take(lost("north", "south"))
  }

  it("is not inferred from the old report of a site that returns from isolation", () => {
    const router = reportedAfter(20)
    router.wait(3)
    router.take(signal("site-reachable", "south", { site: "north", peer: "south" }))
    router.take(signal("site-reachable", "north", { site: "south", peer: "north" })).wait(600)
    expect(router.sent).toEqual([])
    expect(reportedAfter(1, router).wait(60)).toEqual([page])
    expect(router.incident("wan-cut").beginnings).toHaveLength(1)
  })

  it.each([
    [{ site: "north" }, ["south"]],
    [{ site: "south" }, ["north"]],
    [{ site: "north|south" }, []],
    [{ kind: "wan-cut", site: "north" }, []],
    [{ site: "north", peer: "south" }, []],
  ])("with a silence for %j is paged for the sites %j", (labels, sites) => {
    const match = Object.entries(labels).map(([label, value]) => ({ label, operator: "=~", value }))
    const router = reportedAfter(1, witness([{ ...workAtNorth, match } as Silence]))
    router.wait(120)
    expect(router.sent.map(({ incidents }) => incidents[0].site)).toEqual(sites)
  })

  it("is paged if only the uplink of that site has returned", () => {
    expect(reportedAfter(20).wait(60)).toEqual([page])
  })

  it("is paged without a further wait if both reports are new", () => {
    expect(reportedAfter(1).wait(1)).toEqual([page])
  })
})
