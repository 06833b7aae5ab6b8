/** Describes schema errors in TOML terms. No message contains a value, because it may be a secret. */
import * as v from "valibot"

/** A table that allows only these keys. */
export function tableOf<const Entries extends v.ObjectEntries>(entries: Entries) {
  return v.strictObject(entries, ({ expected }) => {
    if (expected === "Object") return "expected a table"
    if (expected === "never") return `unknown key; the keys are ${Object.keys(entries).join(", ")}`
    return "this key is missing"
  })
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
      return "expected true or false"
    case "array":
      return "expected an array"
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
