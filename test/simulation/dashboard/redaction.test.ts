/** A marker in the output of each kind of program is followed through real cores, at two sites, into the posts. */

import { expect, it } from "vitest"
import { redactedEvent, redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import { disclosed } from "../../../node-agent/control/witness/with-verdict.ts"
import type { NodeEvent } from "../../../node-agent/core/step/events.ts"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { serviceName, wallTime } from "../../../protocol/units.ts"
import { calmRing, calmVotes } from "../../support/calm.ts"
import { accepted, parse, sitesOf, witness } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { answerWith, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const run = ["/bin/true"]
const program = { kind: "command", name: "program", start: run, stop: run, monitor: run }
const pointer = { kind: "command", name: "route", start: run, monitor: run, pointer: true }
const layout = { ...sitesOf({ north: 2, south: 2 }), witness, timings: { ...calmRing, ...calmVotes } }
const names = accepted(parse(layout)).nodes.map(({ name }) => name)
const config = accepted(
  parse({
    ...layout,
    check: [{ name: "login", run }],
    fence: [
      {
        name: "pdu",
        agent: "fence_apc",
        nodes: names,
        plugs: Object.fromEntries(names.map((name) => [name, name])),
      },
    ],
    service: [
      { name: "app", prefer: ["login"], resource: [program, pointer] },
      { name: "proxy", clone: true, resource: [{ ...program, start: ["/bin/proxy"] }] },
      {
        ...{ name: "db", ...selfLease, replicas: true, other_sites: "in-sync" },
        resource: [{ kind: "postgresql", name: "data", data: "/srv/db" }],
      },
    ],
  }),
)

/** The simulator's failing starts and stops say this. */
const marker = "told to fail"
const [service, db, reason] = [serviceName("app"), serviceName("db"), marker]
const obstacle = { cause: "no-program", detail: marker } as const
const failure = { pointer: "route", reason }
const note = { topic: "wal", effect: "no-failover", text: marker, fix: marker } as const
const died = { kind: "service-died", service, resource: "program", reason } as const

const events: Readonly<Record<string, NodeEvent>> = {
  check: { kind: "check-ran", check: "login", passes: false, output: marker },
  monitor: died,
  obstacle: { ...died, obstacle },
  precheck: { kind: "service-prechecked", service, expected: obstacle },
  "uncertain precheck": { kind: "service-prechecked", service, expected: { ...obstacle, isUncertain: true } },
  "precheck of a replica": { kind: "service-prechecked", service: db, expected: obstacle },
  pointer: { kind: "pointers-checked", service, state: "wrong", failure },
  "probe of a pointer": { kind: "pointers-checked", service, state: "unable", failure },
  clone: { kind: "clone-told", service: serviceName("proxy"), runs: false, reason },
  replica: { kind: "replica-told", service: db, told: { kind: "notes", notes: [note] } },
  "fence agent": { kind: "fence-device-checked", device: "pdu", problem: marker },
  "removed service": { kind: "former-service-told", service, failure: marker },
  "edited file": { kind: "file-compared", differences: [marker] },
  "unusable file": { kind: "file-unusable", file: "cluster.toml", reason },
  start: { ...died, reason: "" },
  stop: { ...died, reason: "" },
}

it.each(Object.entries(events))("[W27] %s: its text stays on the nodes", (name, event) => {
  const world = new World(config, { seed: 1 })
  const [own, posted]: [unknown[], unknown[]] = [[], []]
  const receive = world.witness.receive.bind(world.witness)
  world.witness.receive = (summary, ...rest) => {
    own.push(summary)
    posted.push(disclosed(summary, config))
    receive(summary, ...rest)
  }
  world.start()
  expect(
    world.runUntil(() => config.services.every((each) => world.active(each.name).length > 0), 60_000),
  ).toBe(true)
  world.run(4_000)
  for (const id of world.hosts.keys()) {
    if (name === "start") world.services.failing.add(`${id}:app`)
    if (name === "stop") world.services.stopFailing.add(`${id}:app`)
    world.event(id, event)
  }
  for (const wait of [200, 1_000, 5_000]) {
    world.run(wait)
    for (const [id, host] of world.hosts) {
      if (host.node === undefined) continue
      const status = statusAt(world, id)
      const answer = answerWith(status)
      const redacted = redactedStatus(answer, config)
      expect(judge(redacted).state).toBe(judge(answer).state)
      expect(judge(redacted).next_failure.outcome).toBe(judge(answer).next_failure.outcome)
      own.push(judge(answer))
      posted.push(redacted, judge(redacted), overviewOf(redacted, config, 0))
    }
  }
  const found = (all: unknown) => JSON.stringify(all).match(/.{0,80}told to/)?.[0]
  expect(found(own)).toBeDefined()
  expect(found(posted)).toBeUndefined()
})

it.each([
  ["check-failing", "exit status 1: no login as app:hush", "exit status 1"],
  ["service-failed", "program: monitor: exit status 1: app", "program: monitor: exit status 1"],
  ["service-failed", "program: FATAL: hush", "program: details on the node"],
  ["service-failed", "start of program: exit status 1: hush", "start of program: exit status 1"],
  ["service-incomplete", "program: no check has passed: hush", "program: no check has passed"],
  ["service-incomplete", "program: the unit has failed with result hush", "program: the unit has failed"],
  ["service-incomplete", "program: program unavailable: /hush", "program: program unavailable"],
  ["fence-failed", "pdu: fence_apc off: exit status 1: hush", "pdu: fence_apc off: exit status 1"],
  ["configuration-mismatch", 'not accepted: found "-phush"', "not accepted: details on the node"],
  ["service-down", "no node able to run it: a is in standby", "no node able to run it: a is in standby"],
])("[W27] %s (%s) keeps what the agent itself says", (kind, detail, kept) => {
  const event = { id: "1", kind, subject: "app", severity: "critical", at: wallTime(0), detail } as const
  expect(redactedEvent(event, config).detail).toBe(kept)
})
