/** The settings of a receiver that gets mail by SMTP submission. `../mail/` writes and sends the messages. */
import * as v from "valibot"
import { tableOf } from "../rules/schema-messages.ts"
import { basicSettings, withCredentials } from "./credentials.ts"
import { type KindFacts, nameSetting, textSetting } from "./kind.ts"

/** Each recipient costs a round trip, and all of them must fit into the time of one attempt. */
const recipientsMax = 20

/** No character of such an address needs quoting in a command or a header. */
const addressSetting = v.pipe(
  textSetting,
  v.maxLength(254),
  v.regex(
    /^[\w!#$%&'*+/=?^`{|}~-]+(\.[\w!#$%&'*+/=?^`{|}~-]+)*@[a-z0-9-]+(\.[a-z0-9-]+)*$/i,
    "expected a mail address in ASCII and without a name, for example ops@example.com",
  ),
)

export const mailSchema = withCredentials(
  tableOf({
    name: nameSetting,
    kind: v.literal("mail"),
    /** `mailTarget` checks it. */
    url: v.pipe(textSetting, v.maxLength(300)),
    from: addressSetting,
    to: v.pipe(
      v.union([v.string(), v.array(v.string())], "expected a mail address, or a list of them"),
      // The command line has only strings.
      v.transform((to) => [...new Set(typeof to === "string" ? to.split(",").map((one) => one.trim()) : to)]),
      v.array(addressSetting),
      v.minLength(1, "expected at least one mail address"),
      v.maxLength(recipientsMax, `expected at most ${recipientsMax} addresses; use a mailing list for more`),
    ),
    ...basicSettings,
    hello: v.optional(
      v.pipe(
        textSetting,
        v.regex(/^[a-z0-9.-]{1,253}$/i, "expected a host name, for example a1.example.com"),
      ),
    ),
  }),
)

export type MailReceiver = v.InferOutput<typeof mailSchema>

export const mail: KindFacts<MailReceiver> = {
  traits: { lane: "mail", perMinute: 20, burst: 5, mute: {}, reminderEvery: undefined },
  secrets: ["password"],
  destination: ["url", "to"],
}
