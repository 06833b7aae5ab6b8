// All agents of a site are killed and started again: the page comes from the witness, or else from a node.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { WebhookReceiver } from "../../support/receivers/webhook-receiver.ts"
import { useLab } from "../lab.ts"

const limit = 60_000

/** From then on, the next start would notice a crash. */
function settled({ name, node }: Agent): Promise<boolean> {
  const file = join(node.stateDirectory, "last-run.json")
  return waitFor({ what: `${name} has stored its run`, limit }, () =>
    JSON.parse(readFileSync(file, "utf8")).hasCrashed ? true : undefined,
  )
}

describe.each([
  { name: "blackout-pair", nodes: ["a1", "a2"], hasWitness: true },
  { name: "blackout-single", nodes: ["a1"], hasWitness: false },
])("[A26] $name", ({ name, nodes, hasWitness }) => {
  const direct = new WebhookReceiver()
  afterAll(() => direct.close())
  const lab = useLab({
    name,
    sites: [{ name: "a", nodes }],
    hasWitness,
    companions: async ({ cluster }) => {
      const url = `http://localhost:${await direct.listen(0)}/`
      const rules = `group_wait = "1s"\n[[receiver]]\nname = "pager"\nkind = "webhook"\nurl = "${url}"\nsecret = "${direct.secret}"\n`
      for (const agent of cluster.agents) writeFileSync(agent.alertsFile, rules, { mode: 0o400 })
    },
  })

  it("pages after a crash of all agents, and not after their clean stop", async () => {
    const { agents } = lab.cluster
    const raised = () =>
      agents.flatMap(
        ({ node }) => readFileSync(node.logFile, "utf8").match(/"event":"site-restarted"/g) ?? [],
      )
    await Promise.all(agents.map(settled))
    await Promise.all(agents.map((agent) => agent.stop(limit)))
    await lab.restore()
    await Promise.all(agents.map(settled))
    expect(raised()).toEqual([])

    await Promise.all(agents.map((agent) => agent.kill()))
    await lab.restore()
    const { alerts } = hasWitness ? lab.cluster.receiver : direct
    await waitFor({ what: "the blackout is paged", limit, instead: () => JSON.stringify(alerts) }, () =>
      alerts.find(({ kind, subject }) => kind === "site-restarted" && subject === "site a"),
    )
    expect(raised()).toHaveLength(1)
  })
})
