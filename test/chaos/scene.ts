/** A running cluster with its clients: what steps act on and checks look at. */
import { appendFileSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { timingsOfNewClusters } from "../../protocol/configuration/profiles.ts"
import { catalogue } from "../../protocol/events/catalogue.ts"
import type { Cluster } from "../support/cluster/cluster.ts"
import type { ServicePlan } from "../support/cluster/cluster-toml.ts"
import { Lab } from "../support/cluster/lab.ts"
import { now } from "../support/cluster/waiting.ts"
import type { Machines } from "../support/machines/machines.ts"
import { giveNodesTheReceiver } from "../support/receivers/on-nodes.ts"
import { ageRecord } from "./age.ts"
import { Clients } from "./clients/clients.ts"
import { Displays, metricsAddress } from "./displays/displays.ts"
import { hasPdu, Pdu, withPdu } from "./fencing/pdu.ts"
import { withHeapProbe } from "./heap.ts"
import { NameServers, withWitnessByName } from "./name-servers.ts"
import { Operator } from "./operator/operator.ts"
import { hasSites, type Plan } from "./plan.ts"
import { sharedTicket } from "./services/service.ts"
import type { Action } from "./step.ts"

/** The script with which a machine ends each boot. It is written when the cluster's paths are known. */
const bootScript = "boot.sh"

/** By default an incident closes 30 s after its condition, which would only make each course longer. */
const quickClearing = Object.entries(catalogue)
  .flatMap(([kind, { effect }]) => (effect === "opens" ? `[kind.${kind}]\nclear = "1s"\n` : []))
  .join("")

export class Scene {
  readonly plan: Plan
  readonly lab: Lab
  readonly clients = new Clients()
  readonly nameServers = new NameServers()
  readonly pdu = new Pdu(this)
  /** The actions since the last repair. */
  readonly inEffect: Action[] = []
  /** The services as `cluster.toml` has them at first. */
  readonly servicePlans: readonly ServicePlan[]
  readonly displays: Displays
  readonly operator = new Operator(this)
  /** How often a service has survived a failure as a display had promised. */
  promisesKept = 0

  constructor(plan: Plan) {
    const { sites, services, profile = "industrial" } = plan
    const { mandate_ttl_ms, wan_silent_ms, voice_ttl_ms } = timingsOfNewClusters
    // One layout has the long vote of new clusters. In the others, the default keeps the courses short.
    const vote = plan.layout === "2x1" ? { voice_ttl_ms } : {}
    // A change may give any service the shared ticket.
    const tickets = [sharedTicket, ...services.flatMap(({ ticket }) => ticket ?? [])]
    this.plan = plan
    this.servicePlans = services.flatMap(({ name, ticket = sharedTicket, keys, resources, expand }) => {
      const own = {
        name,
        keys: { ...(hasSites(plan) ? { ticket: ticket.name } : {}), ...keys(plan) },
        resources: resources(plan),
      }
      return expand?.(own, plan) ?? [own]
    })
    this.lab = new Lab({
      ...{ name: "chaos", profile, sites, hasWitness: true, hasLedger: false },
      timings: hasSites(plan) ? { mandate_ttl_ms, wan_silent_ms, ...vote } : {},
      tickets: hasSites(plan) ? Object.fromEntries(tickets.map(({ name, sites }) => [name, sites])) : {},
      services: this.servicePlans,
      agentOptions: () => ["--metrics", metricsAddress],
      environment: ({ name, directory }) => (name === plan.spared ? withHeapProbe(directory) : {}),
      machines: {
        ...(hasSites(plan) ? { sites } : {}),
        disks: Object.assign({}, ...services.map(({ disks }) => disks)),
        overlays: { "/run": ["*"] },
        setup: `[ ! -e "$0/${bootScript}" ] || sh -e "$0/${bootScript}"`,
      },
      hasOwnConfigFiles: true,
      agentDisks: { bytes: 2 ** 26 },
      configure: (toml) => withPdu(withWitnessByName(toml), plan),
      alertRules: quickClearing,
    })
    this.displays = new Displays(this.lab)
  }

  get cluster(): Cluster {
    return this.lab.cluster
  }

  get machines(): Machines {
    return this.lab.machines
  }

  /** Starts everything. It does not wait for the services. */
  async open(): Promise<void> {
    await this.lab.open()
    if (this.plan.isAged) await Promise.all(this.cluster.layout.nodes.map(ageRecord))
    giveNodesTheReceiver(this.cluster)
    await this.nameServers.start(this.cluster)
    if (hasPdu(this.plan)) await this.pdu.start()
    for (const { machine, node } of this.cluster.agents) {
      const script = machine.folder(bootScript)
      const lines = [
        `ln -s ${node.runtimeDirectory} /run/quorumbeat`,
        this.nameServers.boot,
        this.pdu.boot,
        ...this.plan.services.map(({ boot }) => boot?.(this.plan) ?? ""),
      ]
      writeFileSync(script, [`exec >>${machine.folder("boot.log")} 2>&1`, ...lines, ""].join("\n"))
      machine.run("sh", "-e", script)
    }
    for (const { install } of this.plan.services) await install?.(this.machines)
    this.clients.start(this.plan, this.machines)
    this.cluster.startAgents()
  }

  /**
   * After the repair, an agent may still exit or a node be fenced because of a fault that is over. Its
   * systemd unit would start the agent again, and the operator would turn the node on.
   */
  revive(): Promise<void> {
    return this.pdu.exclusively(async () => {
      for (const { name, isRunning } of this.cluster.agents)
        if (!isRunning && this.pdu.mayTurnOn(name)) await this.cluster.turnOn(name)
    })
  }

  /** Prints a line, and adds it to `course.log` beside the other logs. */
  say(text: string): void {
    const line = `${clockTime(now())} ${text}\n`
    process.stdout.write(line)
    appendFileSync(join(this.cluster.layout.directory, "course.log"), line)
  }

  /** Reads from the witness's API as an operator. `path` follows `/v1/clusters/NAME`. Rejects if it fails. */
  async askWitness(path: string): Promise<unknown> {
    const { witnessUrl, name, credentialFile } = this.cluster.layout
    const answer = await fetch(`${witnessUrl}/v1/clusters/${name}${path}`, {
      headers: { authorization: `Bearer ${readFileSync(credentialFile, "utf8").trim()}` },
      signal: AbortSignal.timeout(10_000),
    })
    if (!answer.ok) throw new Error(`the witness answers ${answer.status}: ${await answer.text()}`)
    return await answer.json()
  }
}

/** A time of `now` in UTC, as in the logs. */
export function clockTime(at: number): string {
  return new Date(Date.now() - now() + at).toISOString().slice(11, 23)
}
