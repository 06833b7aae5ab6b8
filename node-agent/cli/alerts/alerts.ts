/**
 * `quorumbeat alerts`: incidents, silences, rules, receivers and deliveries of the cluster at the witness.
 */
import { existsSync } from "node:fs"
import { userInfo } from "node:os"
import { withOneLineTexts } from "../../../protocol/printable.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { type ApiCall, callWitness, type WitnessApi } from "../../host/witness/api.ts"
import {
  type Command,
  CommandFailure,
  exitStatus,
  type Options,
  parseOptions,
  print,
  printJson,
  usageFailure,
} from "../command.ts"
import { readConfiguration } from "../config/this-node.ts"
import { optionTable, type Row, table } from "../help.ts"
import { readSecretInput, required } from "../input.ts"
import { defaultPaths } from "../paths.ts"
import { corosyncClusterHere } from "../qnetd/corosync-file.ts"
import { authorityOption, trustAuthority } from "../witness-authority.ts"
import { rehearseFile } from "./dry-run.ts"
import { readRulesFile, withFileName } from "./rules-file.ts"
import * as screen from "./screen.ts"
import { startTimeOf } from "./start-time.ts"

const options = {
  "credential-file": {
    type: "string",
    value: "FILE",
    about: "credential of the operator, or one of this cluster",
  },
  config: { type: "string", value: "FILE", default: defaultPaths.config, about: "cluster configuration" },
  url: { type: "string", value: "URL", about: "address of the witness (default: as configured)" },
  ...authorityOption,
  by: { type: "string", value: "NAME", about: "your name for the history (default: the login name)" },
  json: { type: "boolean", default: false, about: "print the witness's answer as JSON" },
  all: { type: "boolean", default: false, about: "list: also incidents that have ended" },
  for: { type: "string", value: "TIME", about: "silence: how long, for example 30m or 2h" },
  reason: { type: "string", value: "TEXT", about: "silence: why" },
  from: { type: "string", value: "TIME", about: "silence: start later, for example at 2026-12-01T08:00:00Z" },
  maintenance: { type: "boolean", default: false, about: "silence: the work is planned" },
  state: {
    type: "string",
    value: "pending|delivered|dead|dropped",
    default: "",
    about: "deliveries: only those in this state",
  },
  receiver: {
    type: "string",
    value: "NAME",
    about: "replay: all notifications that could not be delivered to this receiver",
  },
  yes: { type: "boolean", default: false, about: "apply: also a file that has no receiver" },
} as const satisfies Options

/** Each with the words after it. */
const actionTexts: Readonly<Record<string, Row>> = {
  list: ["", "open incidents"],
  show: ["INCIDENT", "one incident and its state at each receiver"],
  explain: ["INCIDENT", "its complete history: what was sent, what was not, and why"],
  ack: ["INCIDENT", "acknowledge it: no repeats and no escalation while you work on it"],
  resolve: ["INCIDENT", "declare it resolved"],
  silence: [
    "MATCHER...",
    'send no notifications about matching incidents, for example kind="node-down" or site=~"north|south"',
  ],
  silences: ["", "silences, including those that ended in the last week"],
  unsilence: ["SILENCE", "end a silence now"],
  test: ["RECEIVER", "send a test alert, resolve it, and show the results"],
  deliveries: ["", "notifications with their attempts"],
  replay: ["DELIVERY", "send a notification again"],
  rules: ["", "the alert rules that the witness uses"],
  check: ["FILE", "check a file with alert rules, line by line"],
  apply: ["FILE", "replace the alert rules"],
  "dry-run": ["FILE", "notifications that these rules would have sent in the last seven days"],
}

const help = `Usage: quorumbeat alerts ACTION [...] --credential-file FILE [options]

Shows and changes incidents, silences, alert rules and deliveries of the cluster at the witness.

${table(Object.entries(actionTexts).map(([word, [words, about]]) => [`${word} ${words}`.trim(), about]))}

${optionTable(options)}

Example: quorumbeat alerts silence 'site="north"' --for 2h --reason "new switch" --credential-file operator.credential

Exit status: 0 done; 1 refused or failed, with the reason; 2 wrong use.`

type Values = ReturnType<typeof parseAll>["values"]

function parseAll(parameters: readonly string[]) {
  return parseOptions(parameters, options, { words: ["ACTION"], max: 17 })
}

export const alerts: Command = {
  summary: "incidents, silences, alert rules and deliveries",
  help,
  options,
  actions: Object.fromEntries(Object.entries(actionTexts).map(([word, [, about]]) => [word, about])),
  async run(parameters) {
    const { values, positionals } = parseAll(parameters)
    trustAuthority(values["witness-ca"])
    const [action = "", ...words] = positionals
    if (action === "dry-run") return rehearse(words, values)
    const asked = actions[action]
    if (asked === undefined) throw usageFailure(`alerts ${action}: there is no such action; see --help`)
    const { call, show } = asked(words, values)
    const api = apiOf(values)
    if (action === "apply" && !values.yes) await requireReceivers(api, call, words)
    const answer = await callWitness(api, call)
    if (answer.kind === "error") throw refusal(answer.error, words)
    if (values.json || action === "rules") printJson(answer.value, 2)
    else print(show(withOneLineTexts(answer.value)))
    return exitStatus.done
  },
}

interface Asked {
  readonly call: ApiCall
  readonly show: (answer: unknown) => string
}

const actions: Readonly<Record<string, (words: readonly string[], values: Values) => Asked>> = {
  list: (words, { all }) => {
    none(words)
    return asked("GET", `/alerts/incidents?state=${all ? "all" : "live"}`, screen.incidents)
  },
  show: (words) => asked("GET", incidentPath(words), screen.standing),
  explain: (words) => asked("GET", incidentPath(words), screen.story),
  ack: (words, values) =>
    asked("POST", `${incidentPath(words)}/acknowledge`, screen.standing, { by: person(values) }),
  resolve: (words, values) =>
    asked("POST", `${incidentPath(words)}/resolve`, screen.standing, { by: person(values) }),
  silence: (words, values) => asked("POST", "/alerts/silences", screen.silence, silenceOf(words, values)),
  silences: (words) => {
    none(words)
    return asked("GET", "/alerts/silences", screen.silences)
  },
  unsilence: (words) => asked("DELETE", `/alerts/silences/${one(words, "silence")}`, screen.silence),
  test: (words) => asked("POST", `/alerts/receivers/${one(words, "receiver")}/test`, screen.tested),
  deliveries: (words, { state }) => {
    none(words)
    return asked("GET", `/alerts/deliveries?state=${encodeURIComponent(state)}`, screen.deliveries)
  },
  replay: (words, { receiver }) =>
    receiver === undefined
      ? asked("POST", `/alerts/deliveries/${one(words, "delivery")}/replay`, screen.replayed)
      : asked("POST", "/alerts/deliveries/replay", screen.replayed, { receiver }),
  rules: (words) => {
    none(words)
    return asked("GET", "/alerts/rules", screen.json)
  },
  check: (words) => withFile("POST", "/alerts/rules/check", words, screen.taken),
  apply: (words) => withFile("PUT", "/alerts/rules", words, screen.taken),
}

/** An empty file, perhaps left by a command that failed, must not end all notifications. */
async function requireReceivers(api: WitnessApi, call: ApiCall, words: readonly string[]): Promise<void> {
  const checked = await callWitness(api, { ...call, method: "POST", path: "/alerts/rules/check" })
  if (checked.kind === "error") throw refusal(checked.error, words)
  const { receivers } = checked.value as screen.TakenAnswer
  if (receivers.length > 0) return
  throw new CommandFailure(
    exitStatus.failed,
    "the file has no [[receiver]], so nobody would be notified of anything; nothing was changed. " +
      "If this is what you want, add --yes",
  )
}

async function rehearse(words: readonly string[], values: Values): Promise<number> {
  const rehearsed = await rehearseFile(apiOf(values), textOf(words))
  if (rehearsed.kind === "error") throw refusal(rehearsed.error, words)
  if (values.json) printJson(rehearsed.value, 2)
  else print(screen.rehearsal(withOneLineTexts(rehearsed.value)))
  return exitStatus.done
}

/** Only errors in rules name lines, and the first word is their file then. */
function refusal(message: string, [file = ""]: readonly string[]): CommandFailure {
  return new CommandFailure(exitStatus.failed, withFileName(message, file))
}

function asked(method: ApiCall["method"], path: string, show: Asked["show"], value?: object): Asked {
  return {
    call: value === undefined ? { method, path } : { method, path, body: { type: "json", value } },
    show,
  }
}

function withFile(
  method: "POST" | "PUT",
  path: string,
  words: readonly string[],
  show: Asked["show"],
): Asked {
  return { call: { method, path, body: { type: "toml", text: textOf(words) } }, show }
}

function textOf(words: readonly string[]): string {
  return readRulesFile(one(words, "file"))
}

function apiOf(values: Values): WitnessApi {
  const corosync = existsSync(values.config) ? undefined : corosyncClusterHere()
  if (corosync !== undefined) {
    const credential = readSecretInput(required("--credential-file", values["credential-file"]))
    return { url: values.url ?? corosync.url, cluster: corosync.cluster, credential }
  }
  const config = readConfiguration(values.config)
  const url = values.url ?? config.witness?.url
  if (url === undefined)
    throw usageFailure(`cluster ${config.name} has no witness; add a table [witness] or give --url`)
  const credential = readSecretInput(required("--credential-file", values["credential-file"]))
  return { url, cluster: config.name, credential }
}

function silenceOf(words: readonly string[], values: Values): object {
  if (words.length === 0) throw usageFailure('silence: a matcher is missing, for example kind="node-down"')
  if (values.for === undefined) throw usageFailure("silence: the duration is missing, for example --for 2h")
  if (values.reason === undefined)
    throw usageFailure('silence: the reason is missing, for example --reason "new disks"')
  const startsAt = values.from === undefined ? wallNow() : startTimeOf(values.from)
  return {
    kind: values.maintenance ? "maintenance" : "silence",
    match: words,
    author: person(values),
    reason: values.reason,
    ...(values.from === undefined ? {} : { starts_at_ms: startsAt }),
    ends_at_ms: startsAt + durationOf(values.for),
  }
}

const units: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

function durationOf(text: string): number {
  const [, count, unit] = /^(\d{1,6})(s|m|h|d)$/.exec(text) ?? []
  if (count === undefined || unit === undefined)
    throw usageFailure(`--for ${text}: expected a duration, for example 30m or 2h`)
  return Number(count) * (units[unit] ?? 0)
}

function person({ by }: Values): string {
  return by ?? userInfo().username
}

function incidentPath(words: readonly string[]): string {
  return `/alerts/incidents/${one(words, "incident")}`
}

function one(words: readonly string[], what: string): string {
  const [word, ...more] = words
  if (word === undefined) throw usageFailure(`the ${what} is missing; see --help`)
  if (more.length > 0) throw usageFailure(`unexpected \`${more[0]}\`; see --help`)
  return what === "file" ? word : encodeURIComponent(word)
}

function none(words: readonly string[]): void {
  if (words.length > 0) throw usageFailure(`unexpected \`${words[0]}\`; see --help`)
}
