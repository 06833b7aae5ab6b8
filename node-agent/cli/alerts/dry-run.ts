/** `quorumbeat alerts dry-run`: fetches past events from the witness and replays them here. */

import { err, ok, type Result } from "../../../protocol/result.ts"
import { elapsed } from "../../../protocol/units.ts"
import { monotonicNow, wallNow } from "../../host/kernel/clock.ts"
import { callWitness, type WitnessApi } from "../../host/witness/api.ts"
import { type DryRun, dryRun, type EventAnswer, type SilenceAnswer } from "../../paging/dry-run.ts"
import { checkRules } from "./rules-file.ts"

/** The notifications that would have been sent, the number of events, and the replay time in ms. */
export interface Rehearsal extends DryRun {
  readonly events: number
  readonly milliseconds: number
  /** The witness's warnings about the rules. */
  readonly warnings: readonly string[]
}

/** Half of the witness's maximum, because its CPU time per request is limited. */
const eventsPerPage = 250

/** `text` contains the rules. The witness checks first whether it would accept them. */
export async function rehearseFile(api: WitnessApi, text: string): Promise<Result<Rehearsal, string>> {
  const checked = await checkRules(api, text)
  if (checked.kind === "error") return checked
  const events = await allEvents(api)
  if (events.kind === "error") return events
  const silences = await callWitness(api, { method: "GET", path: "/alerts/silences" })
  if (silences.kind === "error") return silences
  // The witness has the same release, and its tests check the shape of its answers.
  const body = silences.value as { readonly silences: readonly SilenceAnswer[] }
  const from = monotonicNow()
  const past = { cluster: api.cluster, events: events.value, silences: body.silences, now: wallNow() }
  const run = dryRun(text, past)
  if (run.kind === "error") return run
  const milliseconds = Math.round(elapsed(from, monotonicNow()))
  const { warnings = [] } = checked.value as { readonly warnings?: readonly string[] }
  return ok({ ...run.value, events: events.value.length, milliseconds, warnings })
}

async function allEvents(api: WitnessApi): Promise<Result<readonly EventAnswer[], string>> {
  const events: EventAnswer[] = []
  for (let after = ""; ; ) {
    const path = `/alerts/events?limit=${eventsPerPage}&after=${encodeURIComponent(after)}`
    const page = await callWitness(api, { method: "GET", path })
    if (page.kind === "error") return err(page.error)
    const body = page.value as { readonly events: readonly EventAnswer[]; readonly next?: string }
    events.push(...body.events)
    if (body.next === undefined) return ok(events)
    after = body.next
  }
}
