// The real-time process reads each new configuration, so a file that is slow to check would stall the ring.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { useLab } from "../lab.ts"

const lab = useLab({
  name: "start-order",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
})

const names = Array.from({ length: 31 }, (_, index) => `s${index}`)
const tableOf = (name: string, index: number) => `
[[service]]
name = "${name}"
mode = "manual"
${index === 0 ? "" : `after = ${JSON.stringify(names.slice(0, index))}`}
[[service.resource]]
kind = "command"
name = "program"
start = ["/bin/true"]
stop = ["/bin/true"]
monitor = ["/bin/sh", "-c", "exit 7"]
`

it("[LC5] 31 services are added, each after all earlier ones: the running service is not disturbed", async () => {
  const [before, at] = [lab.owner(), lab.ownerAgent()]
  const { configFile, directory } = lab.cluster.layout
  const file = join(directory, "version-2.toml")
  const toml = readFileSync(configFile, "utf8").replace(/^version = 1$/m, "version = 2")
  writeFileSync(file, toml + names.map(tableOf).join(""))
  await lab.cluster.quorumbeat("config", "apply", file, "--yes", "--runtime-dir", at.node.runtimeDirectory)
  for (const agent of lab.cluster.agents)
    await lab.statusWhen(agent, "has all services", ({ services }) => services.length === 32)
  await lab.undisturbed(before, 2_000)
  expect(readFileSync(at.node.logFile, "utf8")).not.toContain("service-lapsed")
})
