/** Code reads a code with its data, and never a sentence, because sentences get reworded. */
import { describe, expect, it } from "vitest"
import { read, sources, withoutComments } from "./tree.ts"

const inFolder = (folder: string, ...names: readonly string[]): readonly string[] =>
  names.map((name) => `${folder}/${name}.ts`)

const exceptions = [
  // What released agents send or have stored cannot be reworded any more.
  "protocol/released-texts.ts",
  // These read the output of other programs and services.
  ...inFolder("node-agent/cli", "command-line/system-errors", "doctor/checks/interfaces", "explain/messages"),
  ...inFolder("node-agent/cli", "import/pacemaker/xml", "qnetd/running", "rehearse/client/answers"),
  ...inFolder("node-agent/resources", "dns/name-server", "postgresql/server", "postgresql/standby/rewinding"),
  "node-agent/resources/ocf/drbd-settings.ts",
  ...inFolder("node-agent/resources/compose", "driver", "engine", "tool", "yaml"),
  ...inFolder("node-agent", "control/health-sampler", "host/witness/edge-fault"),
  ...inFolder(
    "worker",
    "portable/alerts/receivers/pagerduty",
    "portable/alerts/receivers/telegram",
    "common/quota-error",
  ),
  "protocol/configuration/toml/advice.ts",
  ...inFolder("node-agent/resources/postgresql", "failed-login", "standby/timelines"),
  // Marks in stored formats.
  ...inFolder("node-agent", "host/spares/disk-label", "qnetd/host/corosync-conf"),
  // Withholds from the witness all text but known phrases, because it may quote a program.
  "node-agent/control/witness/redaction.ts",
  // Removes a secret from any text.
  "worker/alert-service/heartbeat.ts",
]

const sentence = /([rR]eason|\bmessage|detail|why|outcome|verdict|refusal|\berror|warning|problem|\.what)/
  .source
const search = /\.(includes|startsWith|endsWith|match|matchAll|search|indexOf|split|replace|replaceAll)\(/
  .source

const patterns = [
  // A search in a reason or message, except for white space and the separators within a code.
  new RegExp(`${sentence}( \\?\\? "")?\\)?\\??${search}(?!${/"(\\n|[-:])"|\/\\s/.source})`),
  new RegExp(`\\.(test|exec)\\([\\w.?]*${sentence}`),
  // A search for words or a label in any text.
  new RegExp(`${search}["\`][^"\`]*([a-z}] [a-z]| [a-z]+ |[a-z]: )`),
  // A pattern that is built from phrases.
  /new RegExp\(.*(sentenceOf|Text)\(/,
  // A comparison with words. "fence device" is a member of a union type.
  /([!=]==|\bcase) "(?!fence device")[a-z]+ [a-z]/,
]

/** Skips strings, and captures regular expressions. */
const literals = /"(?:\\.|[^"\\])*"|`[^`]*`|(?<=^\s*|[(,=:![?&|>] ?|return )\/((?:\\.|[^/\\])+)\//g

function readsSentence(line: string): boolean {
  if (patterns.some((pattern) => pattern.test(line))) return true
  if (!line.includes("/")) return false
  return [...line.matchAll(literals)].some(([, expression = ""]) => /[a-z]{2}[:,]? [a-z]{2}/.test(expression))
}

function placesIn(file: string): readonly string[] {
  const lines = withoutComments(read(file)).split("\n")
  return lines.flatMap((line, index) => (readsSentence(line) ? `${file}:${index + 1}: ${line.trim()}` : []))
}

describe("sentences", () => {
  it("no code takes one apart", () => {
    expect(
      sources()
        .filter((file) => !exceptions.includes(file))
        .flatMap(placesIn),
    ).toEqual([])
  })

  it.each([
    "const excluded = reason?.split(/[:,] /)",
    'const [fault, ...advice] = message.split("; ")',
    "if (answer.error.includes(notIdle)) retry()",
    "if (pattern.test(service.reason)) return",
    'text.replace("nothing has changed", "no draft was written")',
    'const sites = name.split(" and ")',
    'if (text.startsWith("warning: ")) warnings.push(text)',
    "errors.some((line) => /node: missing/.test(line))",
    "const inStandby = /\\S+(?= is in standby)/g",
    'if (text === "not a command") return',
  ])("`%s` would be found", (line) => {
    expect(readsSentence(line)).toBe(true)
  })

  it("no exception is needless", () => {
    expect(exceptions.filter((file) => placesIn(file).length === 0)).toEqual([])
  })
})
