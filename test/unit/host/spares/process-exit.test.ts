// How the real process of a spare link ends, below a parent that has real-time priority and a single CPU.
import { spawn, spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { childrenOf, commandLine, commandName } from "../../../support/cluster/child.ts"
import { accepted, node, oneSite, parse } from "../../../support/config-builder.ts"

const source = (path: string) => JSON.stringify(join(import.meta.dirname, "../../../../node-agent", path))
const timeout = 30_000
const config = accepted(
  parse({
    ...oneSite(2),
    node: [1, 2].map((id) => node(id, "north", { links: [`10.0.0.${id}`, "serial:/dev/no-such-port"] })),
  }),
)

// Takes the place of the agent. It prints why the link is down, and removes the link when its input ends.
const program = `
  import { loadNative } from ${source("host/kernel/native.ts")}
  import { prepareRealtime } from ${source("host/kernel/realtime.ts")}
  import { SpareLinks, spawnSpareLink } from ${source("host/spares/spare-links.ts")}
  await prepareRealtime({ scheduling: "auto", processors: [], holdLatency: false }, (await loadNative()).value)
  const program = [process.execPath, "--single-threaded-gc", ${source("main.ts")}]
  const links = new SpareLinks({
    ...{ config: ${JSON.stringify(config)}, self: 1, scheduling: "auto", received() {}, replaced() {} },
    start: (parameters) => spawnSpareLink(program, parameters).on("exit", () => console.log("reaped")),
    log: (level, event, { reason }) => console.log(reason),
  })
  process.stdin.resume().on("end", () => links.close())
  setInterval(() => undefined, 1_000)
`

async function started() {
  const [, cpu = "0"] = /^Cpus_allowed_list:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "utf8")) ?? []
  const flags = ["--single-threaded-gc", "--input-type=module"]
  const agent = spawn("taskset", ["--cpu-list", cpu, process.execPath, ...flags, "-e", program])
  const { pid = 0 } = agent
  onTestFinished(() => {
    // A process that spins in the kernel dies only once it has lost its priority.
    spawnSync("chrt", ["--other", "--pid", "0", `${pid}`])
    agent.kill("SIGKILL")
  })
  const printed = { output: "", errors: "" }
  agent.stdout.on("data", (chunk) => (printed.output += chunk))
  agent.stderr.on("data", (chunk) => (printed.errors += chunk))
  await expect.poll(() => printed.output, { timeout }).toContain("no-such-port")
  const [child = 0] = childrenOf(pid)
  const link = commandName(child) === "sh" ? (childrenOf(child)[0] ?? 0) : child
  expect(commandLine(link)).toContain("spare-link")
  return { agent, printed, child, link }
}

it("[SL8] the agent keeps running when a link is removed", { timeout: 3 * timeout }, async () => {
  const { agent, printed } = await started()
  agent.stdin.end()
  await expect.poll(() => printed.output, { timeout }).toContain("reaped")
})

it("[SL8] the agent reports the signal that killed a link's process", { timeout: 3 * timeout }, async () => {
  const { printed, link } = await started()
  process.kill(link, "SIGKILL")
  await expect.poll(() => printed.output, { timeout }).toContain("its process exited (SIGKILL)")
  expect(printed.errors).not.toContain("Killed")
})

it("[SL8] a link's process does not outlive the agent's child", { timeout: 3 * timeout }, async () => {
  const { child, link } = await started()
  process.kill(child, "SIGKILL")
  await expect.poll(() => commandLine(link), { timeout }).not.toContain("spare-link")
})

it("[SL8] a link outlasts the signals that stop the agent", { timeout: 3 * timeout }, async () => {
  const { printed, child, link } = await started()
  for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"])
    for (const pid of [child, link]) process.kill(pid, signal)
  process.kill(link, "SIGKILL")
  await expect.poll(() => printed.output, { timeout }).toContain("its process exited (SIGKILL)")
})
