import { execFileSync } from "node:child_process"
import { expect, it } from "vitest"

const module = new URL("../../../node-agent/control/normal-limits.ts", import.meta.url).href

/** Limits of a program that a process starts which has the real-time process's limit. */
const program = `
  import { execFileSync } from "node:child_process"
  import { liftRealtimeLimit } from "${module}"
  const reason = liftRealtimeLimit()
  process.stdout.write((reason ?? "") + execFileSync("cat", ["/proc/self/limits"], { encoding: "utf8" }))
`

it("[H11] services do not inherit the limit of real-time computing", () => {
  const limited = ["--rttime=2000000:unlimited", process.execPath, "--input-type=module", "-e", program]
  const limits = execFileSync("prlimit", limited, { encoding: "utf8" })
  expect(limits).toMatch(/^Max realtime timeout +unlimited +unlimited/m)
})
