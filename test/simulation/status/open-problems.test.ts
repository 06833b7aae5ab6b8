/** A problem and its event must have the same kind and subject, or one fault would page twice. */
import { expect, it } from "vitest"
import { redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import { type OpenProblem, openProblems } from "../../../node-agent/status/verdict/problems/open.ts"
import type { EventKind } from "../../../protocol/events/catalogue.ts"
import { nodeId } from "../../../protocol/units.ts"
import { played, type SceneName } from "../dashboard/scenes.ts"
import { healthSample, type World } from "../world/world.ts"

type Act = (world: World) => void

const incidents = (open: readonly OpenProblem[]) =>
  open.flatMap(({ kind, subject, isPlanned }) => (kind && !isPlanned ? `${kind} ${subject}` : []))

const lossy =
  (path: string): Act =>
  (world) => {
    for (const [share, time] of [
      [0.3, 6_000],
      [1, 1_000],
      [0.3, 10_000],
    ] as const) {
      world.lossy.set(path, share)
      world.run(time)
    }
  }

const faults: readonly (readonly [EventKind, SceneName, Act?])[] = [
  ["node-down", "pair without its owner"],
  ["witness-unreachable", "pair without the witness"],
  ["quorum-forced", "forced pair"],
  ["check-failing", "successor fails a required check"],
  ["service-blocked", "blocked"],
  ["service-down", "down"],
  ["site-unreachable", "WAN cut"],
  [
    "mandate-lost",
    "WAN cut",
    (world) => {
      world.witness.up = false
    },
  ],
  [
    "service-unable",
    "pair",
    (world) => {
      world.obstruct(2, "web", 600_000)
      world.die(1, "web")
      world.command(1, { kind: "node-standby", node: nodeId(1) })
      world.run(2_000)
      world.command(1, { kind: "node-online", node: nodeId(1) })
    },
  ],
  ["gate-missing", "pair", (world) => world.setGate(2, "missing")],
  [
    "lease-file-failed",
    "three nodes",
    (world) => {
      world.fillLeaseDisk(1, true)
      world.run(3_000)
      world.event(nodeId(1), healthSample(world.host(1), world.now))
    },
  ],
  [
    "witness-quarantined",
    "pair",
    (world) => {
      world.witness.replace()
      world.run(60_000)
    },
  ],
  ["node-flapping", "pair", lossy("1>2/0")],
  ["node-flapping", "pair", lossy("2>1/0")],
]

it.each(faults.map(([kind, scene, act]) => ({ kind, scene, act })))(
  "$kind in $scene: each incident has its event",
  ({ kind, scene, act }) => {
    let world: World | undefined
    const { answer, config } = played(
      scene,
      (made) => {
        world = made
      },
      act,
    )
    const events = world?.log.map(({ event, fields }) => `${event} ${fields.subject}`)
    const open = incidents(openProblems(answer))
    expect(open).toContainEqual(expect.stringMatching(`^${kind} `))
    // Only the witness raises `voice-lost`.
    expect(
      open.filter((each) => !events?.includes(each) && each !== `voice-lost ${answer.status.node.site}`),
    ).toEqual([])
    expect(incidents(openProblems(redactedStatus(answer, config)))).toEqual(open)
  },
)

it("a page names the node once on which its remedy is to be followed", () => {
  const { answer } = played("pair without the witness")
  const { fix } = openProblems(answer).find(({ code }) => code === "witness-unreachable") ?? {}
  expect(fix).toMatch(new RegExp(`^On ${answer.status.node.name}: Check .* this node`))
})

const standby =
  (...ids: readonly number[]): Act =>
  (world) => {
    for (const id of ids) world.command(id, { kind: "node-standby", node: nodeId(id) })
  }
const maintenanceAtSouth: Act = (world) => world.command(3, { kind: "maintenance-on", service: undefined })

it.each<[string, SceneName, Act | undefined, readonly EventKind[]]>([
  ["a stopped service", "stopped", undefined, []],
  ["the standby of the only successor", "pair", standby(2), ["standby-forgotten"]],
  ["a standby that threatens nothing", "three nodes", standby(3), ["standby-forgotten"]],
  ["the standby of a replica", "database", standby(2), ["standby-forgotten"]],
  ["the standby of another site", "two sites", standby(3, 4), []],
  ["maintenance", "maintenance", undefined, ["maintenance-forgotten"]],
  ["maintenance ordered at another site", "two sites", maintenanceAtSouth, ["maintenance-forgotten"]],
])("%s is planned work", (_, scene, act, reminders) => {
  const open = openProblems(played(scene, undefined, act).answer)
  expect(open.filter(({ isPlanned }) => !isPlanned)).toEqual([])
  expect(open.flatMap(({ kind }) => kind ?? [])).toEqual(reminders)
})
