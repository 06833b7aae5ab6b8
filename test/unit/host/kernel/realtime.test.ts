import { execFileSync } from "node:child_process"
import { join } from "node:path"
import { expect, it } from "vitest"
import { prepareRealtime, type RealtimeReport } from "../../../../node-agent/host/kernel/realtime.ts"

const kernel = join(import.meta.dirname, "../../../../node-agent/host/kernel")

// Requests everything, then prints what the kernel reports about all threads and a child.
const program = `
  import { spawnSync } from "node:child_process"
  import { readdirSync, readFileSync } from "node:fs"
  import { loadNative } from ${JSON.stringify(join(kernel, "native.ts"))}
  import { prepareRealtime } from ${JSON.stringify(join(kernel, "realtime.ts"))}
  const fields = (text) => text.split(") ")[1].split(" ")
  const allowed = (text) => /^Cpus_allowed_list:\\s+(.*)$/m.exec(text)[1]
  const native = await loadNative()
  const before = allowed(readFileSync("/proc/self/status", "utf8"))
  const wish = { scheduling: "auto", processors: [0], holdLatency: true }
  const report = await prepareRealtime(wish, process.argv[1] === "without" ? "not here" : native.value)
  const of = (file) => readdirSync("/proc/self/task").map((task) => readFileSync("/proc/self/task/" + task + "/" + file, "utf8"))
  const policies = of("stat").map((text) => fields(text)[38])
  const child = report.forChildren(() => spawnSync("cat", ["/proc/self/stat", "/proc/self/status"], { encoding: "utf8" }).stdout)
  const limit = /^Max realtime timeout +(\\S+)/m.exec(readFileSync("/proc/self/limits", "utf8"))[1]
  const locked = /^VmLck:\\s+(\\d+)/m.exec(readFileSync("/proc/self/status", "utf8"))[1]
  console.log(JSON.stringify({
    report, limit, before, locked: Number(locked), threads: policies.length,
    policies: [...new Set(policies)],
    priorities: [...new Set(of("stat").map((text) => fields(text)[37]))],
    nice: [...new Set(of("stat").map((text) => Number(fields(text)[16])))],
    processors: [...new Set(of("status").map(allowed))],
    child: { policy: fields(child)[38], nice: Number(fields(child)[16]), processors: allowed(child) },
  }))
`

function prepared(way: "with" | "without") {
  const output = execFileSync(process.execPath, ["--input-type=module", "-e", program, way], {
    encoding: "utf8",
  })
  const result = JSON.parse(output)
  const item = (name: string) => (result.report as RealtimeReport).items.find((each) => each.item === name)
  return { ...result, item }
}

it("[H11] the report shows the actual result, which holds for all threads and not for children", () => {
  const { report, policies, threads, child, limit, nice, item, locked, processors, before, priorities } =
    prepared("with")
  expect(threads).toBeGreaterThan(4)
  expect(child.policy).toBe("0")
  expect(child.nice).toBeGreaterThanOrEqual(0)
  if (report.got === "fifo") {
    expect(policies).toEqual(["1"])
    // The main thread is the first, and V8's compiler threads have the lower priority.
    expect(priorities).toEqual(["50", "1"])
    expect(limit).toBe("2000000")
    expect(item("runaway-guard").reason).toBe("")
  } else {
    expect(policies).toEqual(["0"])
    if (report.got === "nice") expect(nice).toEqual([-20])
    expect(report.reason).not.toBe("")
  }
  expect(item("processors")).toMatchObject({ asked: "0", got: "0", reason: "" })
  expect(processors).toEqual(["0"])
  expect(child.processors).toBe(before)
  // In KB. The program's text alone has tens of megabytes.
  if (item("mapped-files").reason === "") expect(locked).toBeGreaterThan(10_000)
})

it("[H11] without the C library the process uses nice if allowed, and reports what is missing", () => {
  const { report, policies, item, processors, before } = prepared("without")
  expect(report.got).not.toBe("fifo")
  expect(report.reason).toContain("no SCHED_FIFO: not here")
  expect(policies).toEqual(["0"])
  expect(item("mapped-files")).toMatchObject({ got: "not locked", reason: "not here" })
  expect(item("processors")).toMatchObject({ asked: "0", got: "any", reason: "not here" })
  expect(processors).toEqual([before])
})

it("[H11] with scheduling none nothing is changed", async () => {
  const report = await prepareRealtime({ scheduling: "none", processors: [], holdLatency: false }, "not here")
  expect(report).toMatchObject({ got: "plain", reason: "switched off by --scheduling none" })
  expect(report.items.map((each) => each.item)).toEqual(["scheduling"])
})

// Every twentieth block stays in use, so that the C library returns nothing by itself.
const fragmenting = `
  import { mock } from "node:test"
  import { loadNative } from ${JSON.stringify(join(kernel, "native.ts"))}
  import { trimMemoryPeriodically } from ${JSON.stringify(join(kernel, "realtime.ts"))}
  const { value: native } = await loadNative()
  const malloc = native.declare("malloc", "long", ["size"])
  const memset = native.declare("memset", "long", ["size", "int", "size"])
  const realloc = native.declare("realloc", "long", ["size", "size"])
  mock.timers.enable({ apis: ["setInterval"] })
  trimMemoryPeriodically(native)
  const blocks = Array.from({ length: 4_000 }, () => memset(malloc(32_768), 1, 32_768))
  for (const [index, block] of blocks.entries()) if (index % 20 !== 19) realloc(block, 0)
  const before = process.memoryUsage.rss()
  mock.timers.tick(10_000)
  console.log(String((before - process.memoryUsage.rss()) / 2 ** 20))
`

it("freed memory between blocks in use goes back to the kernel", () => {
  const returned = execFileSync(process.execPath, ["--input-type=module", "-e", fragmenting])
  expect(Number(returned), "MiB").toBeGreaterThan(60)
})
