/** The states of the live cluster in which the screenshots are taken and the browser tests run. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { VerdictState } from "../../../protocol/verdict.ts"
import { serviceTables } from "../../support/cluster/cluster-toml.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { answerGapMax } from "./answers.ts"
import { type LiveCluster, type NodeName, type Part, parts, serverResource, sites } from "./cluster.ts"

/** The nodes by what they do while the cluster is healthy. */
interface Roles {
  readonly owner: NodeName
  /** The owner's neighbour. */
  readonly spare: NodeName
  /** The nodes of the other site. Only the first posts to the witness. */
  readonly standby: readonly [NodeName, NodeName]
}

export interface State {
  readonly broken: (roles: Roles) => readonly Part[]
  readonly viewer: (roles: Roles) => NodeName
  /** What `status --json` says at the viewer once it has noticed everything. */
  readonly verdict: VerdictState
  /** The first word of its overview. */
  readonly word: string
  /** The same for the witness. Left out if it is stopped. */
  readonly atWitness?: { readonly verdict: string; readonly word: string }
}

const healthy = { verdict: "healthy", word: "Healthy" } as const
const atRisk = { verdict: "degraded", word: "At risk" } as const
const degraded = { verdict: "degraded", word: "Degraded" } as const
const blocked = { verdict: "service-down", word: "Blocked" } as const
const owner = (roles: Roles): NodeName => roles.owner
const spare = (roles: Roles): NodeName => roles.spare

/** In an order that needs few repairs. */
export const states = {
  healthy: { broken: () => [], viewer: owner, ...healthy, atWitness: healthy },
  "standby-site": { broken: () => [], viewer: ({ standby }) => standby[0], ...healthy, atWitness: healthy },
  "spare-lost": { broken: ({ spare }) => [spare], viewer: owner, ...atRisk, atWitness: atRisk },
  "owner-lost": { broken: ({ owner }) => [owner], viewer: spare, ...atRisk, atWitness: atRisk },
  "wan-cut": { broken: () => ["wan"], viewer: owner, ...atRisk, atWitness: atRisk },
  "wan-cut-standby-site": {
    broken: () => ["wan"],
    viewer: ({ standby }) => standby[1],
    ...degraded,
    atWitness: atRisk,
  },
  down: { broken: () => ["wan", "witness"], viewer: owner, verdict: "service-down", word: "Down" },
  "no-quorum": {
    broken: ({ spare }) => ["wan", "witness", spare],
    viewer: owner,
    verdict: "no-rights",
    word: "No quorum",
  },
  "witness-stopped": { broken: () => ["witness"], viewer: owner, ...atRisk },
  "site-lost": {
    broken: ({ owner, spare }) => [owner, spare],
    viewer: ({ standby }) => standby[0],
    ...atRisk,
    atWitness: atRisk,
  },
  blocked: { broken: ({ owner }) => [owner], viewer: spare, ...blocked, atWitness: blocked },
} as const satisfies Readonly<Record<string, State>>

export type StateName = keyof typeof states
export const stateNames = Object.keys(states) as readonly StateName[]

/** In ms. An idle site asks the witness only twice a minute. */
const limit = 90_000

export class States {
  readonly #live: LiveCluster
  #roles: Roles | undefined
  #hasBackup = false

  constructor(live: LiveCluster) {
    this.#live = live
  }

  /** Resolves with the viewer, once its verdict is that of the state. */
  async enter(name: StateName): Promise<NodeName> {
    const live = this.#live
    const state: State = states[name]
    const isOnTheWay = (roles: Roles): boolean =>
      parts.every((part) => !live.isBroken(part) || state.broken(roles).includes(part))
    const roles = this.#roles !== undefined && isOnTheWay(this.#roles) ? this.#roles : await this.repair()
    if (name === "blocked") await this.#addBackup(roles)
    await live.break(...state.broken(roles))
    const viewer = live.cluster.agent(state.viewer(roles))
    let seen = ""
    await waitFor({ what: `the state ${name}`, limit, interval: pace, instead: () => seen }, async () => {
      const answer = await viewer.status()
      if (answer === undefined) return undefined
      const { state: verdict, threats } = judge(answer)
      seen = `${verdict}: ${await viewer.complaints()}`
      const isRunning =
        name !== "site-lost" || answer.status.services.every((each) => each.state === "running")
      return (
        (verdict === state.verdict && (state.word !== "At risk" || threats.length > 0) && isRunning) ||
        undefined
      )
    })
    return state.viewer(roles)
  }

  /** Makes the cluster healthy. */
  async repair(): Promise<Roles> {
    const live = this.#live
    await live.repair(...parts)
    await live.cluster.healthy(limit).catch(async (cause: unknown) => {
      const answers = await Promise.all(live.cluster.agents.map((agent) => agent.status()))
      const rights = answers.map((each) => JSON.stringify([each?.status.node.name, each?.status.rights]))
      throw new Error([reasonOf(cause), ...rights].join("\n"))
    })
    const from = Date.now()
    const answering = await waitFor({ what: "web answers", limit }, () => {
      const last = live.client.spans.web?.at(-1)
      return last !== undefined && last.until > from && last.until - last.from > answerGapMax
        ? last.node
        : undefined
    })
    const [north, south] = sites
    const [own, other] = north.nodes.some((node) => node === answering) ? [north, south] : [south, north]
    const [first, second] = own.nodes
    const [owner, spare] = first === answering ? [first, second] : [second, first]
    this.#roles = { owner, spare, standby: other.nodes }
    return this.#roles
  }

  /** Adds a service that does not stop itself, so that an operator has to confirm the loss of its node. */
  async #addBackup({ owner, spare }: Roles): Promise<void> {
    if (this.#hasBackup) return
    this.#hasBackup = true
    const { cluster, plan } = this.#live
    const keys = { nodes: [owner, spare], proof: "operator" }
    const added = serviceTables({ name: "backup", keys, resources: [serverResource("backup", plan)] })
    const file = join(cluster.layout.directory, "with-backup.toml")
    writeFileSync(
      file,
      readFileSync(cluster.layout.configFile, "utf8").replace("version = 1", "version = 2") + added,
    )
    await this.#live.command(owner, "config", "apply", file, "--yes")
    await waitFor({ what: "backup runs", limit, interval: pace }, async () => {
      const services = (await cluster.agent(owner).status())?.status.services
      return services?.find(({ name, state }) => name === "backup" && state === "running")
    })
  }
}
