// A service with replicas on three real agents: no acknowledged write is lost in any failover or switchover.

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { timeout, useLab } from "../lab.ts"

const support = join(import.meta.dirname, "../../support/replicated-store")
const db = serviceName("db")

const lab = useLab({
  name: "replicas",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  configure: (toml, { directory }) => {
    const program = (...words: readonly string[]): string =>
      JSON.stringify(["/bin/sh", join(support, "store.sh"), directory, ...words])
    const file = join(directory, "$QUORUMBEAT_NODE", "store", "companion")
    const shell = (script: string): string => JSON.stringify(["/bin/sh", "-c", script.replace("$FILE", file)])
    return `${toml}
[[service]]
name = "db"
replicas = true
proof = "self-lease"
self_lease_margin_ms = 50
[[service.resource]]
kind = "command"
name = "store"
start = ${program("start")}
stop = ${program("stop")}
monitor = ${program("monitor")}
replica = ${program()}
monitor_interval_ms = 1000
environment = { STORE_NODE = ${JSON.stringify(process.execPath)}, STORE_PROGRAM = ${JSON.stringify(join(support, "store.ts"))} }
[[service.resource]]
kind = "command"
name = "companion"
start = ${shell("touch $FILE")}
stop = ${shell("rm -f $FILE")}
monitor = ${shell("test -e $FILE || exit 7")}
`
  },
})

const homeOf = (node: string): string => join(lab.cluster.layout.directory, node, "store")
const dataOf = (node: string): string => readFileSync(join(homeOf(node), "data"), "utf8")

type Shown = StatusAnswer["status"]["services"][number]

/** The service, once `holds` is true of it. */
function shown(what: string, holds: (service: Shown) => boolean): Promise<Shown> {
  let last = ""
  const instead = (): string => last
  return waitFor({ what, limit: 2 * timeout, interval: 200, instead }, async () => {
    for (const agent of lab.cluster.agents) {
      const service = (await agent.status())?.status.services.find(({ name }) => name === db)
      if (service !== undefined) last = JSON.stringify([service.state, service.reason, service.replicas])
      if (service !== undefined && holds(service)) return service
    }
    return undefined
  })
}

const isInSync = ({ state, replicas = [] }: Shown): boolean =>
  state === "running" && replicas.length === 3 && replicas.every((each) => each.in_sync)

let count = 0
/** Every write that was answered. */
const acknowledged: string[] = []

/** One write to the node, answered within the client's timeout. */
async function write(node: string): Promise<void> {
  count += 1
  const id = `w${count}`
  writeFileSync(join(homeOf(node), "inbox", id), "")
  const answer = join(homeOf(node), "answers", id)
  await waitFor(
    { what: `write ${id} to ${node} answered`, limit: timeout },
    () => existsSync(answer) || undefined,
  )
  acknowledged.push(id)
}

function expectAll(node: string): void {
  const there = new Set(
    dataOf(node)
      .split("\n")
      .map((line) => line.split(" ")[1]),
  )
  expect(
    acknowledged.filter((id) => !there.has(id)),
    `lost on ${node}`,
  ).toEqual([])
}

/** The machine loses power: its agent and its store end at once. */
async function powerOff(agent: Agent): Promise<void> {
  await agent.kill()
  process.kill(Number(readFileSync(join(homeOf(agent.name), "pid"), "utf8")), "SIGKILL")
}

it("[RS3] [RS4] [RS9] another replica takes over with every acknowledged write", async () => {
  const { owner: first = "" } = await shown("all replicas in sync", isInSync)
  for (let number = 0; number < 5; number++) await write(first)
  await powerOff(lab.agent(first))
  const { owner: second = "" } = await shown("a new primary", ({ state, owner }) => {
    return state === "running" && owner !== first
  })
  expectAll(second)
  // The lost replica is given up, so writes continue without it.
  for (let number = 0; number < 5; number++) await write(second)
  lab.agent(first).start()
  await shown("the former primary in sync again", isInSync)
  expectAll(first)
})

it("[RS1] [RS14] a move loses nothing, and takes the other resources along", async () => {
  const { owner = "", replicas = [] } = await shown("all replicas in sync", isInSync)
  await write(owner)
  const target = replicas.find(({ node }) => node !== owner)?.node ?? ""
  await lab.agent(owner).command({
    kind: "service-move",
    service: db,
    to: nodeId(lab.agent(target).node.id),
  })
  await shown("the service moved", (service) => service.state === "running" && service.owner === target)
  await write(target)
  expectAll(target)
  expect(existsSync(join(homeOf(owner), "data.diverged"))).toBe(false)
  const hasCompanion = (node: string): boolean => existsSync(join(homeOf(node), "companion"))
  expect(replicas.map(({ node }) => node).filter(hasCompanion)).toEqual([target])
})
