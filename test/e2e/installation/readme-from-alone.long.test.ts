// The README's second use after its first: a machine that was set up alone becomes one node of the pair. Cloudflare is a mock.

import { expect, it, onTestFinished } from "vitest"
import { apiToken } from "../../support/cloudflare/account.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Containers, nginx } from "../../support/containers/containers.ts"
import { readPage } from "../../support/pages/pages.ts"
import { nameThePages, ReadmeWalk, servedBy, stepsOf } from "../../support/pages/readme-walk.ts"

const insteadOfInit = ["quorumbeat init --cluster home --alone --yes", "quorumbeat invite"]

it("a watched machine invites a second one, which then takes nginx over", { timeout: 600_000 }, async () => {
  for (const command of insteadOfInit) expect(readPage("README.md")).toContain(command)
  const workplace = await createWorkplace("readme-from-alone")
  const containers = new Containers(workplace, { names: ["a1", "a2"], configured: nginx })
  onTestFinished(async () => {
    await containers.end()
    removeWorkplace(workplace)
  })
  await containers.start()
  await containers.startCloudflare()
  nameThePages(containers.all)
  const steps = stepsOf("## nginx with failover").flatMap((step) =>
    step.command.startsWith("quorumbeat init")
      ? insteadOfInit.map((command) => ({ ...step, command }))
      : step,
  )
  await new ReadmeWalk(containers).follow(steps)
  await servedBy(containers, "a1")
  await containers.of("a1").cutPower()
  await servedBy(containers, "a2")
})

it("a machine that was set up before its witness says that its death pages nobody", {
  timeout: 600_000,
}, async () => {
  const workplace = await createWorkplace("alone-first")
  const containers = new Containers(workplace, { names: ["a1"] })
  onTestFinished(async () => {
    await containers.end()
    removeWorkplace(workplace)
  })
  await containers.start()
  await containers.startCloudflare()
  const a1 = containers.of("a1")
  const printedBy = async (command: string) => (await a1.atTerminal(command).ended).output
  await a1.must("apt install ./quorumbeat_*.deb")
  const warning = "this cluster has no witness, so nobody pages you if a1 dies"
  const init = "quorumbeat init --cluster home --alone --yes"
  // Nothing listens at the webhook's port. The warning does not depend on the test's delivery.
  const others = [
    "quorumbeat alerts add webhook http://127.0.0.1:9/",
    "quorumbeat alerts test webhook",
    "quorumbeat doctor",
  ]
  for (const command of [init, ...others]) expect(await printedBy(command), command).toContain(warning)

  const deploy = a1.atTerminal("quorumbeat witness deploy")
  await deploy.answer("API token (not shown): ", apiToken)
  await a1.must(await deploy.shows(/quorumbeat witness add \S+ --yes/))
  expect(await printedBy("quorumbeat doctor")).not.toContain(warning)
  expect(await printedBy(init)).toContain("to be paged when this machine dies")
})
