// The README's way to nginx with failover, with the commands for a witness on a third machine.

import { expect, it, onTestFinished } from "vitest"
import { agentPackage, witnessPackage } from "../../../node-agent/packaging/packages.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Containers, nginx } from "../../support/containers/containers.ts"
import {
  closeFirewall,
  namedPorts,
  nameThePages,
  ReadmeWalk,
  servedBy,
  stepsOf,
} from "../../support/pages/readme-walk.ts"

it("at most ten commands and two pasted values lead to nginx that survives a power cut", async () => {
  const workplace = await createWorkplace("own-witness-walk")
  const containers = new Containers(workplace, {
    names: ["a1", "a2", "witness"],
    packages: [agentPackage, witnessPackage],
    copied: ["openssl"],
    configured: nginx,
  })
  onTestFinished(async () => {
    await containers.end()
    removeWorkplace(workplace)
  })
  await containers.start()
  const nodes = [containers.of("a1"), containers.of("a2")]
  nameThePages(nodes)
  const ports = namedPorts().map((each) => ({ ...each, port: each.port.replace("443", "8787") }))
  for (const node of nodes) await closeFirewall(node, ports)

  const steps = stepsOf("## nginx with failover").flatMap((step) => {
    if (step.command === "quorumbeat witness deploy") return stepsOf("### A witness of your own")
    return step.command.startsWith("quorumbeat init") ? [] : step
  })
  const walk = new ReadmeWalk(containers)
  await walk.follow(steps)
  expect(steps.length).toBeLessThanOrEqual(10)
  expect(walk.pasted).toEqual(["INVITATION", "TOKEN"])
  await servedBy(containers, "a1")
  await containers.of("a1").cutPower()
  await servedBy(containers, "a2")
}, 600_000)
