/**
 * What a join waits for, because the cluster would refuse the new node until then. After the previous join,
 * that node's agent has to start, the cluster applies the last step, and the node's vote begins to count.
 * This is only a prediction. The agent decides whether it accepts the change (SPEC LC2.4, LC4.4).
 */
import { siteLayout, standingIn } from "../../../protocol/configuration/votes.ts"
import { siteId } from "../../../protocol/units.ts"
import { inWords } from "../../../protocol/wording.ts"
import { timingsDiffer } from "../../core/configuration/spread.ts"
import { votersAmong } from "../../core/quorum/rights.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { Step } from "../config/steps.ts"

/** Completes "waiting for". Undefined if the site of this status is ready for the steps. */
export function awaitedAt(status: NodeStatus, steps: readonly Step[]): string | undefined {
  const { node, peers, ring, rights, configuration } = status
  // No change is accepted until an operator has brought the other voters back.
  if (rights.voice.by === "force") return undefined
  if (ring === undefined) return `site ${node.site} to form its ring`
  const absent = peers
    .filter(({ site, name }) => site === node.site && !ring.members.includes(name))
    .map(({ name }) => name)
  const agents = absent.length === 0 ? undefined : `the agent of ${inWords(absent, "and")} to join the ring`
  if (!rights.voice.held) return agents ?? `site ${node.site} to have quorum`
  const isBehind = configuration.version < (steps[0]?.from.version ?? 0)
  if (isBehind || configuration.unfinished !== undefined || configuration.changing !== undefined)
    return agents ?? "the previous change to finish"
  if (steps.some((step) => weakensQuorum(step, status))) {
    const { catching_up: forgetful } = rights.voice
    return agents ?? (forgetful && `the vote of ${inWords(forgetful, "and")} to count`)
  }
  const isTooSoon = configuration.settling === true && steps.some(({ from, to }) => timingsDiffer(from, to))
  return isTooSoon ? "the leases with the previous timings to expire" : undefined
}

/** Whether the members would lose their quorum by this step, or begin to need the witness for it. */
function weakensQuorum({ from, to }: Step, { node, ring, rights }: NodeStatus): boolean {
  const idsOf = (names: readonly string[] = []) =>
    from.nodes.filter(({ name }) => names.includes(name)).map(({ id }) => id)
  const site = siteId(node.site)
  const layout = siteLayout(to, site)
  const { by, catching_up: forgetful } = rights.voice
  const voters = votersAmong([siteLayout(from, site), layout], idsOf(ring?.members), idsOf(forgetful))
  const { kind } = standingIn(layout, voters)
  return kind === "minority" || (kind === "needs-witness" && by === "majority")
}
