// Live changes at the site that does not run the service. More cases are in
// `test/simulation/configuration/live-other-site.test.ts`.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { twoByTwo, useLab } from "../lab.ts"

// With this profile, a busy machine does not keep a node out of a new ring.
const lab = useLab({ name: "live-other-site", sites: twoByTwo, hasWitness: true, profile: "relaxed" })

async function lossesOfNodes(): Promise<readonly string[]> {
  const statuses = await Promise.all(lab.cluster.agents.map((agent) => lab.presentStatusOf(agent)))
  return statuses.flatMap(({ events }) => events.flatMap(({ kind, id }) => (kind === "node-down" ? id : [])))
}

it("[LC22] keep both rings whole, and the service running", async () => {
  const before = lab.owner()
  const { directory, configFile } = lab.cluster.layout
  const known = await lossesOfNodes()
  const first = readFileSync(configFile, "utf8")
  const file = join(directory, "next.toml")
  for (const [index, { node }] of lab.cluster.agentsOf(lab.otherSite(lab.ownerAgent().node.site)).entries()) {
    const version = index + 2
    writeFileSync(file, first.replace("version = 1", `version = ${version}`))
    await lab.cluster.quorumbeat("config", "apply", file, "--yes", "--runtime-dir", node.runtimeDirectory)
    for (const agent of lab.cluster.agents)
      await lab.statusWhen(
        agent,
        `version ${version}`,
        ({ configuration }) => configuration.version === version,
      )
    await lab.settled()
  }
  expect((await lossesOfNodes()).filter((id) => !known.includes(id))).toEqual([])
  await lab.undisturbed(before, 0)
})
