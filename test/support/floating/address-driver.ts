/**
 * A floating address with no cluster behind it, for tests: `start`, `stop`, `monitor` and `elsewhere` by lines of standard input, one line
 * of answer each. Started with the address, the prefix and, if one is configured, the device.
 */
import "../keep-compiled.ts"
import { createInterface } from "node:readline"
import type { NodeStatus } from "../../../node-agent/core/status.ts"
import { monotonicNow } from "../../../node-agent/host/kernel/clock.ts"
import { IpResource } from "../../../node-agent/resources/ip/driver.ts"
import { after, millis, serviceName } from "../../../protocol/units.ts"

const [address = "", prefix = "", device] = process.argv.slice(2)
const limit = millis(5_000)
const resource = new IpResource(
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
  {
    service: serviceName("floating"),
    runtimeDirectory: "/nowhere",
    environment: {},
    printed: (_, text) => say(`printed ${text}`),
  },
)

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

async function obey(line: string): Promise<void> {
  const [word, amount = "60000"] = line.split(" ")
  if (word === "start") {
    const deadline = after(monotonicNow(), millis(Number(amount)))
    const began = performance.now()
    const failure = await resource.start("0.0.1.1", deadline).failure
    say(failure === undefined ? `started ${Math.round(performance.now() - began)}` : `failed ${failure}`)
  } else if (word === "stop") say((await resource.stop().failure) ?? "stopped")
  else if (word === "elsewhere") {
    // Only what the resource reads of a status in which another node runs the service.
    const services = [{ name: "floating", state: "running", owner: "far", epoch: "0.0.1.0" }]
    resource.see({ node: { name: "near" }, peers: [], services } as unknown as NodeStatus)
    say("seen")
  } else if (word === "monitor") {
    const finding = await resource.monitor("0.0.1.1").finding
    say(finding.kind === "failed" ? `failed ${finding.reason}` : finding.kind)
  } else say(`unknown ${line}`)
}

say("ready")
createInterface({ input: process.stdin }).on("line", (line) => void obey(line))
