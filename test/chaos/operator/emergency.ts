/** All nodes but one lose power together with the witness, and the operator forces quorum on the last one. */

import { waitFor } from "../../support/cluster/waiting.ts"
import { pick } from "../chance.ts"
import type { Step } from "../step.ts"

export const emergency: Step = {
  name: "force",
  weight: 1,
  choose({ cluster, operator, inEffect, plan }, random) {
    // Another fault could hide the forced node from those that return, and services may then run twice.
    if (inEffect.length > 0) return undefined
    const last = plan.spared === undefined ? pick(random, cluster.agents) : cluster.agent(plan.spared)
    const off = cluster.agents.filter((agent) => agent !== last).map(({ name }) => name)
    return {
      text: `the witness and ${off.join(", ")} lose power, and quorum is forced on ${last.name}`,
      endsRound: true,
      async run() {
        await cluster.witness.kill()
        await cluster.turnOff(...off)
        const words = ["quorum", "force", "--off", off.join(","), "--yes"]
        const isForced = async () => (await operator.type(last, words)).status === 0 || undefined
        await waitFor({ what: "the forced quorum", limit: 90_000, interval: 3_000 }, isForced)
      },
    }
  },
}
