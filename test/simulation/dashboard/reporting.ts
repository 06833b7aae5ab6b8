/** Gives the posts of a simulated cluster their verdicts, as its agents would, and shows them to a witness. */

import { expect } from "vitest"
import { redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import { withOverview, withVerdict } from "../../../node-agent/control/witness/with-verdict.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { overviewToReport } from "../../../node-agent/status/verdict/overview/reported.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { registrationOf } from "../../../protocol/configuration/registration.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { encodeSummary, parseSummary, type Summary } from "../../../protocol/witness/summaries.ts"
import type { Described } from "../../../worker/cluster/dashboard/described.ts"
import { overviewOf as atWitness } from "../../../worker/cluster/dashboard/overview.ts"
import { describeForPages } from "../../../worker/cluster/overview.ts"
import { newRecord } from "../../../worker/cluster/record.ts"
import { checkSilence, emptyWatch, fingerprintOf, noteSummary } from "../../../worker/cluster/watch/sites.ts"
import {
  parseConfiguration,
  type WitnessConfiguration,
} from "../../../worker/portable/arbiter/configuration.ts"
import type { Overview } from "../../../worker/portable/dashboard/overview.ts"
import { answerAt } from "../world/status.ts"
import type { World } from "../world/world.ts"
import { played, type SceneName } from "./scenes.ts"

const start = Date.UTC(2040, 0, 1)

class Reporting {
  /** Posts that the witness has to store because an operator would see a change. */
  changes = 0
  posts = 0
  readonly world: World
  readonly #configuration: WitnessConfiguration
  #watch = emptyWatch

  constructor(world: World) {
    this.world = world
    const parsed = parseConfiguration(JSON.stringify(registrationOf(world.config)))
    if (parsed.kind === "error") throw new Error(parsed.error.detail)
    this.#configuration = parsed.value
    const receive = world.witness.receive.bind(world.witness)
    world.witness.receive = (summary, ...rest) => {
      this.#note(summary)
      receive(summary, ...rest)
    }
  }

  get now(): WallTime {
    return wallTime(start + Math.round(this.world.now))
  }

  answerOf(node: number): StatusAnswer {
    return answerAt(this.world, node)
  }

  described(): Described {
    const [configuration, { now }] = [this.#configuration, this]
    const { watch } = checkSilence(this.#watch, configuration, now)
    const record = { ...newRecord("witness", now), watch, leases: this.world.witness.state.leases }
    const history = { events: [], incidents: [], deliveries: [] }
    return describeForPages({ cluster: "shop", configuration, record, armed: undefined, ...history }, [], now)
  }

  #note(posted: Summary): void {
    const { now, world } = this
    if (world.host(posted.node).node === undefined) return
    const answer = redactedStatus(this.answerOf(posted.node), world.config)
    const overview = () => overviewToReport(answer, world.config, now)
    const read = parseSummary(
      encodeSummary(
        withOverview(withVerdict({ ...posted, events: [] }, answer, judge(answer), now), overview),
      ),
    )
    if (read.kind === "error") throw new Error(JSON.stringify(read.error))
    const { watch } = noteSummary(this.#watch, this.#configuration, read.value, now)
    this.posts += 1
    if (fingerprintOf(watch) !== fingerprintOf(this.#watch)) this.changes += 1
    this.#watch = watch
  }
}

/** The scene after every site has sent a keepalive. */
export function reported(name: SceneName, wait = 35_000): Reporting {
  const all: Reporting[] = []
  played(name, (world) => all.push(new Reporting(world)))
  const [reporting] = all
  if (reporting === undefined) throw new Error("the scene has no world")
  reporting.world.run(wait)
  return reporting
}

export const shown = (reporting: Reporting): Overview => atWitness(reporting.described(), reporting.now)

function essence({ verdict, nodes, services, witness, sites, ballots }: Overview): unknown {
  const { kind, condition, sentence, fix, nextFailure, answers } = verdict
  const json = JSON.stringify({
    verdict: [kind, condition, sentence, fix, nextFailure, answers.map(({ answer }) => answer)],
    witness: [witness?.state, witness?.ifLost],
    losses: [...sites, ...nodes].map(({ name, ifLost }) => [name, ifLost]),
    services: services.map(({ name, state, owner, addresses, successors, replicas }) => ({
      ...{ name, state, owner, addresses, successors },
      replicas: replicas.map(({ node, role, inSync }) => [node, role, inSync]),
    })),
    ballots: ballots.map(({ title, votes }) => ({ title, votes })),
  })
  return JSON.parse(json)
}

/** The witness shows what this node does, and further posts change nothing. */
export function expectSameAsNode(name: SceneName, node: number): void {
  const reporting = reported(name)
  const own = overviewOf(reporting.answerOf(node), reporting.world.config, reporting.now)
  expect(essence(shown(reporting))).toEqual(essence(own))
  const { changes, posts } = reporting
  reporting.world.run(65_000)
  expect(reporting.posts).toBeGreaterThan(posts + 1)
  expect(reporting.changes).toBe(changes)
}
