/** Which incidents page: those that follow a notification, and those that an operator has caused. */
import { describe, expect, it } from "vitest"
import { noEvidence } from "../../../../worker/portable/alerts/evidence.ts"
import type { Signal } from "../../../../worker/portable/alerts/incident.ts"
import { acknowledged } from "../../../../worker/portable/alerts/incidents.ts"
import type { Notification } from "../../../../worker/portable/alerts/notification.ts"
import { withIncident } from "../../../../worker/portable/alerts/router.ts"
import { detailOf, headline } from "../../../../worker/portable/alerts/text.ts"
import { circumstances, type Place, Router, receiverToml, signal } from "./alert-builder.ts"

const down = (node: string, place: Place = {}) => signal("node-down", node, { site: "north", node, ...place })
const up = (node: string) => signal("node-up", node, { site: "north", node })
const keys = ({ sent }: Router) => sent.map(({ dedupKey }) => dedupKey)

function lastText({ sent }: Router): string {
  const last = sent.at(-1) as Notification
  return `${headline(last)}\n${detailOf(last, 50)}`
}

describe("[A9] an incident that follows a notification of its group", () => {
  it("is a trigger with a key of its own after `group_interval`, and each key is resolved", () => {
    const router = new Router().take(down("a1"))
    router.wait(20)
    router.take(down("a2"))
    router.wait(100)
    router.take(down("a3"))
    expect(router.wait(180)).toEqual([])
    expect(router.wait(30)).toEqual(["pager trigger: node a2 is down, node a3 is down"])
    router.take(up("a1"))
    expect(router.wait(31)).toEqual(["pager resolve: node a1 is down"])
    router.take(up("a2"), up("a3"))
    expect(router.wait(31)).toEqual(["pager resolve: node a2 is down, node a3 is down"])
    const [first, second] = keys(router)
    expect(second).not.toBe(first)
    expect(keys(router)).toEqual([first, second, first, second])
    expect(router.state.groups.size).toBe(0)
  })

  it("stops waiting for `group_interval` when the earlier group is resolved", () => {
    const router = new Router().take(down("a1"))
    router.wait(20)
    router.take(down("a2")).wait(20)
    expect(router.take(up("a1")).wait(31)).toEqual(["pager resolve: node a1 is down"])
    expect(router.wait(11)).toEqual(["pager trigger: node a2 is down"])
  })

  it("[A24] is not kept firing by that wait if it is already over, and its history gives the hold", () => {
    const outages = ["node-down node a2"]
    const evidence = { ...noEvidence, problems: { open: new Map(), outages, impact: undefined } }
    const router = new Router().take(down("a1"))
    router.circumstances = { ...router.circumstances, evidence }
    const hold = () =>
      router.state.incidents.get("node-down node a2")?.notes.findLast(({ text }) => text.includes("recur"))
    router.wait(20)
    router.take(down("a2")).wait(20)
    router.take(up("a2"), up("a1"))
    expect(hold()?.text).toContain("within 390 s")
    expect(router.wait(45)).toEqual(["pager resolve: node a1 is down", "pager trigger: node a2 is down"])
    expect(hold()?.text).toContain("within 130 s")
    expect(router.wait(120)).toEqual(["pager resolve: node a2 is down"])
  })

  it("pages after `group_wait` if the acknowledged incident is clearing, and names only itself", () => {
    const router = new Router().take(down("a2"))
    router.wait(20)
    const { id } = router.incident("node-down")
    const { state, circumstances: around, now } = router
    router.apply(withIncident(state, (each) => acknowledged(each, "ann", now), id, around, now))
    router.take(up("a2"))
    router.take(down("a1"))
    expect(router.wait(11)).toEqual(["pager trigger: node a1 is down"])
    expect(keys(router).at(-1)).not.toBe(keys(router)[0])
    expect(lastText(router)).not.toContain("a2")
  })

  it.each([
    ["after the update that reported its end", 600],
    ["before that update", 40],
  ])("gets a new key if it is the group's first incident and recurs %s", (_, seconds) => {
    const router = new Router().take(down("a1"), down("a2"))
    router.wait(20)
    router.take(up("a1"))
    router.wait(seconds)
    router.take(down("a1"))
    expect(router.wait(320)).toEqual(["pager trigger: node a1 is down (2 times)"])
    expect(keys(router).at(-1)).not.toBe(keys(router)[0])
  })

  it("gets a new key if a silence held it back while the others were sent", () => {
    const match = [{ label: "node", operator: "=", value: "a1" }] as const
    const router = new Router()
    const silence = {
      id: "s",
      kind: "silence",
      match,
      author: "ann",
      reason: "",
      startsAt: router.now,
    } as const
    const endsAt = (router.now + 600_000) as typeof router.now
    router.circumstances = circumstances(undefined, [{ ...silence, endsAt }])
    router.take(down("a1"), down("a2"))
    expect(router.wait(601)).toEqual(["pager trigger: node a2 is down", "pager trigger: node a1 is down"])
    expect(new Set(keys(router)).size).toBe(2)
  })

  it("is escalated after its own wait", () => {
    const steps = '[[escalation]]\nname = "up"\n[[escalation.step]]\nafter = "15m"\nreceivers = ["boss"]\n'
    const route = '[[route]]\nreceivers = ["pager"]\nescalation = "up"\n'
    const router = new Router(circumstances(receiverToml("pager") + receiverToml("boss") + route + steps))
    router.take(down("a1")).wait(3_000)
    expect(router.take(down("a2")).wait(899)).toEqual(["pager trigger: node a2 is down"])
    expect(router.wait(2)).toEqual(["boss trigger: node a2 is down"])
  })
})

describe("[A9] the text of a notification", () => {
  it("names neither a clearing nor a resolved incident, and nothing repeats while all are clearing", () => {
    const rules = `repeat_interval = "10m"\n[kind.node-down]\nclear = "15m"\n${receiverToml("pager")}`
    const router = new Router(circumstances(rules)).take(down("a1"), down("a2"), down("a3"))
    router.wait(20)
    expect(lastText(router)).toContain("node a1 is down (+2 more)")
    const advice = "What to do: Check the machine, its network and its agent (`systemctl status quorumbeat`)."
    const text = `[FIRING] critical grid/north/a3: node a3 is down\n${advice}\n2 other problems have ended`
    router.take(up("a1"), up("a2")).wait(600)
    expect([router.sent.at(-1)?.action, lastText(router)]).toEqual(["trigger", text])
    router.wait(320)
    expect([router.sent.at(-1)?.action, lastText(router)]).toEqual(["update", text])
    expect(router.take(up("a3")).wait(901)).toEqual(["pager resolve: node a3 is down"])
  })
})

describe("[A10] a node that was shut down", () => {
  let serial = 0
  /** As the coordinator reports it. The witness also notices that the node is missing. */
  function reported(node: string, severity: "info" | "warning"): Signal {
    const { event, cluster } = down(node, { severity, detail: severity })
    serial += 1
    return { cluster, event: { ...event, id: `1:1-1-${serial}` } }
  }
  const link = (kind: string) => signal(kind, "a1-a2/0", { site: "north", node: "a1", peer: "a2" })

  it("sends nothing if it returns, not even about its links, whichever report comes first", () => {
    for (const reports of [
      [down("a2"), reported("a2", "info")],
      [reported("a2", "info"), down("a2")],
    ]) {
      const router = new Router().take(link("link-down"))
      for (const each of reports) router.take(each).wait(1)
      router.wait(400)
      router.take(up("a2")).wait(2)
      router.take(link("link-up")).wait(3_600)
      expect(router.sent).toEqual([])
    }
  })

  it("does not flap, so a crash after several clean restarts is resolved in the usual time", () => {
    const router = new Router()
    for (let restart = 0; restart < 4; restart++) {
      router.take(reported("a2", "info")).wait(20)
      router.take(up("a2")).wait(100)
    }
    expect(router.take(reported("a2", "warning")).wait(11).join()).toMatch(/^pager trigger: node a2/)
    expect(router.take(up("a2")).wait(400).join()).toMatch(/^pager resolve: node a2/)
  })

  it("pages as critical if it stays away, after a time that the rules can change", () => {
    const router = new Router().take(reported("a2", "info"))
    expect(router.wait(599)).toEqual([])
    expect(router.wait(2)).toEqual(["pager trigger: node a2 is down"])
    expect(router.sent[0]?.incidents[0].severity).toBe("critical")
    const strict = new Router(circumstances(`[kind.node-down]\nplanned = "0s"\n${receiverToml("pager")}`))
    expect(strict.take(reported("a2", "info")).wait(11)).toEqual(["pager trigger: node a2 is down"])
  })

  it("holds back neither a service that is down, nor another node, nor its own later crash", () => {
    const router = new Router().take(reported("a2", "info"), signal("service-down", "web", { site: "north" }))
    expect(router.wait(20)).toEqual(["pager trigger: service web is down"])
    expect(router.take(reported("a1", "warning")).wait(11)).toEqual(["pager trigger: node a1 is down"])
    const again = new Router().take(reported("a2", "info"))
    again.take(up("a2")).wait(15)
    again.take(reported("a2", "warning")).wait(11)
    expect(again.sent.map(headline)).toEqual(["[FIRING] critical grid/north/a2: node a2 is down (2 times)"])
  })
})
