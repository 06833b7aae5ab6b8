// The README's second use after its first: a machine that was set up alone becomes one node of the pair. Cloudflare is a mock.

import { expect, it, onTestFinished } from "vitest"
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
