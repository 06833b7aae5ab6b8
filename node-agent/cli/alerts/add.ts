/**
 * `quorumbeat alerts add` makes a receiver from one URL or key, stores it at the witness and tests it.
 * `quorumbeat alerts remove` undoes that.
 */

import { readFileSync } from "node:fs"
import type { GenericSchema, InferOutput } from "valibot"
import { parseJson } from "../../../protocol/json.ts"
import { printable, withOneLineTexts } from "../../../protocol/printable.ts"
import { CommandFailure, exitStatus, succeeded, usageFailure } from "../../host/output.ts"
import { answers, checkAnswer } from "../../host/witness/answers.ts"
import { type ApiCall, askWitness, refusalOf, type WitnessAccess } from "../../host/witness/api.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { readSecretInput } from "../input.ts"
import { findWitnessHere, witnessOptions } from "../witness/client.ts"
import * as screen from "./screen.ts"

type Settings = Record<string, string | number>

/** By kind: the settings that follow from the URL or key. */
const readers: Readonly<Record<string, (text: string) => Settings>> = {
  alertmanager: fromUrl,
  "better-stack": (token) => ({ token }),
  discord: fromUrl,
  "incident-io": (text) => fromLastPart(text, "source", /\/v2\/alert_events\/http$/),
  ntfy: (text) => fromLastPart(text, "topic"),
  opsgenie: (key) => ({ api_key: key }),
  pagerduty: (key) => ({ routing_key: key }),
  slack: fromUrl,
  teams: fromUrl,
  telegram: (token) => ({ token }),
  webhook: fromUrl,
}
const kinds = Object.keys(readers).join(", ")

type Added = InferOutput<typeof answers.added>

export const add = action({
  summary: "add a receiver to the alert rules, and send it a test",
  about:
    `KIND is one of ${kinds}. If URL-OR-KEY is -, it is read from standard input, which keeps it out of the ` +
    "shell's history. Each SETTING is KEY=VALUE, with the keys of a [[receiver]], or KEY-file=FILE to read a " +
    "secret from a file. A new receiver gets every incident of severity warning or higher.",
  words: ["KIND", "URL-OR-KEY", "[SETTING]..."],
  options: {
    name: { value: "NAME", about: "name of the receiver (default: its kind); replaces one with this name" },
    ...witnessOptions,
  },
  examples: [
    "alerts add ntfy https://ntfy.example.com/cluster token-file=ntfy.token",
    "alerts add telegram - chat_id=-1001234567890",
  ],
  changes: true,
  async run({ words: [kind, target, ...more], values, show }) {
    const read = Object.hasOwn(readers, kind) ? readers[kind] : undefined
    if (read === undefined) throw usageFailure(`KIND: expected one of ${kinds}`)
    const api = await findWitnessHere(values)
    const text = target === "-" ? readFileSync(0, "utf8").trim() : target
    const value = { ...read(text), ...Object.fromEntries(more.map(readSetting)), kind, name: values.name }
    const added = await ask(answers.added, api, {
      method: "POST",
      path: "/alerts/receivers",
      body: { type: "json", value },
    })
    noteChange(added.change !== "unchanged")
    const path = `/alerts/receivers/${encodeURIComponent(added.name)}/test`
    const stored = `receiver ${printable(added.name)} is stored, but`
    const test = await ask(
      answers.tested,
      api,
      { method: "POST", path },
      `${stored} it could not be tested: `,
    )
    show({ ...added, attempts: test.attempts }, () => [
      ...linesOf(withOneLineTexts(added)),
      screen.tested(withOneLineTexts(test)),
    ])
    if (test.attempts[0]?.outcome === "delivered") return exitStatus.done
    const advice = `correct it by running this command again with --name ${printable(added.name)}`
    throw new CommandFailure(exitStatus.failed, `${stored} the test was not delivered; ${advice}`)
  },
})

export const remove = action({
  summary: "remove a receiver from the alert rules, and resolve its open alerts",
  words: ["RECEIVER"],
  options: witnessOptions,
  examples: ["alerts remove slack"],
  changes: true,
  async run({ words: [word], values, show }) {
    const path = `/alerts/receivers/${encodeURIComponent(word)}`
    const removed = await ask(answers.removed, await findWitnessHere(values), { method: "DELETE", path })
    noteChange(removed.changed)
    const { name, changed, receivers, warnings } = withOneLineTexts(removed)
    const remaining = receivers.join(", ") || "none"
    if (!changed)
      throw new CommandFailure(
        exitStatus.failed,
        `there is no receiver ${name}; the rules have: ${remaining}`,
      )
    show(removed, () => [
      ...warnings.map((warning) => `warning: ${warning}`),
      `receiver ${name}: removed; remaining: ${remaining}`,
    ])
    return exitStatus.done
  },
})

async function ask<Answer>(
  schema: GenericSchema<unknown, Answer>,
  api: WitnessAccess,
  call: ApiCall,
  prefix = "",
): Promise<Answer> {
  const failure = (reason: string) => new CommandFailure(exitStatus.failed, prefix + reason)
  const { isOk, status, text } = succeeded(await askWitness(api, call))
  const body = parseJson<{ readonly error?: { readonly reason?: string } }>(text) ?? undefined
  if (isOk && body !== undefined) return succeeded(checkAnswer(schema, body))
  if (body?.error?.reason !== "not-found") throw failure(refusalOf(status, text))
  throw failure("the witness is older than 0.3.0; upgrade it, or apply a file with the rules")
}

function linesOf({ name, kind, change, routed, warnings }: Added): readonly string[] {
  const how = routed ? ", by a new route before the others" : ""
  const gets = change === "added" ? `; it gets every incident of severity warning or higher${how}` : ""
  return [...warnings.map((warning) => `warning: ${warning}`), `receiver ${name} (${kind}): ${change}${gets}`]
}

/** No message quotes the word, because it may be a secret. */
function readSetting(word: string, index: number): readonly [string, string | number] {
  const [, key, isFile, value = ""] = /^([a-z_]+)(-file)?=(.*)$/s.exec(word) ?? []
  if (key === undefined) throw usageFailure(`SETTING ${index + 1}: expected KEY=VALUE or KEY-file=FILE`)
  return [key, isFile === undefined ? value : readSecretInput(value)]
}

/** Credentials in the URL become settings of their own. Any other URL stays exactly as it is. */
function fromUrl(text: string): Settings {
  const url = URL.parse(text)
  if (url === null || (url.username === "" && url.password === "")) return { url: text }
  const credentials = { username: decoded(url.username), password: decoded(url.password) }
  url.username = ""
  url.password = ""
  return { url: url.href, ...credentials }
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw usageFailure("the URL's user name or password is not valid; write a percent sign as %25")
  }
}

/** Reads a bare `key`, or a URL that ends with it. `path` is the part before it that the witness adds. */
function fromLastPart(text: string, key: string, path?: RegExp): Settings {
  if (!text.includes("/")) return { [key]: text }
  const whole = text.includes("://") ? text : `https://${text}`
  const url = URL.parse(whole)
  const [, before = "", last] = /^(.*)\/([^/]+)\/*$/.exec(url?.pathname ?? "") ?? []
  if (url === null || last === undefined || url.search !== "")
    throw usageFailure(`expected the ${key}, or a URL that ends with it and has no query`)
  return {
    ...fromUrl(whole),
    url: url.origin + (path === undefined ? before : before.replace(path, "")),
    [key]: last,
  }
}
