// The state in the middle of an upgrade from 0.1.0: the current CLI with 0.1.0 agents, and the current program with 0.1.0 files.

import { spawnSync } from "node:child_process"
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { Views } from "../../../node-agent/cli/dashboard/views.ts"
import { createReceiverKey } from "../../../node-agent/host/files/key.ts"
import { wallNow } from "../../../node-agent/host/kernel/clock.ts"
import { serviceName } from "../../support/cluster/cluster-toml.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { timeout, useLab } from "../lab.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.1.0")
const lab = useLab({
  name: "earlier-release",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  profile: "relaxed",
  program: release,
})

function run(...words: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [lab.program, ...words], {
    encoding: "utf8",
  })
  return { status, output: stdout + stderr }
}
const onOldAgent = (line: string) =>
  run(...line.split(" "), "--runtime-dir", lab.agent("a1").node.runtimeDirectory)

it("commands work with an agent of 0.1.0, or say that it is too old", async () => {
  expect(onOldAgent(`explain ${serviceName}`)).toEqual({
    status: 0,
    output: expect.stringContaining("is running on"),
  })
  expect(onOldAgent("status").output).toMatch(new RegExp(`^${serviceName} +running (?!.*unknown)`, "m"))
  expect(onOldAgent("status").output).not.toContain("none should run")
  expect(onOldAgent(`explain ${serviceName} --at 1m --state-dir ${lab.cluster.layout.directory}`)).toEqual({
    status: 1,
    output: expect.stringContaining("no flight record covers that time"),
  })
  for (const line of [
    "history",
    "key status",
    "key rotate",
    "ping a2",
    "rehearse",
    `service move ${serviceName} a2 --once`,
  ])
    expect(onOldAgent(line), line).toEqual({
      status: 1,
      output: expect.stringContaining("is an older release"),
    })
  const view = await new Views(lab.agent("a1").node.runtimeDirectory, wallNow).live("overview")
  expect(view.page.kind).toBe("overview")
})

it("an agent starts with a comment in Latin-1 in its alert rules", async () => {
  const agent = lab.agent("a2")
  writeFileSync(agent.alertsFile, Buffer.from("# für die Bereitschaft\n", "latin1"), { mode: 0o600 })
  onTestFinished(() => writeFileSync(agent.alertsFile, ""))
  await agent.stop(timeout)
  agent.install(lab.program)
  agent.start()
  await lab.settled()
  await waitFor({ what: "a warning", limit: timeout }, () =>
    /alerts-file-doubtful.*not UTF-8 \(line 1\)/.exec(readFileSync(agent.node.logFile, "utf8"))?.at(0),
  )
})

it("the witness starts with an umlaut in its credential and two receiver keys in one file", async () => {
  const { witness, layout } = lab.cluster
  const { directory, credentialFile, configFile, alertsFile, witnessUrl } = layout
  const keys = join(directory, "receivers.key")
  for (const id of [2, 1]) {
    createReceiverKey(`${keys}.${id}`, id)
    appendFileSync(keys, readFileSync(`${keys}.${id}`), { mode: 0o600 })
  }
  rmSync(credentialFile)
  writeFileSync(credentialFile, "geheim-ü\n", { mode: 0o400 })
  await witness.kill()
  witness.install(lab.program)
  witness.receiverKeyFiles = [keys]
  await witness.start()
  const options = ["--config", configFile, "--url", witnessUrl, "--credential-file", credentialFile]
  expect(run("alerts", "apply", alertsFile, ...options)).toEqual({
    status: 0,
    output: expect.stringMatching(/stored: .*warning: .*non-ASCII/s),
  })
})
