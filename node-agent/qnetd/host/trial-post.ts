/**
 * One post with a node's key, which proves that the node can get the vote: the witness is reachable, knows
 * the key, and signs its reply as the object that the node trusts. The post has no challenge, so the witness
 * records nothing (SPEC W6), and a service that is running on the node is not disturbed.
 */
import { err, ok, type Result } from "../../../protocol/result.ts"
import { after, elapsed, incarnation, millis, nodeId } from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import type { ControlEvent } from "../../control/messages.ts"
import { WitnessClient } from "../../control/witness/witness-client.ts"
import { monotonicNow, wallNow } from "../../host/kernel/clock.ts"
import { type Enrolment, nodeKeyOf } from "./enrolment.ts"
import { site } from "./registration.ts"

const timeout = millis(15_000)

export interface TrialPost {
  readonly milliseconds: number
  /** Where the connection went: to the witness, or to a proxy. */
  readonly address: string | undefined
}

/** The error is the word that the service would log, for example `refused:unknown-key`. */
export async function trialPost(
  enrolment: Enrolment,
  node: number,
  authorityFile: string | undefined,
): Promise<Result<TrialPost, string>> {
  const { cluster, url, public_key: publicKey, version, checksum } = enrolment
  const events: ControlEvent[] = []
  const client = new WitnessClient({
    config: { name: cluster, witness: { url, publicKey }, sites: [] },
    self: { site },
    key: nodeKeyOf(enrolment, node),
    authorityFile,
    emit: (event) => events.push(event),
    log: () => undefined,
  })
  const summary: Summary = {
    cluster,
    site,
    node: nodeId(node),
    incarnation: incarnation(0),
    challenge: "",
    // The reply repeats the counter, so an earlier reply does not pass.
    counter: Math.floor(wallNow()),
    configuration: { version, checksum, active: version },
    view: undefined,
    state: { voice: "not-held", tickets: [], nodes: [], services: [], posting: "each" },
    events: [],
    highest: [],
    claims: [],
  }
  const began = monotonicNow()
  await client.post({ kind: "post-summary", post: 1, summary, timeout: after(began, timeout) })
  const trial = { milliseconds: Math.round(elapsed(began, monotonicNow())), address: client.address }
  client.close()
  for (const event of events) {
    if (event.kind === "witness-failed") return err(event.reason)
    if (event.kind === "witness-replied")
      return event.reply.witness === enrolment.witness ? ok(trial) : err("another-witness")
  }
  return err("timeout")
}
