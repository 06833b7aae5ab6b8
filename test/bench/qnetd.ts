/** The third vote of a Corosync cluster, from the original server and from a witness, side by side. */
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import { CorosyncMachines } from "../support/corosync/machines.ts"
import { originalServer, type ThirdVote, witnessVote } from "../support/corosync/third-vote.ts"
import { type Outcome, runTrials, startCluster } from "../support/corosync/trials.ts"
import type { Bench, Section } from "./section.ts"

/** Both clusters run at the same time, so a busy machine delays both. */
export const qnetd: Section = {
  name: "qnetd",
  title: "two nodes with Corosync: the node with the tie-breaker after a fault",
  measure: async (bench) => {
    const votes = [originalServer, witnessVote(bench.workplace.program)]
    // Each cluster is ended before a failure of the other one ends the bench.
    const results = await Promise.allSettled(votes.map((vote) => measured(bench, vote)))
    for (const [index, result] of results.entries()) {
      bench.say(`  ${votes[index]?.title}`)
      if (result.status === "fulfilled") for (const outcome of result.value) bench.say(lineOf(outcome))
    }
    for (const result of results) if (result.status === "rejected") throw result.reason
  },
}

async function measured({ workplace }: Bench, vote: ThirdVote): Promise<readonly Outcome[]> {
  const directory = mkdtempSync(join(workplace.directory, "corosync-"))
  const plan = { name: "bench", nodes: 2, algorithm: "ffsplit", host: vote.host, directory } as const
  const machines = new CorosyncMachines(plan)
  try {
    await startCluster(machines, vote)
    return await runTrials(machines, vote)
  } finally {
    await machines.close()
  }
}

function lineOf({ trial, takeover, withoutQuorum, bothQuorate, isMoved }: Outcome): string {
  const figures = [
    takeover === undefined ? "" : `acts alone after ${takeover} ms`,
    `without quorum for ${withoutQuorum} ms`,
    `both quorate for ${bothQuorate} ms`,
    isMoved ? "the other node took over" : "",
  ]
  return `    ${trial}: ${figures.filter((text) => text !== "").join(", ")}`
}
