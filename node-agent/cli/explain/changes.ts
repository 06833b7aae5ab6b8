/** Why an agent refuses a configuration change, as in `refused (under-way)`. */
import type { Explanation } from "../../status/verdict/advice/reasons.ts"

export const changes: Readonly<Record<string, Explanation>> = {
  "under-way": {
    means:
      "Another configuration change is in progress. The cluster makes one at a time, and cannot withdraw one that its nodes have stored.",
    advice: "`quorumbeat status` shows what it waits for. Repeat the command when it is active.",
  },
  "no-witness": {
    means:
      "The witness has to register the change, but it does not answer, is quarantined, or does not know this node. Nothing has changed.",
    advice:
      "Start the witness. If it is lost, start all nodes and run `quorumbeat witness add INVITATION --replace`.",
  },
  "witness-needed": {
    means: "The change removes the witness, but a site holds a ticket only with the witness's vote.",
    advice: "Bring the other sites back first.",
  },
  "site-behind": {
    means: "The change needs all sites, and one is not known to have the active configuration.",
    advice: "Start its nodes, and check the link to it.",
  },
  "no-quorum-after": {
    means: "The nodes that are up would have no quorum under the new configuration.",
    advice: "Start the other nodes first.",
  },
  "older-agent": {
    means: "An agent of an earlier release cannot make this change while it runs.",
    advice: "Upgrade the agent that the message names.",
  },
  settling: {
    means: "The timings have just changed, and leases with the old timings have not expired.",
    advice: "Repeat the command after the time that the message names.",
  },
  superseded: {
    means: "Another change took this version first.",
    advice: "Make the edit again in the current cluster.toml.",
  },
}
