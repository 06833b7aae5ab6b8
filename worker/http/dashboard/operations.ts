/** The operations on the witness's dashboard. None of them affects the cluster's machines. */
import * as v from "valibot"
import { silenceSchema } from "../../alert-service/commands.ts"
import { readClock } from "../../common/clock.ts"
import type { ApiCommand } from "../api.ts"

/** Returns the command for a dashboard request, or an error message if the request is invalid. */
export function commandFor(
  route: string,
  fields: Readonly<Record<string, unknown>>,
  user: string,
): ApiCommand | string {
  const [, incident, verb] = /^POST incidents\/([^/]+)\/(acknowledge|resolve)$/.exec(route) ?? []
  if (incident !== undefined)
    return {
      to: "alerts",
      command: { kind: verb === "resolve" ? "resolve" : "acknowledge", incident, by: user },
    }
  const delivery = /^POST deliveries\/([^/]+)\/replay$/.exec(route)?.[1]
  if (delivery !== undefined) return { to: "alerts", command: { kind: "replay", id: delivery } }
  const silence = /^DELETE silences\/([^/]+)$/.exec(route)?.[1]
  if (silence !== undefined) return { to: "alerts", command: { kind: "end-silence", id: silence } }
  return route === "POST silences" ? silenceFor(fields, user) : "there is no such operation"
}

function silenceFor(
  { match, hours, reason }: Readonly<Record<string, unknown>>,
  user: string,
): ApiCommand | string {
  const time = Number(String(hours).replace(",", "."))
  if (!(time > 0)) return `${hours} hours: expected a number above 0`
  const ends_at_ms = Math.round(readClock() + time * 3_600_000)
  const silence = v.safeParse(silenceSchema, { match: [match], author: user, reason, ends_at_ms })
  return silence.success
    ? { to: "alerts", command: { kind: "silence", silence: silence.output } }
    : silence.issues[0].message
}
