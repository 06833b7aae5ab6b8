/**
 * What the operator on duty relies on during an upgrade, beside the database: standing orders, heartbeat disks, and
 * pages at a real webhook. Incidents come from health checks, which are named `NODE/CHECK` as in a page.
 */
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, onTestFailed, onTestFinished } from "vitest"
import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { run } from "../../support/cluster/child.ts"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { type ServicePlan, serviceTables } from "../../support/cluster/cluster-toml.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { giveNodesTheReceiver } from "../../support/receivers/on-nodes.ts"
import { inOneLine, isPage, isResolution, type Message, openPages } from "../../support/receivers/pages.ts"

const limit = 120_000
const patiently = { timeout: limit, interval: 500 }
const checkNames = ["power", "disk", "fan"]

/** Each incident gets a page of its own, and soon. */
const alertRules = `
[[route]]
receivers = ["demo"]
group_by = ["kind", "subject"]
group_interval = "1s"
[kind.check-failing]
for = "1s"
clear = "1s"
[kind.node-down]
clear = "1s"
`

/** Adds the services `web` and `batch`, a heartbeat disk for each site, and the alert rules of witness and nodes. */
export function equipment(cluster: Cluster): void {
  const { configFile, alertsFile, directory, nodes } = cluster.layout
  let toml = readFileSync(configFile, "utf8")
  for (const { name, site, link } of nodes) {
    const disk = join(directory, `${site}.disk`)
    writeFileSync(disk, Buffer.alloc(2 ** 21))
    toml = toml.replace(`"${link}"`, `"${link}", "disk:${disk}"`)
    mkdirSync(join(directory, "broken", name), { recursive: true })
  }
  const checks = checkNames.map((name) => {
    const test = shell(`test ! -e ${directory}/broken/$QUORUMBEAT_NODE/${name}`)
    return { name, run: test, interval_ms: 1_000, timeout_ms: 10_000, fall: 1, rise: 1 }
  })
  const watched = { ...flagService("watched", directory, { prefer: checkNames }), checks }
  const services = [flagService("web", directory), flagService("batch", directory), watched]
  writeFileSync(configFile, toml + services.map(serviceTables).join(""))
  writeFileSync(join(directory, "batch.starts"), "")
  appendFileSync(alertsFile, alertRules)
  const relay = giveNodesTheReceiver(cluster)
  onTestFinished(() => relay.kill())
}

const shell = (script: string): readonly string[] => ["/bin/sh", "-c", script]

/** The service is a file in the one directory that a database machine loses with its power. */
function flagService(name: string, directory: string, keys: ServicePlan["keys"] = {}): ServicePlan {
  const flag = `/run/postgresql/${name}.flag`
  const start = shell(`touch ${flag}; echo $QUORUMBEAT_NODE >>${directory}/${name}.starts`)
  const monitor = shell(`test -e ${flag} || exit 7`)
  return {
    name,
    keys: { proof: "self-lease", self_lease_margin_ms: 50, ...keys },
    resources: [{ kind: "command", name: "flag", start, stop: shell(`rm -f ${flag}`), monitor }],
  }
}

export class Duty {
  readonly #cluster: Cluster
  /** The page of each incident whose cause has not been repaired, by kind and subject. */
  readonly #open = new Map<string, Message>()
  #orders: readonly string[] = []
  /** The starts of `batch` before it was stopped. */
  #starts: string | undefined

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    onTestFailed(() => {
      for (const message of this.#messages) process.stdout.write(`${message.type} ${inOneLine(message)}\n`)
    })
  }

  /** `standing`: all orders that the nodes must list from now on, sorted. */
  async order(program: string, line: string, standing: readonly string[]): Promise<void> {
    const { runtimeDirectory } = this.#cluster.agent("a1").node
    await run([process.execPath, program, ...line.split(" "), "--runtime-dir", runtimeDirectory])
    this.#orders = standing
  }

  breakCheck(check: string): Promise<void> {
    return this.expectPage("check-failing", `check ${check}`, () =>
      writeFileSync(this.#path("broken", check), ""),
    )
  }

  repairCheck(check: string): Promise<void> {
    return this.expectResolution("check-failing", `check ${check}`, () => rmSync(this.#path("broken", check)))
  }

  async expectPage(kind: string, subject: string, cause: () => unknown): Promise<void> {
    const page = await this.#messageAfter(
      cause,
      `a page for ${kind} ${subject}`,
      (message) =>
        isPage(message) && message.incidents.some((each) => each.kind === kind && each.subject === subject),
    )
    this.#open.set(`${kind} ${subject}`, page)
  }

  /** The resolution must have the key of the page, or a paging service would keep the page open. */
  async expectResolution(kind: string, subject: string, repair: () => unknown): Promise<void> {
    const key = this.#open.get(`${kind} ${subject}`)?.dedup_key
    await this.#messageAfter(
      repair,
      `the resolution of ${kind} ${subject}`,
      (message) => isResolution(message) && message.dedup_key === key,
    )
    this.#open.delete(`${kind} ${subject}`)
  }

  /** Each node has the orders and both links, `batch` has not started again, and no page was resolved too early. */
  async expectAllKept(after: string): Promise<void> {
    for (const agent of this.#cluster.agents) {
      const shown = async () => {
        const { orders = [], peers = [] } = (await agent.status())?.status ?? {}
        return {
          orders: orders.map(({ order, node, service }) => `${order} ${node ?? service}`).sort(),
          links: peers.find(({ site }) => site === agent.node.site)?.links.map(({ state }) => state),
        }
      }
      await expect
        .poll(shown, { ...patiently, message: `${agent.name} after ${after}` })
        .toEqual({ orders: this.#orders, links: ["up", "up"] })
    }
    const starts = readFileSync(this.#path("batch.starts"), "utf8")
    this.#starts ??= starts
    expect(starts, `starts of the stopped service after ${after}`).toBe(this.#starts)
    const resolved = this.#messages.filter(isResolution)
    const early = [...this.#open.values()].filter((page) =>
      resolved.some(({ at, dedup_key }) => at > page.at && dedup_key === page.dedup_key),
    )
    expect(early.map(inOneLine), `resolved without a repair after ${after}`).toEqual([])
  }

  /** The page of a one-off incident stays open for a quarter of an hour. */
  async expectAllResolved(): Promise<void> {
    await this.#cluster.healthy(limit)
    const lasting = () =>
      openPages(this.#messages).filter(({ kind }) => knownEntry(kind)?.effect !== "happens")
    await expect.poll(() => lasting().map(inOneLine), patiently).toEqual([])
  }

  async #messageAfter(
    act: () => unknown,
    what: string,
    fits: (message: Message) => boolean,
  ): Promise<Message> {
    const before = this.#messages.length
    await act()
    return await waitFor({ what, limit, interval: 100 }, () => this.#messages.slice(before).find(fits))
  }

  get #messages(): readonly Message[] {
    return this.#cluster.receiver.messages
  }

  #path(...parts: readonly string[]): string {
    return join(this.#cluster.layout.directory, ...parts)
  }
}
