// Of two halves of a Corosync cluster, the one whose heuristics pass gets the vote of the witness, although the other has the
// tie-breaker.

import { afterAll, beforeAll, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { CorosyncMachines } from "../../support/corosync/machines.ts"
import { witnessVote } from "../../support/corosync/third-vote.ts"
import { startCluster } from "../../support/corosync/trials.ts"

const sign = "/etc/corosync/healthy"
let workplace: Workplace
let machines: CorosyncMachines

beforeAll(async () => {
  workplace = await createWorkplace("qnetd-heuristics")
  const { directory, program } = workplace
  const vote = witnessVote(program)
  const heuristic = `/usr/bin/test -e ${sign}`
  machines = new CorosyncMachines({
    ...{ name: "office", nodes: 4, algorithm: "ffsplit", host: vote.host },
    ...{ heuristic, directory },
  })
  await machines.turnOn()
  for (const node of ["n3", "n4"]) machines.of(node).run("touch", sign)
  await startCluster(machines, vote)
}, 120_000)

afterAll(async () => {
  await machines?.close()
  removeWorkplace(workplace)
})

it("the half whose heuristics pass continues, and the other one stops", async () => {
  const halves = [["n1", "n2"] as const, ["n3", "n4"] as const]
  const [first = [], second = []] = halves
  machines.namespaces.drop(
    first.flatMap((from) =>
      second.flatMap((to) => [
        { from, to },
        { from: to, to: from },
      ]),
    ),
  )
  const states = () => machines.nodes.map((node) => machines.quorum(node))
  const limit = {
    what: "one half goes on",
    limit: 45_000,
    interval: 200,
    instead: () => JSON.stringify(states()),
  }
  await waitFor(limit, () => {
    const found = states()
    return found.every((state) => state?.members === 2) && found.some((state) => state?.isQuorate)
      ? true
      : undefined
  })
  await waitFor({ ...limit, what: "the other half stops" }, () =>
    states()
      .slice(0, 2)
      .every((state) => state?.isQuorate === false)
      ? true
      : undefined,
  )
  expect(states().map((state) => state?.isQuorate)).toEqual([false, false, true, true])
})
