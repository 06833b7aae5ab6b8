/**
 * Draws a configuration with placement rules and a state, takes a promise from each display and preview, and
 * compares it with what the simulated cluster then does.
 */

import { isDeepStrictEqual } from "node:util"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import {
  afterLoss,
  type ClusterModel,
  clusterFactsIn,
  clusterModel,
} from "../../../node-agent/status/preview/cluster-model.ts"
import {
  evacuationObstacle,
  moveTargets,
  previewMove,
  switchingOver,
} from "../../../node-agent/status/preview/moves.ts"
import { tripsOf } from "../../../node-agent/status/preview/rehearsal.ts"
import { modelOfStatus } from "../../../node-agent/status/preview/site-model.ts"
import { survivalOf } from "../../../node-agent/status/preview/survival.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { cause, probeUplinks } from "../services/forecast-trials.ts"
import { statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

type Pick = <T>(from: readonly T[]) => T

const sizes = { "1x2": 2, "1x3": 3, "1x4": 4, "2x1": 2, "2x2": 4, "3x1": 3 } as const
/** Long enough for a ticket to reach the last of three sites. */
const settledWithin = 25_000

/** Draws again until the file is valid. */
function drawnConfig(pick: Pick): ClusterConfig {
  const layout = pick(["1x2", "1x3", "1x3", "1x4", "2x1", "2x2", "3x1"] as const)
  const all = Array.from({ length: sizes[layout] }, (_, index) => `n${index + 1}`)
  const maybe = (keys: object) => pick([keys, {}, {}, {}])
  const some = () => {
    const without = pick([...all, ""])
    return pick([all, all.toReversed()]).filter((name) => name !== without)
  }
  const names = ["a", "b", "c"].slice(0, pick([2, 3]))
  const services = names.map((name, index) => {
    const earlier = names.slice(0, index)
    return service(name, {
      ...selfLease,
      ...pick([{ nodes: some() }, {}]),
      ...(index > 0 && {
        ...maybe({ after: [pick(earlier)] }),
        ...maybe({ anti_affinity: [pick(earlier)] }),
      }),
      ...maybe({ only_with: [pick(["proxy", ...earlier, ...earlier])] }),
      ...maybe({ [pick(["require", "prefer"])]: ["uplink"] }),
      ...maybe(pick([{ mode: "manual" }, { migration_threshold: 1 }, { failback_after_s: 3_600 }])),
    })
  })
  const proxy = service("proxy", { clone: true, nodes: some() })
  const check = [{ name: "uplink", run: ["/usr/bin/check"], interval_ms: 1_000, fall: 1, rise: 1 }]
  const timings = { ...calmRing, mandate_ttl_ms: 4_000, wan_silent_ms: 3_000, voice_ttl_ms: 10_000 }
  try {
    return configOf(layout, { service: [proxy, ...pick([services, services.toReversed()])], check, timings })
  } catch {
    return drawnConfig(pick)
  }
}

interface Trial {
  readonly world: World
  readonly pick: Pick
  /** Of a node of the site that holds the ticket. */
  readonly status: NodeStatus
  readonly running: readonly ServiceName[]
  readonly members: readonly NodeConfig[]
  readonly isPristine: boolean
}

/** What was promised, and what happened. */
type Comparison = readonly [promised: unknown, happened: unknown]

const runs = (world: World, name: string): boolean => world.active(name).length > 0
const downIn = ({ world, running }: Trial) => running.filter((name) => !runs(world, name))

function order({ world, status }: Trial, command: OperatorCommand): string {
  const request = world.command(status.node.id, command)
  world.run(settledWithin)
  return world.answers.find((each) => each.request === request)?.result.message ?? ""
}

const experiments: Readonly<Record<string, (trial: Trial) => Record<string, Comparison>>> = {
  loss(trial) {
    const { world, pick, status, running, isPristine } = trial
    const { config } = world
    const failure = pick((status.forecast ?? []).filter(({ kind }) => kind === "node" || kind === "site"))
    const lost = config.nodes.filter(({ name, site }) => [name, site].includes(failure.name ?? ""))
    const downBy = (model: ClusterModel) => running.filter((name) => afterLoss(model, lost).outages.has(name))
    const known = failure.services.filter(({ outcome }) => outcome !== "unknown")
    const assured = config.services.filter(
      (each) => survivalOf(config, each)[failure.kind === "node" ? "node" : "site"]?.kind === "survived",
    )
    cause(world, failure)
    world.run(settledWithin)
    return {
      status: [
        known.map(({ outcome }) => outcome === "survived"),
        known.map((each) => runs(world, each.service)),
      ],
      "config apply": [downBy(clusterModel(config, clusterFactsIn(status))), downIn(trial)],
      ...(isPristine && {
        "config check": [assured.map(() => true), assured.map(({ name }) => runs(world, name))],
      }),
    }
  },
  standby(trial) {
    const { world, pick, status, running, members } = trial
    const node = pick(members)
    const owned = running.filter((name) => world.active(name).includes(node.id))
    const model = modelOfStatus(world.config, status)
    const answer = order(trial, { kind: "node-standby", node: node.id })
    return {
      "node standby": [running.filter((name) => answer.includes(`; ${name} stops,`)), downIn(trial)],
      // It also refuses a move that is in doubt.
      ...(!evacuationObstacle(model, node)?.includes("has to move, but") && {
        "node remove": [evacuationObstacle(model, node) === undefined, downIn(trial).length === 0],
      }),
      "dashboard standby": [owned.filter((name) => !switchingOver(model).includes(name)), downIn(trial)],
    }
  },
  move(trial) {
    const { world, pick, status, running, members } = trial
    const name = pick(running)
    const to = pick(members.filter(({ id }) => !world.active(name).includes(id)))
    if (to === undefined) return {}
    const model = modelOfStatus(world.config, status)
    const { obstacle, moving } = previewMove(model, name, to)
    const epochs = () =>
      running.map((each) =>
        world
          .active(each)
          .map((id) => world.epochOf(id, each))
          .join(),
      )
    const before = epochs()
    const answer = order(trial, { kind: "service-move", service: name, to: to.id, once: true })
    const moved = running.filter((_, index) => epochs()[index] !== before[index])
    return {
      "dashboard targets": [
        moveTargets(model, name).some(({ id }) => id === to.id),
        answer.includes("is ordered"),
      ],
      ...(answer.includes("is ordered") && {
        "service move": [running.filter((each) => answer.includes(`; ${each} stops,`)), downIn(trial)],
      }),
      ...(obstacle === undefined && {
        rehearse: [
          [moving, [to.id], []],
          [moved, world.active(name), downIn(trial)],
        ],
      }),
    }
  },
  ticket(trial) {
    const { world, pick, status, running } = trial
    const { config } = world
    const there = pick(config.nodes.filter(({ site }) => site !== status.node.site))
    if (there === undefined) return {}
    const survey = { config, own: { status }, others: [{ status: statusAt(world, there.id) }], obstacles: [] }
    const trip = tripsOf(survey, undefined).find(({ to }) => to === there.site)
    const answer = order(trial, { kind: "ticket-move", ticket: pick(config.tickets).name, to: there.site })
    const arrived = running.filter((name) =>
      config.nodes.some(({ id, site }) => site === there.site && world.active(name).includes(id)),
    )
    return {
      "ticket move": [running.filter((name) => answer.includes(`; ${name} will `)), downIn(trial)],
      ...(trip?.skipped === undefined && { "rehearse a site": [running, arrived] }),
    }
  },
}

function trial(seed: number): Record<string, Comparison> {
  const random = createRandom(seed)
  const pick: Pick = <T>(from: readonly T[]) => from[Math.floor(draw(random) * from.length)] as T
  const config = drawnConfig(pick)
  const world = new World(config, { seed, serviceDelay: 200 })
  const names = config.services.map(({ name }) => name)
  const holder = () =>
    config.nodes.map(({ id }) => statusAt(world, id)).find(({ rights }) => rights.mandates[0]?.held ?? true)
  world.start()
  world.run(settledWithin)
  for (const { name, mode } of config.services)
    if (mode === "manual") world.command(holder()?.node.id ?? 1, { kind: "service-start", service: name })
  world.run(3_000)
  const { id } = pick(config.nodes)
  const past = pick([
    undefined,
    undefined,
    () => world.command(id, { kind: "node-standby", node: id }),
    () => world.services.checks.troubles.set(`${id}:uplink`, "fails"),
    () => {
      const name = pick(names)
      world.obstruct(id, name, 600_000)
      world.event(id, {
        kind: "service-prechecked",
        service: name,
        expected: { cause: "no-carrier", detail: "unplugged" },
      })
    },
    () => world.command(id, { kind: "service-move", service: pick(names), to: id }),
    () => world.command(id, { kind: "service-stop", service: pick(names) }),
    () => world.die(id, pick(names)),
  ])
  past?.()
  probeUplinks(world)
  world.run(past === undefined ? 2_000 : settledWithin)
  const status = holder()
  const running = names.filter((name) => runs(world, name))
  if (status === undefined || running.length === 0) return {}
  const members = config.nodes.filter(({ site }) => site === status.node.site)
  const name = pick(["loss", "loss", "standby", "move", config.sites.length > 1 ? "ticket" : "move"])
  const found = experiments[name]?.({ world, pick, status, running, members, isPristine: past === undefined })
  return { ...found, safety: [[], world.violations] }
}

/** `compared` counts the promises of each source. */
export function promiseTrials(from: number, count: number) {
  const compared: Record<string, number> = {}
  const wrong: string[] = []
  for (let seed = from; seed < from + count; seed += 1)
    for (const [source, [promised, happened]] of Object.entries(trial(seed))) {
      compared[source] = (compared[source] ?? 0) + 1
      if (!isDeepStrictEqual(promised, happened))
        wrong.push(`seed ${seed}, ${source}: ${JSON.stringify({ promised, happened })}`)
    }
  return { compared, wrong }
}
