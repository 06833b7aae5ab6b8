// Interrupted changes that take long: a stop of more than two minutes, and a ring with agents of 0.2.0, in which the command
// itself stops and starts the service.

import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import { quickSites, timeout, useLab } from "../lab.ts"
import { useRelease } from "../upgrades/release.ts"
import { beginApply, runsAt, withBrake } from "./interrupted-apply.ts"

const release = useRelease("0.2.0")

const lab = useLab({
  name: "interrupted-commands-long",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: true,
  timings: quickSites,
  configure: withBrake,
})

async function stopsSlowly(at: Agent): Promise<void> {
  const applying = await beginApply(lab, at)
  await sleep(125_000)
  applying.release()
  expect(await applying.ended).toBe(0)
  await runsAt(lab, at, applying.version)
}

it("[LC24] a stop takes more than two minutes", { timeout: 240_000 }, () => stopsSlowly(lab.agent("a2")))

describe.each(["a2", "a3"])("[LC24] a3 has 0.2.0, and the command runs on %s", (name) => {
  async function mixed(): Promise<Agent> {
    const old = lab.agent("a3")
    if ((await lab.statusOf(old)).configuration.stops_services !== undefined) {
      await old.stop(timeout)
      old.install(release)
      old.start()
      await lab.settled()
    }
    return lab.agent(name)
  }

  it.each([
    ["SIGINT", 130],
    ["SIGHUP", 129],
    ["SIGTERM", 143],
  ] as const)("after %s it starts the service again", async (signal, status) => {
    const at = await mixed()
    const applying = await beginApply(lab, at)
    applying.command.stdout?.destroy()
    applying.command.kill(signal)
    expect(await applying.ended).toBe(status)
    applying.release()
    await runsAt(lab, at, applying.version - 1)
  })

  it("without a reader of its output it finishes the change", async () => {
    const at = await mixed()
    const applying = await beginApply(lab, at)
    applying.command.stdout?.destroy()
    applying.release()
    expect(await applying.ended).toBe(0)
    await runsAt(lab, at, applying.version)
  })

  it("after SIGKILL the same command finishes the change, and starts the service", async () => {
    const at = await mixed()
    const applying = await beginApply(lab, at)
    applying.command.kill("SIGKILL")
    applying.release()
    await lab.statusWhen(at, "the stop", ({ services }) => services[0]?.reason === "stopped by an operator")
    await applying.repeat(at)
    await runsAt(lab, at, applying.version)
  })

  if (name === "a2")
    it("a stop takes more than two minutes", { timeout: 240_000 }, async () => stopsSlowly(await mixed()))
})
