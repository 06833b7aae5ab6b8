/**
 * Emergencies in which more goes wrong while quorum is forced. The operator always tells the truth, and no
 * named node returns behind a partition. So the oracle tolerates neither two owners nor an unaccepted loss.
 */

import type { CommandResult } from "../../../node-agent/core/step/effects.ts"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import {
  accepted,
  oneSite,
  type Plain,
  parse,
  service,
  sitesOf,
  witness,
} from "../../support/config-builder.ts"
import { ipService, selfLease } from "../../support/layouts.ts"
import { readDocument } from "../faults/documents.ts"
import { ignoredTicket } from "../faults/ignored-tickets.ts"
import { ledger, started, withDatabases } from "../replicas/setup.ts"
import { World } from "../world/world.ts"
import { answerStrangers } from "./strangers.ts"

const proofs = {
  "self-lease": selfLease,
  gate: ipService,
  watchdog: { proof: "watchdog" },
  operator: { proof: "operator" },
  "fence device": { proof: "operator" },
  database: selfLease,
} as const

export type Proof = keyof typeof proofs

/** A running cluster, and what an operator does to it. Times are in seconds. */
export class ForcedCluster {
  readonly world: World
  readonly ids: readonly number[]
  readonly file: Plain

  /** `sizes`: the number of nodes at each site. */
  constructor(sizes: readonly number[], proof: Proof = "self-lease", more: Plain = {}, seed = 1) {
    const sites = Object.fromEntries(sizes.map((size, index) => [["north", "south", "west"][index], size]))
    const layout: Plain = sizes.length === 1 ? oneSite(sizes[0] ?? 0) : sitesOf(sites)
    const nodes = layout.node as readonly Plain[]
    const device = { name: "power", agent: "fence_ipmilan", nodes: nodes.map(({ name }) => name) }
    const wan = sizes.length > 1 && { mandate_ttl_ms: 4000, wan_silent_ms: 3000 }
    const file = {
      ...layout,
      witness,
      timings: { ...calmRing, voice_ttl_ms: 10_000, ...wan },
      service: [service(ledger, proofs[proof])],
      ...(proof === "watchdog" && { node: nodes.map((node) => ({ ...node, watchdog: { timeout_s: 5 } })) }),
      ...(proof === "fence device" && { fence: [device] }),
      ...more,
    }
    const config = accepted(parse(file))
    this.file = file
    const readConfiguration = (document: string) => {
      const read = readDocument(document)
      return read && proof === "database" ? withDatabases(read) : read
    }
    const options = { seed, healthEvery: 1_000, readConfiguration }
    this.world =
      proof === "database" ? started(config, { ...options, sharesNetwork: true }) : new World(config, options)
    this.ids = config.nodes.map(({ id }) => id)
    if (proof !== "database") this.world.start()
    this.world.ringKeys.copiesKeys = false
    answerStrangers(this.world)
    // The absent voters still have an older in-sync set.
    this.world.tolerate((rule, what) => rule === "I6" && what.startsWith("set "))
    this.run(15)
  }

  run(seconds: number): void {
    this.world.run(1_000 * seconds)
  }

  get live(): readonly number[] {
    return this.ids.filter((id) => this.world.host(id).node !== undefined)
  }

  get owners(): readonly number[] {
    return this.world.active(ledger)
  }

  runsWithin(seconds: number): boolean {
    return this.world.runUntil(() => this.owners.length > 0, 1_000 * seconds)
  }

  status(id: number) {
    return statusOf(this.world.core(id), this.world.core(id).steppedAt)
  }

  give(id: number, command: OperatorCommand): CommandResult | undefined {
    const request = this.world.command(id, command)
    const answer = () => this.world.answers.find((each) => each.request === request)?.result
    if (answer() === undefined) this.world.runUntil(() => answer() !== undefined, 5_000)
    return answer()
  }

  force(id: number, ...off: readonly number[]): CommandResult | undefined {
    return this.give(id, { kind: "quorum-force", off: off.map(nodeId) })
  }

  /** The witness and the nodes fail for long enough to be named. */
  lose(...off: readonly number[]): void {
    this.world.witnessUp = false
    this.world.powerOff(...off)
    this.run(13)
  }

  acceptLoss(id: number): boolean {
    return this.give(id, { kind: "service-accept-loss", service: ledger, node: nodeId(id) })?.kind === "done"
  }

  isolate(id: number): void {
    for (const other of this.ids) if (other !== id) this.world.cut(id, other)
    this.world.cut(id, "@witness")
  }

  reboot(...ids: readonly number[]): void {
    this.world.powerOff(...ids)
    this.world.start(...ids)
  }
}

const troubles = [
  "a node returns",
  "a node returns without its record",
  "the witness returns",
  "the service moves",
  "an agent dies",
  "a node reboots",
  "the anchor is cut off",
  "the anchor is replaced",
  "the key is rotated",
] as const

export interface TroubledEmergency {
  readonly seed: number
  readonly sizes: readonly number[]
  /** This many nodes fail, from the first on. The last node takes the command. */
  readonly lost: number
  readonly proof: Proof
  readonly troubles: readonly (typeof troubles)[number][]
}

function picker(seed: number) {
  const random = createRandom(seed)
  return <T>(from: readonly T[]) => from[Math.floor(draw(random) * from.length)] as T
}

const losses = [
  { sizes: [2], lost: 1 },
  { sizes: [3], lost: 2 },
  { sizes: [4], lost: 2 },
  { sizes: [4], lost: 3 },
  { sizes: [5], lost: 3 },
  { sizes: [5], lost: 4 },
  { sizes: [2, 2], lost: 1 },
  { sizes: [2, 2], lost: 2 },
  { sizes: [2, 2], lost: 3 },
  { sizes: [1, 3], lost: 1 },
  { sizes: [1, 1, 1], lost: 2 },
]

export function drawTroubledEmergency(seed: number): TroubledEmergency {
  const pick = picker(seed ^ 0x7f0ce)
  const proof = pick<Proof>(["database", "database", ...(Object.keys(proofs) as Proof[])])
  return { seed, ...pick(losses), proof, troubles: Array.from({ length: 5 }, () => pick(troubles)) }
}

/** Returns what went wrong, if anything. */
export function playTroubledEmergency(emergency: TroubledEmergency): string | undefined {
  const run = new TroubledRun(emergency)
  const problem = run.play()
  return run.world.violations[0] ?? problem
}

class TroubledRun extends ForcedCluster {
  readonly #emergency: TroubledEmergency
  readonly #pick
  #anchor: number
  #hasLostRecord = false

  constructor(emergency: TroubledEmergency) {
    super(emergency.sizes, emergency.proof, {}, emergency.seed)
    this.#emergency = emergency
    this.#pick = picker(emergency.seed)
    this.#anchor = this.ids.length
  }

  play(): string | undefined {
    this.lose(...this.ids.slice(0, this.#emergency.lost))
    if (!this.#force()) return `refused: ${this.world.answers.at(-1)?.result.message}`
    if (!this.#recover()) return "the force did not start the service"
    for (const trouble of this.#emergency.troubles) {
      this.run(this.#pick([0.3, 3, 8, 25]))
      this.#cause(trouble)
    }
    this.run(25)
    this.world.heal()
    this.run(3)
    this.world.witnessUp = true
    for (const id of this.#down) this.world.start(id)
    this.run(40)
    if (!this.#recover()) return "the service does not run although everything is back"
    this.run(10)
    const forced = this.live.filter((id) => this.status(id).forced !== undefined)
    return forced.length > 0 ? `the force has not ended on ${forced}` : ignoredTicket(this.world)
  }

  get #down(): readonly number[] {
    return this.ids.filter((id) => !this.live.includes(id))
  }

  /** Powers off what does not answer, and repeats the command while it is refused. */
  #force(): boolean {
    const off = this.#down
    this.world.powerOff(...off)
    for (let attempt = 0; attempt < 6; attempt++) {
      if (this.live.includes(this.#anchor) && this.force(this.#anchor, ...off)?.kind === "done") return true
      this.run(5)
    }
    return false
  }

  #recover(): boolean {
    if (this.runsWithin(25)) return true
    if (this.#emergency.proof === "database")
      this.live.toReversed().some((id) => this.acceptLoss(id) && this.runsWithin(30))
    // A ticket that changes sites without a release needs the other site's nodes confirmed.
    return this.runsWithin(30) || this.live.some((id) => this.status(id).services[0]?.state === "blocked")
  }

  #cause(trouble: (typeof troubles)[number]): void {
    const { world } = this
    const other: number | undefined = this.#pick(this.live.filter((id) => id !== this.#anchor))
    const isUp = this.live.includes(this.#anchor)
    switch (trouble) {
      case "a node returns":
      case "a node returns without its record":
        return this.#bringBack(trouble !== "a node returns")
      case "the witness returns":
        world.witnessUp = true
        return
      case "the service moves":
        if (other !== undefined)
          this.give(other, { kind: "service-move", service: ledger, to: nodeId(other) })
        return
      case "an agent dies":
        return other === undefined ? undefined : world.kill(other)
      case "a node reboots":
        return other === undefined ? undefined : this.reboot(other)
      case "the anchor is cut off":
        return this.isolate(this.#anchor)
      case "the anchor is replaced":
        return this.#replaceAnchor(other ?? this.#anchor)
      case "the key is rotated":
        if (!isUp || this.status(this.#anchor).forced?.here !== true) return
        this.give(this.#anchor, { kind: "key-rotate" })
        for (const id of this.#down) this.give(this.#anchor, { kind: "key-leave-out", node: nodeId(id) })
    }
  }

  #bringBack(isWiped: boolean): void {
    const id: number | undefined = this.#pick(this.#down)
    if (id === undefined) return
    this.world.heal()
    // With more lost records, ordinary votes give no guarantee either (SPEC V12).
    if (isWiped && !this.#hasLostRecord) {
      this.#hasLostRecord = true
      this.world.powerOff(id)
      this.world.loseDisk(id)
    }
    this.world.start(id)
    this.run(2)
  }

  #replaceAnchor(next: number): void {
    this.lose(this.#anchor)
    this.world.heal()
    if (next === this.#anchor) this.world.start(next)
    this.#anchor = next
    if (this.#force() && this.#pick([true, false])) this.#recover()
  }
}
