// Mistakes in the files that an agent reads at its start.

import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { openProblems } from "../../../node-agent/status/verdict/problems/open.ts"
import { useLab } from "../lab.ts"

const lab = useLab({ name: "start-files", sites: [{ name: "a", nodes: ["a1", "a2"] }], hasWitness: true })
const soon = { timeout: 60_000, interval: 300 }

async function problems(code: string): Promise<string> {
  const answer = await lab.agent("a2").status()
  if (answer === undefined) return "no answer"
  return openProblems(answer)
    .flatMap((problem) => (problem.code === code ? [problem.text] : []))
    .join()
}

const faultyRoles = async () => (await lab.agent("a2").status())?.file_faults?.map(({ role }) => role)

it("[H25] whatever would stop the next start is a problem until it is corrected", async () => {
  const { keyFile, ringKeyFile } = lab.agent("a2").node
  const { configFile } = lab.cluster.layout
  const configuration = readFileSync(configFile, "utf8")
  writeFileSync(configFile, `${configuration}\nnot toml\n`)
  chmodSync(keyFile, 0o644)
  writeFileSync(`${ringKeyFile}.next`, "not a key\n", { mode: 0o400 })
  await expect.poll(faultyRoles, soon).toEqual(["configuration", "node-key", "ring-key"])
  expect(await problems("start-file-faulty")).toContain("a2 would not come back after a restart")
  writeFileSync(configFile, configuration)
  chmodSync(keyFile, 0o400)
  rmSync(`${ringKeyFile}.next`)
  await expect.poll(() => problems("start-file-faulty"), soon).toBe("")
})

it("[H25] [H18] an agent starts and joins although all its optional files are faulty", async () => {
  const a2 = lab.agent("a2")
  const at = (name: string): string => join(a2.node.directory, name)
  await a2.stop(30_000)
  writeFileSync(a2.alertsFile, "secret = hunter2\n", { mode: 0o400 })
  writeFileSync(at("hook"), `#!/bin/sh\ntouch ${at("hook-ran")}\n`)
  chmodSync(at("hook"), 0o777)
  a2.start({ options: ["--witness-ca", at("ca.pem"), "--hook", at("hook")] })
  await lab.statusWhen(a2, "it has joined", ({ ring }) => ring?.members.length === 2)
  await expect.poll(faultyRoles, soon).toEqual(["witness-ca", "hook", "alerts"])
  expect(await problems("optional-file-faulty")).toContain("ca.pem")
  expect((await a2.complaints()).join()).toContain("group or others may write it (mode 0777)")
  expect(existsSync(at("hook-ran"))).toBe(false)
  expect(JSON.stringify(await a2.status())).not.toContain("hunter2")
})
