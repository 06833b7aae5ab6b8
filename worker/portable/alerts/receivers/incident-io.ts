/** incident.io, HTTP alert source. There is one alert per deduplication key, which is firing or resolved. */
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import { tableOf } from "../rules/schema-messages.ts"
import { detailOf, factsOf, fitting, headline, markdownEscape, truncated } from "../text.ts"
import {
  joined,
  jsonPost,
  nameSetting,
  type ReceiverKind,
  secretSetting,
  textSetting,
  urlSetting,
} from "./kind.ts"
import { delivered } from "./outcome.ts"

export const incidentIoSchema = tableOf({
  name: nameSetting,
  kind: v.literal("incident-io"),
  /** Id of the alert source, part of the URL that incident.io shows for it. */
  source: v.pipe(
    textSetting,
    v.regex(/^[A-Za-z0-9_-]{1,64}$/, "expected an alert source id: 1 to 64 letters, digits, _ and -"),
  ),
  token: secretSetting(8, 512),
  url: v.optional(urlSetting, "https://api.incident.io"),
})

type Settings = v.InferOutput<typeof incidentIoSchema>

/** Published limit, in bytes. A larger body gets a "too many requests" response and would be retried. */
export const incidentIoLimits = { body: 512_000 } as const
const titleMax = 255
const descriptionMax = 16_384
const answerSchema = v.object({ deduplication_key: v.string() })

export const incidentIo: ReceiverKind<Settings> = {
  traits: {
    lane: "paging",
    perMinute: 600,
    burst: 20,
    mute: { acknowledge: "incident.io does not accept acknowledgements of an alert" },
    reminderEvery: undefined,
  },
  secrets: ["token"],
  destination: ["url", "source"],
  request({ url, source, token }, notification, { now, rendering }) {
    const { action, dedupKey, link } = notification
    const event = {
      title: truncated(headline(notification), titleMax),
      status: action === "resolve" ? "resolved" : "firing",
      deduplication_key: dedupKey,
      ...(link === undefined ? {} : { source_url: link }),
    }
    const fuller = (listed: number) => () =>
      JSON.stringify({
        ...event,
        // The service shows it as Markdown.
        description: truncated(detailOf(notification, listed), descriptionMax, markdownEscape),
        metadata: Object.fromEntries(
          factsOf(notification, now).map(({ name, value }) => [
            name.toLowerCase().replaceAll(" ", "_"),
            value,
          ]),
        ),
      })
    const body =
      rendering === "minimal"
        ? JSON.stringify(event)
        : fitting([fuller(50), fuller(0)], incidentIoLimits.body)
    const path = `v2/alert_events/http/${source}`
    return jsonPost(joined(url, path), body, { authorization: `Bearer ${token}` })
  },
  outcome(answer) {
    return answer.status === 202
      ? delivered(answer, parseJsonAs(answerSchema, answer.body)?.deduplication_key)
      : undefined
  },
}
