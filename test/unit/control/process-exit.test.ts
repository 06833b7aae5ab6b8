// How the control process ends, below a parent that has real-time priority and a single CPU.
import { spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { spawnControl } from "../../../node-agent/control/start.ts"

const source = (path: string) => JSON.stringify(join(import.meta.dirname, "../../../node-agent", path))
const kills = 25

// Like the control process, it has several threads. It reports its id and its parent's when it has started.
const standIn = `require("fs").writeSync(3, process.pid + " " + process.ppid); setInterval(() => undefined, 1_000)`

// Takes the place of the agent. It prints the CPU time that it has spent in the kernel, in ms.
const program = `
  import { readdirSync, readFileSync } from "node:fs"
  import { spawnControl } from ${source("control/start.ts")}
  import { loadNative } from ${source("host/kernel/native.ts")}
  import { prepareRealtime } from ${source("host/kernel/realtime.ts")}
  await prepareRealtime({ scheduling: "auto", processors: [], holdLatency: false }, (await loadNative()).value)
  const before = process.cpuUsage()
  for (let count = 0; count < ${kills}; count += 1) {
    const control = spawnControl([process.execPath, "-e", ${JSON.stringify(standIn)}], 0)
    const [pid, parent] = String(await new Promise((resolve) => (control.received = resolve))).split(" ")
    const policy = readFileSync(\`/proc/\${parent}/stat\`, "utf8").split(" ")[40]
    // As htop does. The kernel has to remove these entries when the threads exit.
    for (const thread of readdirSync(\`/proc/\${pid}/task\`)) readFileSync(\`/proc/\${pid}/task/\${thread}/stat\`)
    control.kill()
    console.log(await new Promise((resolve) => (control.ended = resolve)), "below policy", policy)
  }
  console.log(process.cpuUsage(before).system / 1000)
`

it("[H2] the control process gets variables whose names a shell does not accept", () => {
  const child = `
    const { restoreEnvironment } = await import(${source("host/kernel/shell-parent.ts")})
    restoreEnvironment()
    console.error(JSON.stringify(Object.entries(process.env).filter(([name]) => /site|quorumbeat/i.test(name)).sort()))`
  const parent = `
    import { spawnBelowShell } from ${source("host/kernel/shell-parent.ts")}
    spawnBelowShell("test", [process.execPath, "--input-type=module", "-e", ${JSON.stringify(child)}]).stdout.resume()`
  const env = { "1site": "", SITE: "south", "my.site": "a 'b'\n$c" }
  const { stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", parent], {
    env,
    encoding: "utf8",
  })
  expect(stderr.trim()).toBe(JSON.stringify(Object.entries(env)))
})

it("[H2] the end of the control process is noticed although its shell was stopped", async () => {
  const control = spawnControl([process.execPath, "-e", standIn], 0)
  const [pid, parent] = String(await new Promise((resolve) => (control.received = resolve))).split(" ")
  process.kill(Number(parent), "SIGSTOP")
  onTestFailed(() => void process.kill(Number(parent), "SIGKILL"))
  process.kill(Number(pid), "SIGKILL")
  expect(await new Promise((resolve) => (control.ended = resolve))).toBe("signal SIGKILL")
})

it("[H2] the agent does not spin in the kernel when its control process is killed", async () => {
  const [, cpu = "0"] = /^Cpus_allowed_list:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "utf8")) ?? []
  const flags = ["--single-threaded-gc", "--input-type=module"]
  const agent = spawn("taskset", ["--cpu-list", cpu, process.execPath, ...flags, "-e", program], {
    stdio: ["ignore", "pipe", "inherit"],
  })
  onTestFinished(() => {
    if (agent.exitCode !== null) return
    // A process that spins in the kernel dies only once it has lost its priority.
    spawnSync("chrt", ["--other", "--pid", "0", `${agent.pid}`])
    agent.kill("SIGKILL")
  })
  let output = ""
  agent.stdout.on("data", (chunk) => (output += chunk))
  await once(agent, "close")
  const lines = output.trim().split("\n")
  // Policy 0 is normal priority.
  expect(lines.slice(0, -1)).toEqual(Array(kills).fill("signal SIGKILL below policy 0"))
  // A spin costs about a second. Not every kernel spins, so the policy is checked as well.
  expect(Number(lines.at(-1))).toBeLessThan(2_000)
}, 120_000)
