// `quorumbeat qnetd` with a witness behind a TLS proxy whose certificate expires soon.

import { readFileSync } from "node:fs"
import { expect, it, onTestFinished } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { CorosyncMachines, third } from "../../support/corosync/machines.ts"
import { witnessVote } from "../../support/corosync/third-vote.ts"
import { startCluster } from "../../support/corosync/trials.ts"

const day = 86_400_000
/** The event waits for the next post of a healthy cluster. */
const limit = 240_000

it("[A16] the device warns in its status, and raises an alert", { timeout: 2 * limit }, async () => {
  const workplace = await createWorkplace("qnetd-certificate")
  const { directory, program } = workplace
  const vote = witnessVote(program, { from: Date.now() - 77 * day, to: Date.now() + 13 * day })
  const machines = new CorosyncMachines({
    name: "office",
    nodes: 2,
    algorithm: "ffsplit",
    host: vote.host,
    directory,
  })
  onTestFinished(async () => {
    await machines.close()
    removeWorkplace(workplace)
  })
  await startCluster(machines, vote)

  const credential = readFileSync(machines.file("credential"), "utf8").trim()
  const url = "http://127.0.0.1:8787/v1/clusters/office/alerts/incidents"
  const incidents = () =>
    machines.of(third).run("curl", "-s", "--noproxy", "*", "-H", `Authorization: Bearer ${credential}`, url)
  const isOfN1 = ({ kind, subject }: Readonly<Record<string, string>>): boolean =>
    kind === "witness-certificate-expiring" && subject === "node n1"
  await waitFor(
    { what: "the alert is open", limit, interval: 2_000, instead: incidents },
    () => JSON.parse(incidents()).incidents.some(isOfN1) || undefined,
  )
  const status = machines.of("n1").run("sh", "-c", '"$@" status; true', "sh", process.execPath, program)
  expect(status).toContain("the witness's certificate expires on")
})
