/**
 * `quorumbeat alerts add` makes a receiver from one URL or key, stores it at the witness and on the nodes,
 * and tests it. `quorumbeat alerts remove` undoes that.
 */

import { text as textFrom } from "node:stream/consumers"
import type { GenericSchema, InferOutput } from "valibot"
import { assert } from "../../../protocol/assert.ts"
import { parseJson } from "../../../protocol/json.ts"
import { printable, withOneLineTexts } from "../../../protocol/printable.ts"
import { CommandFailure, exitStatus, failure, succeeded, usageFailure, warn } from "../../host/output.ts"
import { answers, checkAnswer } from "../../host/witness/answers.ts"
import { type ApiCall, askWitness, refusalOf, type WitnessAccess } from "../../host/witness/api.ts"
import { isRelay } from "../../paging/page.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { readSecretInput } from "../input.ts"
import { findRelaySenders, findSenders, type Nodes, type NodeTest, senderOptions } from "./nodes.ts"
import * as screen from "./screen.ts"
import { nodeTestLines } from "./test.ts"

type Settings = Record<string, string | number>

/** By kind: the settings that follow from the URL or key. */
const readers: Readonly<Record<string, (text: string) => Settings>> = {
  alertmanager: fromUrl,
  "better-stack": (token) => ({ token }),
  discord: fromUrl,
  "incident-io": (text) => fromLastPart(text, "source", /\/v2\/alert_events\/http$/),
  mail: fromUrl,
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
  summary: "add a receiver to the witness and all nodes, and test it from each",
  about:
    `KIND is one of ${kinds}. If URL-OR-KEY is -, it is read from standard input, which keeps it out of the ` +
    "shell's history. Each SETTING is KEY=VALUE, with the keys of a [[receiver]], or KEY-file=FILE to read a " +
    "secret from a file. A new receiver gets every incident of severity warning or higher. Run the " +
    "command on a node, because the nodes get the secrets only from each other.",
  words: ["KIND", "URL-OR-KEY", "[SETTING]..."],
  options: {
    name: {
      value: "NAME",
      about: "replaces the receiver with this name (default: a new name, unless the destination is known)",
    },
    ...senderOptions,
  },
  examples: [
    "alerts add ntfy https://ntfy.example.com/cluster token-file=ntfy.token",
    "alerts add telegram - chat_id=-1001234567890",
  ],
  changes: true,
  worksWithoutAgent: true,
  async run({ words: [kind, target, ...more], values, show }) {
    const read = Object.hasOwn(readers, kind) ? readers[kind] : undefined
    if (read === undefined) throw usageFailure(`KIND: expected one of ${kinds}`)
    const text = target === "-" ? (await textFrom(process.stdin)).trim() : target
    const settings = { ...read(text), ...Object.fromEntries(more.map(readSetting)), kind }
    const { witness, nodes } = await (isRelay(settings) ? findRelaySenders : findSenders)(values)
    // The witness does not know a relay, and would give its usual name to the next mail receiver.
    const value = { ...settings, name: values.name ?? (isRelay(settings) ? "mail-relay" : undefined) }
    const atWitness = witness && (await addAtWitness(witness, value))
    if (nodes?.kind === "error")
      warn(
        `only the witness has this change, so repeat the command on a node whose agent runs: ${nodes.error}`,
      )
    const onNodes = nodes?.kind === "ok" ? await addOnNodes(nodes.value, value, atWitness) : undefined
    const added = atWitness ?? onNodes?.added
    assert(added !== undefined, "the witness or the nodes can be reached")
    const path = `/alerts/receivers/${encodeURIComponent(added.name)}/test`
    const stored = `receiver ${printable(added.name)} is stored, but`
    const test =
      witness &&
      (await ask(answers.tested, witness, { method: "POST", path }, `${stored} it could not be tested: `))
    const tests = onNodes?.tests ?? []
    show({ ...added, attempts: test?.attempts ?? [], nodes: tests }, () => [
      ...linesOf(withOneLineTexts(added)),
      ...(test === undefined ? [] : [screen.tested(withOneLineTexts(test))]),
      ...nodeTestLines(added.name, tests),
    ])
    const failed = tests
      .filter((sent) => sent.error === undefined && !isDelivered(sent))
      .map(({ node }) => node)
    const advice = `correct it by running this command again with --name ${printable(added.name)}`
    if (test === undefined ? failed.length > 0 || !tests.some(isDelivered) : !isDelivered(test))
      throw failure(`${stored} the test was not delivered; ${advice}`)
    if (failed.length > 0)
      warn(
        `${stored} ${failed.join(", ")} could not deliver the test, and so cannot page if the witness fails`,
      )
    return exitStatus.done
  },
})

export async function addAtWitness(witness: WitnessAccess, value: object): Promise<Added> {
  const call = { method: "POST", path: "/alerts/receivers", body: { type: "json", value } } as const
  const added = await ask(answers.added, witness, call)
  noteChange(added.change !== "unchanged")
  return added
}

/** The nodes use the name that the witness has chosen. */
async function addOnNodes(
  nodes: Nodes,
  given: { readonly kind: string; readonly name: string | undefined },
  atWitness: Added | undefined,
): Promise<{ readonly added: Added; readonly tests: readonly NodeTest[] }> {
  const { name, change } = await nodes.change({
    kind: "add",
    settings: { ...given, name: atWitness?.name ?? given.name },
  })
  assert(change !== "removed", "an addition removes nothing")
  if (change === "added" && atWitness !== undefined && atWitness.change !== "added")
    warn(
      `receiver ${name} is new on the nodes, which get only the settings of this command, not earlier ones`,
    )
  const copies = await nodes.awaitCopies()
  const tests = await nodes.test(
    name,
    copies.flatMap(({ node, error }) => (error === undefined ? [node] : [])),
  )
  const untested = copies.flatMap(({ node, error }) =>
    error === undefined ? [] : [{ node, attempts: [], error: "it does not have the change yet" }],
  )
  return {
    added: { name, kind: given.kind, change, routed: false, warnings: [] },
    tests: [...tests, ...untested],
  }
}

function isDelivered({ attempts }: Pick<NodeTest, "attempts">): boolean {
  return (
    attempts.length > 0 &&
    attempts.every(({ action, outcome }) => action !== "trigger" || outcome === "delivered")
  )
}

export const remove = action({
  summary: "remove a receiver from the witness and all nodes, and resolve its open alerts",
  words: ["RECEIVER"],
  options: senderOptions,
  examples: ["alerts remove slack"],
  changes: true,
  worksWithoutAgent: true,
  async run({ words: [word], values, show }) {
    const path = `/alerts/receivers/${encodeURIComponent(word)}`
    const { witness, nodes } = await findSenders(values)
    const atWitness = witness && (await ask(answers.removed, witness, { method: "DELETE", path }))
    const isKnown = atWitness?.changed === true
    if (nodes?.kind === "error" && isKnown)
      warn(`the nodes may still page it, so repeat the command on a node whose agent runs: ${nodes.error}`)
    const onNodes = nodes?.kind === "ok" ? await removeOnNodes(nodes.value, word, isKnown) : undefined
    const removed = {
      ...(atWitness ?? { name: word, receivers: onNodes?.remaining ?? [], warnings: [] }),
      changed: isKnown || onNodes?.isRemoved === true,
    }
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

async function removeOnNodes(
  nodes: Nodes,
  name: string,
  isKnown: boolean,
): Promise<{ readonly isRemoved: boolean; readonly remaining: readonly string[] }> {
  const { change } = await nodes.change({ kind: "remove", name, isKnown })
  for (const { node, written } of await nodes.awaitCopies())
    if (written.includes(name))
      warn(`${node} has a receiver ${name} in its alerts.toml; remove it there by hand`)
  return { isRemoved: change === "removed", remaining: (await nodes.list()).added }
}

async function ask<Answer>(
  schema: GenericSchema<unknown, Answer>,
  api: WitnessAccess,
  call: ApiCall,
  prefix = "",
): Promise<Answer> {
  const { isOk, status, text } = succeeded(await askWitness(api, call))
  const body = parseJson<{ readonly error?: { readonly reason?: string } }>(text) ?? undefined
  if (isOk && body !== undefined) return succeeded(checkAnswer(schema, body))
  if (body?.error?.reason !== "not-found") throw failure(prefix + refusalOf(status, text))
  throw failure(`${prefix}the witness is older than 0.3.0; upgrade it, or apply a file with the rules`)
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
