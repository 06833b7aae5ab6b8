// Three real agents with a virtual IP get the profile `fast` while they run, fail over, and switch back.

import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { commandLine } from "../../support/cluster/child.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"

const nodes = ["a1", "a2", "a3"]
const limit = 60_000

it("[LC10] [H11] a running cluster changes to `fast` and back, and its starts are urgent", async () => {
  const workplace = await createWorkplace("fast-profile")
  const stage = new Stage({ number: 142, nodes, directory: workplace.directory, families: ["ipv4"] })
  onTestFinished(async () => {
    await stage.machines.remove()
    await removeWorkplace(workplace)
  })
  const policyFile = join(workplace.directory, "policy")
  const resources = [
    { kind: "ip", name: "ip", address: `${stage.floating.ipv4}/24` },
    {
      kind: "command",
      name: "child",
      start: ["/bin/sh", "-c", `chrt -p $$ >${policyFile}`],
      stop: ["/bin/true"],
    },
  ]
  const services = [{ name: "address", keys: { proof: "gate" }, resources }]
  const cluster = await prepareCluster(stage, {
    program: workplace.program,
    profile: "industrial",
    services,
    trace: false,
  })
  onTestFinished(() => cluster.end())
  cluster.startAgents()
  await cluster.whole(limit)
  await stage.open()
  await stage.settled(limit)

  const switchTo = async (profile: string): Promise<void> => {
    const { machine, node } = cluster.agent("a1")
    const apply = `${process.execPath} ${workplace.program} config apply --ensure --yes /dev/stdin`
    const command = `echo 'profile = "${profile}"' | ${apply} --runtime-dir ${node.runtimeDirectory}`
    // A change is refused while leases with the previous timings may exist.
    await waitFor(
      { what: `the profile ${profile} is accepted`, limit, interval: 1_000 },
      () => machine.succeeds("sh", "-c", command) || undefined,
    )
    for (const agent of cluster.agents)
      await waitFor(
        { what: `${agent.name} has the profile ${profile}`, limit, interval: pace },
        async () => (await agent.status())?.status.configuration.profile === profile || undefined,
      )
  }
  await switchTo("fast")
  const owner = await stage.settled(limit)
  await cluster.cutOff(owner)
  const others = nodes.filter((node) => node !== owner)
  const { controlPid } = cluster.agent(await stage.settled(limit, others))
  // The kernel keeps the flag with which the priority was lent.
  await waitFor(
    { what: "the priority was lent and taken back", limit, interval: pace },
    () =>
      /SCHED_OTHER\|SCHED_RESET_ON_FORK/.test(stage.network.run("client", "chrt", ["-p", `${controlPid}`])) ||
      undefined,
  )
  await waitFor(
    { what: "the child has normal priority", limit, interval: pace },
    () => /SCHED_OTHER\n/.test(readFileSync(policyFile, "utf8")) || undefined,
  )
  cluster.connect(owner)
  await cluster.whole(limit)
  const restarted = cluster.agent(owner)
  const areEager = () =>
    [restarted.pid, restarted.controlPid ?? 0].map((pid) => commandLine(pid).includes("--no-lazy"))
  expect(areEager()).toEqual([false, false])
  await restarted.stop(limit)
  restarted.start()
  await cluster.whole(limit)
  await waitFor(
    { what: "both processes compile in advance", limit },
    () => areEager().every(Boolean) || undefined,
  )
  await switchTo("industrial")
  await stage.settled(limit)
  expect(stage.answers.doubles()).toEqual([])
}, 300_000)
