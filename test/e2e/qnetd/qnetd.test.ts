// The witness as the third vote of two nodes with Debian's corosync and corosync-qdevice, while links, programs and machines fail.

import { afterAll, beforeAll, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { CorosyncMachines } from "../../support/corosync/machines.ts"
import { witnessVote } from "../../support/corosync/third-vote.ts"
import { type Outcome, runTrials, startCluster } from "../../support/corosync/trials.ts"

let workplace: Workplace
let machines: CorosyncMachines
let outcomes: readonly Outcome[] = []

beforeAll(async () => {
  workplace = await createWorkplace("qnetd")
  const { directory, program } = workplace
  const vote = witnessVote(program)
  const plan = {
    name: "office",
    nodes: 2,
    algorithm: "ffsplit",
    host: vote.host,
    directory,
  } as const
  machines = new CorosyncMachines(plan)
  await startCluster(machines, vote)
  outcomes = await runTrials(machines, vote)
}, 300_000)

afterAll(async () => {
  await machines?.close()
  removeWorkplace(workplace)
})

it("all faults were tried", () => {
  expect(outcomes).toHaveLength(5)
})

it("the nodes are never both quorate apart", () => {
  expect(outcomes.filter(({ bothQuorate }) => bothQuorate > 0)).toEqual([])
})

it("the node that continues keeps its quorum, also while the witness restarts", () => {
  const kept = outcomes.filter(({ trial }) => !trial.startsWith("the service on the node is killed"))
  expect(kept.filter(({ withoutQuorum }) => withoutQuorum > 0)).toEqual([])
  expect(outcomes.filter(({ isMoved }) => isMoved)).toEqual([])
})

it("the witness has an incident for the killed node", async () => {
  const credential = ["--credential-file", machines.file("credential")]
  let last = ""
  const seen = { what: "an incident", limit: 60_000, interval: 1_000, instead: () => last }
  await waitFor(seen, () => {
    last = machines.of("n1").run(process.execPath, workplace.program, "alerts", "list", ...credential)
    return /node n2 is down/.test(last) || undefined
  })
})
