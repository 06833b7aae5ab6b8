/** Health checks choose among the nodes of a service (SPEC CK). The tests count its starts. */

import { describe, expect, test } from "vitest"
import { currentLines } from "../../../node-agent/cli/explain/service.ts"
import { checkMetrics } from "../../../node-agent/control/metrics/check-metrics.ts"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { checkProblems } from "../../../node-agent/status/verdict/services/checks.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { calmCluster, changeableWorld } from "../../support/configurations.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { documentOf } from "../faults/documents.ts"
import { runSeed } from "../faults/run.ts"
import { World } from "../world/world.ts"

const ledger = serviceName("ledger")
const check = ["proxy", "uplink"].map((name) => ({ name, run: ["/usr/bin/check"] }))
const prefer = { prefer: ["proxy"] }
const require = { require: ["proxy"] }
/** In ms: with the defaults, enough for a result to change and settle, and for a move. */
const ample = 20_000

function created(keys: Plain, layout: LayoutName = "1x3"): World {
  const config = calmConfigOf(layout, {
    check,
    service: [service(ledger, { ...(keys.proof === undefined && selfLease), ...keys })],
  })
  return new World(config, { seed: 1 })
}

function formed(keys: Plain, layout?: LayoutName): World {
  const world = created(keys, layout)
  world.start()
  world.run(ample)
  expect(starts(world)).toEqual([1])
  return world
}

/** The nodes on which the service has started, in order. */
function starts(world: World): readonly number[] {
  expect(world.violations).toEqual([])
  return world.log.filter(({ event }) => event === "service-running").map(({ node }) => node)
}

/** The nodes notice it in this order, almost one interval apart from the first to the last. */
function become(world: World, trouble: "fails" | "hangs" | "passes", ids: readonly number[], name = "proxy") {
  for (const id of ids) {
    if (trouble === "passes") world.services.checks.troubles.delete(`${id}:${name}`)
    else world.services.checks.troubles.set(`${id}:${name}`, trouble)
    world.run(900)
  }
  world.run(ample)
}

function answerTo(world: World, command: OperatorCommand): string {
  const request = world.command(1, command)
  const answer = () => world.answers.find((each) => each.request === request)?.result
  world.runUntil(() => answer() !== undefined, 15_000)
  return `${answer()?.kind}: ${answer()?.message}`
}

const status = (world: World, id = 1) => statusOf(world.core(id), localTime(world.host(id), world.now))
const problems = (world: World, id = 1) => checkProblems(status(world, id)).map(({ text }) => text)
const logged = (world: World, event: string) =>
  world.log.filter((line) => line.event === event).map(({ fields }) => fields.subject)

describe.each([
  ["prefer", prefer],
  ["require", require],
])("with %s", (_, keys) => {
  test.each(["fails", "hangs"] as const)(
    "[CK4] [CK5] a check that %s on the owner causes one move",
    (how) => {
      const world = formed(keys)
      become(world, how, [2])
      become(world, how, [1])
      become(world, "passes", [1, 2])
      expect(starts(world)).toEqual([1, 3])
      expect(status(world).services[0]?.failures).toEqual([])
    },
  )

  test("[CK2] a check that fails fewer than `fall` times in a row moves nothing", () => {
    const world = formed(keys)
    for (let round = 0; round < 10; round++) {
      world.services.checks.troubles.set("1:proxy", "fails")
      world.run(3_900)
      world.services.checks.troubles.clear()
      world.run(2_100)
    }
    expect(starts(world)).toEqual([1])
  })

  test("[CK6] a check that flaps slowly moves the service once", () => {
    const world = formed(keys)
    for (let round = 0; round < 3; round++) {
      become(world, "fails", [1])
      become(world, "passes", [1])
    }
    expect(starts(world)).toEqual([1, 2])
  })

  test("[CK3] neither a new control process nor the restart of another agent moves the service", () => {
    const world = formed(keys)
    world.loseControl(1)
    world.run(ample)
    world.connectControl(1)
    world.kill(2)
    world.run(3_000)
    world.start(2)
    world.run(ample)
    expect(starts(world)).toEqual([1])
  })

  test("[CK3] [CK7] a failover avoids a failing node, and does not wait for checks", () => {
    const takeoverTime = (world: World, to: number) => {
      become(world, "fails", [2])
      world.powerOff(1)
      const from = world.now
      expect(world.runUntil(() => world.active(ledger).join() === String(to), ample)).toBe(true)
      return world.now - from
    }
    const plain = takeoverTime(formed({}), 2)
    // The two runs differ by at most the moment of the next heartbeat.
    expect(takeoverTime(formed({ ...keys, failback_after_s: 1 }), 3)).toBeLessThan(plain + 1_100)
  })

  test("[CK7] the first start waits for the first node, whose check is slower", () => {
    const world = created(keys)
    world.services.checks.troubles.set("1:proxy", "hangs")
    world.start()
    world.run(1_000)
    world.services.checks.troubles.clear()
    world.run(ample)
    expect(starts(world)).toEqual([1])
    expect(logged(world, "service-down")).toEqual([])
  })

  test("[CK10] a check that is added to a running service leaves it alone, however late it first passes", () => {
    const tables = calmCluster(3, 1, {})
    const world = changeableWorld(tables, 1)
    world.start()
    world.run(ample)
    const [first, ...others] = tables.service as Plain[]
    const slow = check.map((each) => ({ ...each, fall: 20 }))
    const apply = (more: Plain) =>
      expect(answerTo(world, { kind: "configure", document: documentOf({ ...tables, ...more }) })).toMatch(
        /^done/,
      )
    world.services.checks.troubles.set("1:proxy", "fails")
    apply({ version: 2, check: slow, service: [{ ...first, ...keys }, ...others] })
    world.run(ample)
    expect(problems(world)).toEqual(["check proxy has not passed on n1 yet"])
    become(world, "passes", [1])
    become(world, "fails", [2])
    world.run(ample + 5_000)
    expect(logged(world, "check-failing")).toEqual(["n2/proxy"])
    apply({ version: 3 })
    world.run(ample)
    expect(logged(world, "check-passing").at(-1)).toBe("n2/proxy")
    expect(starts(world)).toEqual([1])
  })

  test("[CK8] a move to a failing node is refused, and a failback waits until the node passes", () => {
    const world = formed({ ...keys, failback_after_s: 1 })
    become(world, "fails", [1])
    expect(answerTo(world, { kind: "service-move", service: ledger, to: nodeId(1) })).toBe(
      "refused: n1 fails check proxy (it fails), so ledger is not moved",
    )
    expect(starts(world)).toEqual([1, 2])
    become(world, "passes", [1])
    expect(starts(world)).toEqual([1, 2, 1])
  })

  test("[CK8] nothing moves in maintenance", () => {
    const world = formed(keys)
    answerTo(world, { kind: "maintenance-on", service: ledger })
    become(world, "fails", [1])
    expect(world.active(ledger)).toEqual([1])
    answerTo(world, { kind: "maintenance-off", service: ledger })
    world.run(ample)
    expect(starts(world)).toEqual([1, 2])
  })
})

test("[CK5] [CK6] a preferred check that fails and recovers everywhere moves nothing", () => {
  const world = formed(prefer)
  become(world, "fails", [1, 2, 3])
  expect(world.active(ledger)).toEqual([1])
  become(world, "passes", [3, 2, 1])
  expect(starts(world)).toEqual([1])
})

test("[CK4] [CK6] [CK7] a required check that fails everywhere stops the service, which returns in one start", () => {
  const world = formed({ ...require, failback_after_s: 1 })
  become(world, "fails", [1, 2, 3])
  expect(world.active(ledger)).toEqual([])
  expect(status(world, 2).services[0]).toMatchObject({
    down: true,
    unable: ["n1", "n2", "n3"].map((node) => ({ node, cause: "check-fails" })),
    reason: "no node able to run it: n1 fails check proxy, n2 fails check proxy, n3 fails check proxy",
  })
  expect(logged(world, "service-down")).toEqual([ledger])
  become(world, "passes", [3, 2, 1])
  expect(starts(world)).toEqual([1, 1])
})

test("[CK5] a service starts although its preferred check has never passed", () => {
  const world = created(prefer)
  for (const id of [1, 2, 3]) world.services.checks.troubles.set(`${id}:proxy`, "fails")
  world.start()
  world.run(ample)
  expect(starts(world)).toEqual([1])
})

test("[CK5] an earlier preferred check outweighs a later one", () => {
  const world = formed({ prefer: ["uplink", "proxy"] })
  become(world, "fails", [2, 3], "uplink")
  become(world, "fails", [1])
  expect(starts(world)).toEqual([1])
  become(world, "passes", [3], "uplink")
  expect(starts(world)).toEqual([1, 3])
})

test.each([
  { key: "stopped_by", pendingFor: 8_000, owner: 1 },
  { key: "any_of", pendingFor: 8_000, owner: 1 },
  { key: "any_of", pendingFor: 30_000, owner: 2 },
])("[CK7] a start waits for a check with $key as long as its source may run: $pendingFor ms", (course) => {
  const source = { ...check[0], keepalived: true, watch: true, timeout_ms: 10_000 }
  const derived = { name: "derived", [course.key]: ["proxy"], interval_ms: 500, fall: 100 }
  const config = calmConfigOf("1x2", {
    check: [source, derived],
    service: [service(ledger, { ...selfLease, require: ["derived"] })],
  })
  const world = new World(config, { seed: 1 })
  // With fewer failed runs than `fall`, the check stays pending, as it does during the source's first run.
  world.services.checks.troubles.set("1:derived", "fails")
  world.start()
  world.run(course.pendingFor)
  world.services.checks.troubles.clear()
  world.run(ample)
  expect(starts(world)).toEqual([course.owner])
})

test("[CK7] a rare check that passes everywhere does not keep a service down after a move", () => {
  const config = calmConfigOf("1x2", {
    check: [check[0], { ...check[1], interval_ms: 600_000 }],
    service: [service(ledger, { ...selfLease, require: ["proxy", "uplink"], failback_after_s: 1 })],
  })
  const world = new World(config, { seed: 1 })
  world.start()
  world.run(ample)
  become(world, "fails", [1])
  expect(starts(world)).toEqual([1, 2])
})

test("[CK8] a service does not return to the operator's node just because all nodes fail", () => {
  const world = formed(prefer)
  answerTo(world, { kind: "service-move", service: ledger, to: nodeId(1) })
  become(world, "fails", [1])
  become(world, "fails", [2, 3])
  expect(starts(world)).toEqual([1, 2])
})

test("[CK1] an owner that is lost is fenced as usual, whatever its checks said", () => {
  const world = formed({ ...require, proof: "operator" })
  world.services.checks.troubles.set("1:proxy", "fails")
  world.runUntil(() => problems(world, 2).length > 0, ample)
  world.kill(1)
  world.run(ample)
  expect(status(world, 2).services[0]?.reason_code).toBe("needs-confirmation")
  expect(starts(world)).toEqual([1])
})

test("[CK9] all members show a failing check, also in a new membership, but not that of a node in standby", () => {
  const world = formed(prefer)
  become(world, "fails", [2, 3])
  expect(JSON.stringify(status(world).forecast)).toContain("n2 fails check proxy")
  world.kill(3)
  world.run(5_000)
  for (const id of [1, 2]) expect(problems(world, id)).toEqual(["check proxy fails on n2: it fails"])
  const shown = status(world)
  expect(shown.services.flatMap((each) => currentLines(shown, each))).toContain(
    "Its check proxy fails on n2: it fails.",
  )
  expect(checkMetrics(shown)[0]?.samples.map(({ value }) => value)).toEqual([1, 0])
  become(world, "passes", [2])
  answerTo(world, { kind: "node-standby", node: nodeId(2) })
  become(world, "fails", [2])
  expect(problems(world)).toEqual([])
  expect(logged(world, "check-failing").toSorted()).toEqual(["n2/proxy", "n3/proxy"])
})

test("[CK11] a site where no node passes a required check is not ready, and the holder keeps its ticket", () => {
  const world = formed(require, "2x2")
  become(world, "fails", [3, 4])
  const reason = "n3 fails check proxy, n4 fails check proxy"
  expect(status(world, 3).services[0]?.standby_site).toEqual({ readiness: "not-ready", reason })
  const move = { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") } as const
  expect(answerTo(world, move)).toContain(`refused: no node of site south is able to run ledger: ${reason}`)
  become(world, "passes", [3, 4])
  become(world, "fails", [1, 2])
  expect(world.active(ledger)).toEqual([])
  expect(answerTo(world, move)).toMatch(/^done/)
  world.run(ample)
  expect(starts(world)).toEqual([1, 3])
})

test("[CK1] a primary stays while the node that passes lacks writes, and then switches over", () => {
  const resource = [{ kind: "postgresql", name: "data", data: "/srv/ledger" }]
  const world = formed({ ...prefer, replicas: true, resource })
  world.replicas.cuts.add("1>3").add("3>1")
  become(world, "fails", [2, 1])
  expect(starts(world)).toEqual([1])
  world.replicas.cuts.clear()
  world.run(ample)
  expect(starts(world)).toEqual([1, 3])
})

test.each([2, 6])(
  "[CK4] [CK5] seed %d with random check results recovers, and follows its checks",
  (seed) => {
    expect(runSeed({ seed, duration: 20_000, hasChecks: true })).toMatchObject({
      violations: [],
      stuck: undefined,
    })
  },
)

test("[CK5] [S13] a manual service stays on a node that fails a preferred check", () => {
  const check = [{ name: "uplink", run: ["/bin/true"] }]
  const world = new World(configOf("1x3", { check, service: [service("job", { prefer: ["uplink"] })] }), {
    seed: 1,
  })
  world.start()
  world.run(20_000)
  world.command(1, { kind: "service-manual", service: serviceName("job") })
  world.services.checks.troubles.set("1:uplink", "fails")
  world.run(40_000)
  expect(world.active("job")).toEqual([1])
})
