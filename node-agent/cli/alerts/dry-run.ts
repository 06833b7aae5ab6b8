/** `quorumbeat alerts dry-run`: fetches past events from the witness and replays them here. */

import { err, ok, type Result } from "../../../protocol/result.ts"
import { elapsed } from "../../../protocol/units.ts"
import { monotonicNow, wallNow } from "../../host/kernel/clock.ts"
import { answers } from "../../host/witness/answers.ts"
import { readWitness, type WitnessApi } from "../../host/witness/api.ts"
import { type DryRun, dryRun, type EventAnswer } from "../../paging/dry-run.ts"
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
/** A million events, far more than a witness keeps. */
const pagesMax = 4000

/** `text` contains the rules. The witness checks first whether it would accept them. */
export async function rehearseFile(api: WitnessApi, text: string): Promise<Result<Rehearsal, string>> {
  const checked = await checkRules(api, text)
  if (checked.kind === "error") return checked
  const events = await allEvents(api)
  if (events.kind === "error") return events
  const silences = await readWitness(api, { method: "GET", path: "/alerts/silences" }, answers.silences)
  if (silences.kind === "error") return silences
  const from = monotonicNow()
  const past = {
    cluster: api.cluster,
    events: events.value,
    silences: silences.value.silences,
    now: wallNow(),
  }
  const run = dryRun(text, past)
  if (run.kind === "error") return run
  const milliseconds = Math.round(elapsed(from, monotonicNow()))
  const { warnings = [] } = checked.value
  return ok({ ...run.value, events: events.value.length, milliseconds, warnings })
}

async function allEvents(api: WitnessApi): Promise<Result<readonly EventAnswer[], string>> {
  const events: EventAnswer[] = []
  for (let after = "", pages = 0; pages < pagesMax; pages += 1) {
    const path = `/alerts/events?limit=${eventsPerPage}&after=${encodeURIComponent(after)}`
    const page = await readWitness(api, { method: "GET", path }, answers.recordedEvents)
    if (page.kind === "error") return err(page.error)
    const body = page.value as { readonly events: readonly EventAnswer[]; readonly next?: string }
    if (body.events.length > eventsPerPage || body.next === after) break
    events.push(...body.events)
    if (body.next === undefined) return ok(events)
    after = body.next
  }
  return err("the witness's list of events does not end")
}
