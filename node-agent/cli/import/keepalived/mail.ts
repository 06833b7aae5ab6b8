/** Turns the mail settings of `global_defs` into the command that adds a receiver. */
import { shellWord } from "../../../../protocol/printable.ts"
import { bracketed } from "../../../host/joining/new-node.ts"
import { notNeeded, withoutReview } from "../draft.ts"
import type { Notes } from "./ledger.ts"
import { descendants, type NodeFile } from "./node-file.ts"
import { isOn, named } from "./syntax.ts"

const switches = ["smtp_alert", "smtp_alert_vrrp"]
const keywords = [
  "smtp_server",
  "smtp_helo_name",
  "notification_email",
  "notification_email_from",
  ...switches,
]
/** The domain in the sample file of keepalived, which many have never edited. */
const sampleDomain = "@firewall.loc"

/** The first file with a server and a recipient counts, with the recipients of all files. */
export function mailCommand(files: readonly NodeFile[], notes: Notes): string | undefined {
  const lines = named(
    files.flatMap(({ statements }) => statements.flatMap(descendants)),
    ...keywords,
  )
  const first = files.find(
    (file) => file.globals.get("smtp_server")?.values[0] && recipientsOf(file).length > 0,
  )
  if (first === undefined) {
    const why = notNeeded(
      "keepalived has no server or no real recipient; for alerts, see `quorumbeat alerts add --help`",
    )
    for (const line of lines.flatMap(descendants)) notes.add(line, "lost", why)
    return undefined
  }
  const valuesOf = (keyword: string): readonly string[] => first.globals.get(keyword)?.values ?? []
  const [host = "", port = "25"] = valuesOf("smtp_server")
  const [from = `quorumbeat@${first.node}`] = addressesIn(valuesOf("notification_email_from"))
  const words = [
    `smtp+plain://${bracketed(host)}:${port}`,
    `from=${from}`,
    `to=${[...new Set(files.flatMap(recipientsOf))].join(",")}`,
    ...valuesOf("smtp_helo_name")
      .slice(0, 1)
      .map((name) => `hello=${name}`),
  ]
  const command = `quorumbeat alerts add mail ${words.map(shellWord).join(" ")}`
  for (const line of lines.flatMap(descendants))
    notes.add(
      line,
      "changed",
      withoutReview("a mail receiver, which gets the cluster's alerts instead of changes of state"),
    )
  const wasSent = named(lines, ...switches).some(isOn)
  notes.questions.push(
    `when the cluster runs, add the mail receiver${wasSent ? "" : ", if you want one (without smtp_alert, keepalived sent no mail about failovers)"}: ${command}`,
  )
  return command
}

function recipientsOf({ globals }: NodeFile): readonly string[] {
  const { values = [], children = [] } = globals.get("notification_email") ?? {}
  return addressesIn([...values, ...children.flatMap((line) => [line.keyword, ...line.values])])
}

/** A name without a domain is a local user. */
function addressesIn(words: readonly string[]): readonly string[] {
  return words
    .flatMap((word) => /<([^<>]+)>$/.exec(word)?.[1] ?? word.split(/[,;]/))
    .filter((word) => /^[\w.+=-]+(@[\w.-]+)?$/.test(word) && !word.endsWith(sampleDomain))
    .map((word) => (word.includes("@") ? word : `${word}@localhost`))
}
