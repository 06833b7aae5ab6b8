/**
 * `quorumbeat alerts`: incidents, silences, rules, receivers and deliveries of the cluster at the witness.
 */
import { printableJson, withOneLineTexts } from "../../../protocol/printable.ts"
import { withFileName, withoutApiTerms } from "../../../protocol/released-texts.ts"
import { err, type Result } from "../../../protocol/result.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { exitStatus, failure, usageFailure } from "../../host/output.ts"
import { type ApiCall, callWitness, type WitnessApi } from "../../host/witness/api.ts"
import { agentOption } from "../agent-client.ts"
import {
  action,
  type Description,
  type Options,
  type Values,
  type Words,
} from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { operatorName } from "../operator/name.ts"
import { configOption } from "../paths.ts"
import { readDuration, readTime } from "../time.ts"
import { findWitnessHere, witnessOptions } from "../witness/client.ts"
import { add, remove } from "./add.ts"
import { rehearseFile } from "./dry-run.ts"
import { findNodes } from "./nodes.ts"
import { checkRules, checkRulesAnywhere, putRules, readRulesFile } from "./rules-file.ts"
import * as screen from "./screen.ts"
import { test } from "./test.ts"

const byOption = {
  by: { value: "NAME", about: "your name for the history (default: your login name, also under sudo)" },
} as const satisfies Options

const silenceOptions = {
  for: { value: "TIME", required: true, about: "duration, for example 30m or 2h" },
  reason: { value: "TEXT", required: true, about: "reason for the silence" },
  from: { value: "TIME", about: "start later, for example at 2026-12-01T08:00:00Z" },
  maintenance: { about: "mark the silence as planned maintenance" },
  ...byOption,
} as const satisfies Options

export const alerts = command("alerts", {
  summary: "incidents, silences, alert rules and deliveries",
  about: "Shows and changes incidents, silences, alert rules and deliveries of the cluster at the witness.",
  exitStatus: "0 success; 1 refused or failed, with the reason; 2 usage error.",
  ignoresOtherOptions: true,
  actions: {
    add,
    remove,
    list: request({
      summary: "list the open incidents",
      options: { all: { about: "include incidents that have ended" } },
      ask: (api, _, { all }) => call(api, "GET", `incidents?state=${all ? "all" : "live"}`),
      text: screen.incidents,
    }),
    show: request({
      summary: "show an incident and its state at each receiver",
      words: ["INCIDENT"],
      ask: (api, [id]) => call(api, "GET", `incidents/${encodeURIComponent(id)}`),
      text: screen.standing,
    }),
    explain: request({
      summary: "show the history of an incident: what was sent, what was not, and why",
      words: ["INCIDENT"],
      ask: (api, [id]) => call(api, "GET", `incidents/${encodeURIComponent(id)}`),
      text: screen.story,
    }),
    ack: onIncident(
      "acknowledge",
      "acknowledge an incident: no repeats and no escalation while you work on it",
    ),
    resolve: onIncident("resolve", "declare an incident resolved"),
    silence: request({
      summary:
        'send no notifications about matching incidents, for example kind="node-down" or site=~"north|south"',
      changes: true,
      words: ["MATCHER..."],
      options: silenceOptions,
      examples: [
        `alerts silence 'site="north"' --for 2h --reason "new switch" --credential-file operator.credential`,
      ],
      async ask(api, matchers, values) {
        const answer = await call(api, "POST", "silences", silenceOf(matchers, values))
        return answer.kind === "error" ? err(withoutApiTerms(answer.error)) : answer
      },
      text: screen.silence,
    }),
    silences: request({
      summary: "list the silences, including those that ended in the last week",
      ask: (api) => call(api, "GET", "silences"),
      text: screen.silences,
    }),
    unsilence: request({
      summary: "end a silence now",
      changes: true,
      words: ["SILENCE"],
      ask: (api, [id]) => call(api, "DELETE", `silences/${encodeURIComponent(id)}`),
      text: screen.silence,
    }),
    test,
    deliveries: request({
      summary: "list the notifications with their attempts",
      options: { state: { value: "pending|delivered|dead|dropped", about: "only those in this state" } },
      ask: (api, _, { state = "" }) => call(api, "GET", `deliveries?state=${encodeURIComponent(state)}`),
      text: screen.deliveries,
    }),
    replay: request({
      summary: "send a notification again",
      changes: true,
      words: ["[DELIVERY]..."],
      options: {
        receiver: {
          value: "NAME",
          about: "resend all notifications that could not be delivered to this receiver",
        },
      },
      ask(api, [id, ...more], { receiver }) {
        if (receiver !== undefined) return call(api, "POST", "deliveries/replay", { receiver })
        if (id === undefined || more.length > 0) throw usageFailure("name one delivery, or use --receiver")
        return call(api, "POST", `deliveries/${encodeURIComponent(id)}/replay`)
      },
      text: screen.replayed,
    }),
    rules: request({
      summary: "print the alert rules that the witness uses",
      ask: (api) => call(api, "GET", "rules"),
    }),
    check: request({
      summary: "check a file with alert rules, line by line",
      words: ["FILE"],
      ask: (api, [file]) => checkRulesAnywhere(api, readRulesFile(file)),
      text: screen.taken,
    }),
    apply: request({
      summary: "replace the alert rules",
      changes: true,
      words: ["FILE"],
      options: { yes: { about: "also accept a file that has no receiver" }, ...agentOption, ...configOption },
      async ask(api, [file], values) {
        const text = readRulesFile(file)
        const applied = await applyRules(api, text, values)
        if (applied.kind === "error") return applied
        const nodes = await findNodes(api.cluster, values)
        if (nodes.kind === "ok") await nodes.value.follow(text)
        return applied
      },
      text: screen.taken,
    }),
    "dry-run": request({
      summary: "show the notifications that these rules would have sent in the last seven days",
      words: ["FILE"],
      ask: (api, [file]) => rehearseFile(api, readRulesFile(file)),
      text: screen.rehearsal,
    }),
  },
})

type Asking<Answer = unknown> = Promise<Result<Answer, string>>

/** An action that asks the witness and prints its answer. */
function request<Answer, const Described extends Options, const Names extends readonly string[] = []>(
  description: Pick<
    Description<Described, Names>,
    "summary" | "words" | "options" | "examples" | "changes"
  > & {
    readonly ask: (api: WitnessApi, words: Words<Names>, values: Values<Described>) => Asking<Answer>
    /** Without it, the answer is always printed as JSON. */
    readonly text?: (answer: Answer) => string
  },
): Description {
  const { ask, text, options, ...rest } = description
  return action({
    ...rest,
    options: { ...options, ...witnessOptions } as Described & typeof witnessOptions,
    json: "document",
    worksWithoutAgent: true,
    async run({ words, values, show }) {
      const api = await findWitnessHere(values as Values<typeof witnessOptions>)
      const answer = await ask(api, words, values as Values<Described>)
      // Only errors in rules have line numbers, and for those the first word is the rules file.
      if (answer.kind === "error") throw failure(withFileName(answer.error, words[0] ?? ""))
      const { value } = answer
      if (Object(value).replayed?.length === 0) noteChange(false)
      show(value, () => (text === undefined ? printableJson(value, 2) : text(withOneLineTexts(value))))
      return exitStatus.done
    },
  })
}

function onIncident(verb: "acknowledge" | "resolve", summary: string): Description {
  return request({
    summary,
    words: ["INCIDENT"],
    options: byOption,
    changes: true,
    ask: (api, [id], { by = operatorName() }) =>
      call(api, "POST", `incidents/${encodeURIComponent(id)}/${verb}`, { by }),
    text: screen.standing,
  })
}

function call(api: WitnessApi, method: ApiCall["method"], path: string, value?: object): Asking {
  return callWitness(api, {
    method,
    path: `/alerts/${path}`,
    ...(value && { body: { type: "json", value } }),
  })
}

/** An empty file, perhaps left by a command that failed, must not disable all notifications. */
async function applyRules(api: WitnessApi, text: string, { yes }: { readonly yes: boolean }): Asking {
  if (yes) return putRules(api, text)
  const checked = await checkRules(api, text)
  if (checked.kind === "error") return checked
  if (checked.value.receivers.length > 0) return putRules(api, text)
  throw failure(
    "the file has no [[receiver]], so nobody would be notified of anything; nothing was changed. " +
      "If this is what you want, add --yes",
  )
}

/** The witness's limit. */
const matchersMax = 16

function silenceOf(matchers: readonly string[], values: Values<typeof silenceOptions>): object {
  if (matchers.length > matchersMax) throw usageFailure(`a silence has at most ${matchersMax} matchers`)
  const startsAt = values.from === undefined ? wallNow() : readTime("--from", values.from)
  return {
    kind: values.maintenance ? "maintenance" : "silence",
    match: matchers,
    author: values.by ?? operatorName(),
    reason: values.reason,
    ...(values.from === undefined ? {} : { starts_at_ms: startsAt }),
    ends_at_ms: startsAt + readDuration("--for", values.for),
  }
}
