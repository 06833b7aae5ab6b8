// The members of a site pass their direct pages to each other.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, it } from "vitest"
import { readOptional } from "../../../node-agent/host/kernel/optional-files.ts"
import { restoredPager } from "../../../node-agent/paging/stored.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { WebhookReceiver } from "../../support/receivers/webhook-receiver.ts"
import { useLab } from "../lab.ts"

const pager = new WebhookReceiver()
const limit = 150_000
const lab = useLab({
  name: "shared-pages",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: true,
  companions: async ({ cluster }) => {
    const url = `http://localhost:${await pager.listen(0)}/`
    const rules = `[[receiver]]\nname = "pager"\nkind = "webhook"\nurl = "${url}"\nsecret = "${pager.secret}"\n`
    for (const agent of cluster.agents) writeFileSync(agent.alertsFile, rules, { mode: 0o400 })
  },
})

afterAll(() => pager.close())

it("[A31] another member resolves the page of a sender that has died", { timeout: 3 * limit }, async () => {
  const owner = lab.ownerAgent()
  await lab.cluster.witness.kill()
  await lab.askWitness(owner)
  const { dedupKey, subject } = await waitFor({ what: "the lost witness is paged", limit }, () =>
    pager.alerts.find(({ kind, type }) => kind === "witness-unreachable" && type === "incident.opened"),
  )
  await waitFor(
    { what: "all members know the page", limit },
    () => lab.cluster.agents.every((agent) => hasOpenPage(agent, dedupKey)) || undefined,
  )
  const sender = lab.cluster.agent(subject.replace("node ", ""))
  await sender.kill()
  await lab.cluster.witness.start()
  await waitFor({ what: "the page is resolved", limit }, () =>
    pager.alerts.find((alert) => alert.type === "incident.resolved" && alert.dedupKey === dedupKey),
  )
  sender.start()
})

function hasOpenPage({ node }: Agent, dedupKey: string): boolean {
  const stored = restoredPager(readOptional(join(node.stateDirectory, "pages.json")) ?? "")
  return stored?.pages.some(({ key, stage }) => key === dedupKey && stage === "open") === true
}
