/**
 * The pair of the tutorial: two machines with the profile `relaxed`, a witness, and the service `web`, which is a
 * virtual IP and nginx under systemd. The witness and both nodes have the same webhook, with the default alert timings.
 * Several pairs can run in one test process.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { timingsOfNewClusters } from "../../../../protocol/configuration/profiles.ts"
import type { Agent } from "../../../support/cluster/agent.ts"
import { type Child, run } from "../../../support/cluster/child.ts"
import { Cluster } from "../../../support/cluster/cluster.ts"
import { now, waitFor } from "../../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../../support/cluster/workplace.ts"
import { Machines } from "../../../support/machines/machines.ts"
import { bootSystemd, removeControlGroup } from "../../../support/machines/systemd.ts"
import { giveNodesTheReceiver } from "../../../support/receivers/on-nodes.ts"
import { inOneLine, isPage, type Message } from "../../../support/receivers/pages.ts"

export const nodes = ["a1", "a2"]
const address = "10.98.0.100"
const limit = 240_000

/** A busy test machine raises these. Incidents of this severity are not sent. */
const withoutLoadWarnings = '[kind.node-late]\nseverity = "info"\n[kind.machine-fault]\nseverity = "info"\n'

const nginxFile = `cat >/run/nginx.conf <<END
pid /run/nginx.pid;
error_log /dev/null;
events {}
http { access_log off; server { listen 80; return 200 $(hostname); } }
END`
const nginxUnit = [
  "Type=forking",
  "PIDFile=/run/nginx.pid",
  "ExecStart=/usr/sbin/nginx -e stderr -c /run/nginx.conf",
]

export class PagedPair {
  readonly cluster: Cluster
  readonly #workplace: Workplace
  readonly #marks: { readonly at: number; readonly text: string }[] = []
  #relay: Child | undefined

  private constructor(cluster: Cluster, workplace: Workplace) {
    this.cluster = cluster
    this.#workplace = workplace
  }

  static async prepare(): Promise<PagedPair> {
    const workplace = await createWorkplace("incident")
    const { directory } = workplace
    const machines = new Machines({
      names: nodes,
      folder: join(directory, "machines"),
      overlays: { "/run": ["*"] },
      setup: `${nginxFile}\n${bootSystemd(basename(directory), "web.service", nginxUnit)}`,
    })
    machines.addGuest("client")
    const resources = [
      { kind: "ip", name: "address", address: `${address}/24` },
      { kind: "systemd", name: "unit", unit: "web.service" },
    ]
    const cluster = await Cluster.prepare({
      ...workplace,
      name: "shop",
      sites: [{ name: "north", nodes }],
      profile: "relaxed",
      timings: { voice_ttl_ms: timingsOfNewClusters.voice_ttl_ms },
      hasWitness: true,
      hasLedger: false,
      services: [{ name: "web", keys: { proof: "gate" }, resources }],
      alertRules: withoutLoadWarnings,
      machines,
      trace: false,
    })
    return new PagedPair(cluster, workplace)
  }

  async start(): Promise<void> {
    const { cluster } = this
    const { alertsFile } = cluster.layout
    writeFileSync(alertsFile, readFileSync(alertsFile, "utf8").replace(/^group_wait.*\n/, ""))
    await cluster.startWitness()
    this.#relay = giveNodesTheReceiver(cluster)
    cluster.startAgents()
  }

  get messages(): readonly Message[] {
    return this.cluster.receiver.messages
  }

  /** Waits until a client gets an answer, and returns the node that gave it. */
  async owner(): Promise<Agent> {
    const curl = [...this.cluster.machines.of("client").onNetwork, "curl", "-sfm2", `http://${address}/`]
    const name = await this.until("web answers", () => run(curl).catch(() => undefined))
    return this.cluster.agent(name)
  }

  async healthy(): Promise<void> {
    await this.owner()
    await this.cluster.healthy(limit)
  }

  async paged(count = 1): Promise<void> {
    await this.until(`page ${count}`, () => this.messages.filter(isPage)[count - 1])
  }

  until<T>(what: string, look: () => T | undefined | Promise<T | undefined>): Promise<T> {
    return waitFor({ what, limit, interval: 1_000 }, look)
  }

  /** Runs `quorumbeat` on a node. */
  type({ machine, node }: Agent, words: string): Promise<string> {
    const program = [process.execPath, this.#workplace.program, ...words.split(" ")]
    return run([...machine.inside, ...program, "--runtime-dir", node.runtimeDirectory])
  }

  /** A clean shutdown, and half a minute until the machine is back. */
  async reboot(agent: Agent): Promise<void> {
    await agent.stop(limit)
    await this.cluster.turnOff(agent.name)
    await sleep(30_000)
    await this.cluster.turnOn(agent.name)
    await this.cluster.whole(limit)
  }

  /** Adds a line to the timeline, and returns its time. */
  mark(text: string): number {
    this.#marks.push({ at: now(), text })
    return now()
  }

  /** The marks and all that the webhook has received, in seconds since `from`. */
  timeline(from: number): string {
    return [...this.#marks, ...this.messages.map((message) => ({ at: message.at, text: inOneLine(message) }))]
      .toSorted((a, b) => a.at - b.at)
      .map(({ at, text }) => `${String(Math.round((at - from) / 1_000)).padStart(6)} s  ${text}\n`)
      .join("")
  }

  async close({ keepsLogs }: { readonly keepsLogs: boolean }): Promise<void> {
    await this.#relay?.kill()
    await this.cluster.end()
    await this.cluster.machines.remove()
    removeControlGroup(basename(this.#workplace.directory))
    if (keepsLogs) process.stderr.write(`logs: ${this.#workplace.directory}\n`)
    else removeWorkplace(this.#workplace)
  }
}
