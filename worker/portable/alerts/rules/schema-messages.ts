/** Describes schema errors in TOML terms. No message contains a value, because it may be a secret. */
import * as v from "valibot"

/** A table that allows only these keys. */
export function tableOf<const Entries extends v.ObjectEntries>(entries: Entries) {
  return v.strictObject(entries, ({ expected }) => {
    if (expected === "Object") return "expected a table"
    if (expected === "never") return `unknown key; the keys are ${Object.keys(entries).join(", ")}`
    const key = expected.replaceAll('"', "")
    return `this key is missing; add ${required[key] ?? key}`
  })
}

/** What to write for each key that some table requires. */
const required: Readonly<Record<string, string>> = {
  name: 'a name, for example name = "oncall"',
  url: 'the address, for example url = "https://alerts.example.com/hook"',
  receivers: 'the names of receivers, for example receivers = ["oncall"]',
  step: "an [[escalation.step]] with after and receivers",
  after: 'the wait, for example after = "15m"',
  target: `the matchers of the incidents to hold back, for example target = ['kind="link-down"']`,
  source: "the matchers of the cause to an [[inhibit]], or the id of the alert source to a receiver",
  routing_key: "the key of an Events API v2 integration",
  api_key: "the key of an API integration",
  token: "the token that the service gave you",
  topic: "the topic, which is the last part of its URL",
  chat_id: "the chat's number, or @ and the name of a channel",
  from: "the sender's mail address",
  to: "the mail addresses of the recipients",
  requester_email: "the email address of a member of the team",
}

/** The default message for checks that do not define one. */
export function messageOf({ type, expected, requirement, input }: v.BaseIssue<unknown>): string {
  switch (type) {
    case "string":
      return "expected a quoted string"
    case "number":
    case "integer":
      return "expected a whole number"
    case "boolean":
      return "expected true or false, without quotes"
    case "array":
      return "expected an array, in square brackets"
    case "max_length":
      return Array.isArray(input)
        ? `found ${input.length} entries, expected at most ${requirement}`
        : `expected at most ${requirement} characters`
    case "min_value":
      return `expected at least ${requirement}`
    case "picklist":
    case "variant":
    case "record":
      return expected === "Object"
        ? "expected a table"
        : `expected one of ${expected?.replaceAll(/[()]/g, "").replaceAll(" | ", ", ")}`
    default:
      return "not a valid value"
  }
}
