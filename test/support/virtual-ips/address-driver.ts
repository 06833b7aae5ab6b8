/**
 * A virtual IP with no cluster behind it, for tests: `prepare`, `start`, `prepared start`, `stop`, `monitor`,
 * `precheck`, `elsewhere`, `peer ADDRESS`, `rate FRAMES`, `also ADDRESS` (starts another one),
 * `pointer KIND` (adds one), `obstacle`, `duplicate` and `impairment` as lines on standard input, one line of output each.
 * Started with the address, the prefix and, if one is configured, the device.
 */
import "../runner/keep-compiled.ts"
import { createInterface } from "node:readline"
import type { ClusterHost } from "../../../node-agent/resources/context.ts"
import { IpResource } from "../../../node-agent/resources/ip/address.ts"
import { failedCheck, failureOf } from "../../../node-agent/resources/resource.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, serviceName } from "../../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../driver-context.ts"

const [address = "", prefix = "", device] = process.argv.slice(2)
const limit = millis(5_000)
const peers: ClusterHost[] = []
const pointers: ResourceConfig[] = []
const resourceFor = (address: string) =>
  new IpResource(
    {
      kind: "ip",
      name: "address",
      address,
      prefix: Number(prefix),
      device,
      startTimeout: limit,
      stopTimeout: limit,
      monitorTimeout: limit,
      monitorInterval: limit,
    },
    contextOf(
      "/nowhere",
      { service: serviceName("floating"), clusterHosts: () => peers, servicePointers: () => pointers },
      (text) => say(`printed ${text}`),
    ),
  )
const resource = resourceFor(address)

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

async function obey(line: string): Promise<void> {
  if (line === "prepare") say((await failureOf(resource.prepare())) ?? "prepared")
  else if (line.startsWith("pointer ")) {
    const kind = line.slice("pointer ".length)
    pointers.push({ ...resource.config, kind, ...(kind !== "dns" && { pointer: true }) })
    say("added")
  } else if (line === "precheck") say((await resource.precheck())?.cause ?? "none")
  else if (line === "start" || line === "prepared start") {
    if (line !== "start") await resource.prepare()
    const began = performance.now()
    const failure = await failureOf(resource.start(rightOf("0.0.1.1"), signal))
    say(failure === undefined ? `started ${Math.round(performance.now() - began)}` : `failed ${failure}`)
  } else if (line === "stop") say((await failureOf(resource.stop())) ?? "stopped")
  else if (line === "elsewhere") {
    // Only what the resource reads of a status in which another node runs the service.
    const services = [{ name: "floating", state: "running", owner: "far", epoch: "0.0.1.0" }]
    resource.see({ node: { name: "near" }, peers: [], services } as unknown as NodeStatus)
    say("seen")
  } else if (line === "monitor") {
    const finding = await resource.monitor("0.0.1.1").catch(failedCheck)
    say(finding.kind === "failed" ? `failed ${finding.reason}` : finding.kind)
  } else if (line.startsWith("also ")) {
    const another = resourceFor(line.slice("also ".length))
    say((await failureOf(another.start(rightOf("0.0.1.1"), signal))) ?? "started")
  } else if (line.startsWith("rate ")) {
    resource.setRate(Number(line.slice("rate ".length)))
    say("paced")
  } else if (line.startsWith("peer ")) {
    const [, host = "", from] = line.split(" ")
    peers.push({ name: "b1", host, from })
    say("known")
  } else if (line === "obstacle") say((await resource.standingObstacle())?.cause ?? "none")
  else if (line === "duplicate") say((await resource.obstacle())?.cause ?? "none")
  else if (line === "impairment") say(resource.impairment()?.cause ?? "none")
  else say(`unknown ${line}`)
}

say("ready")
createInterface({ input: process.stdin }).on("line", (line) => void obey(line))
