/** The end of every import: checks and writes the draft, and prints the ledger and the next commands. */

import { existsSync } from "node:fs"
import { parseUdpAddress } from "../../../protocol/configuration/address.ts"
import { hazardRefusals } from "../../../protocol/configuration/checks/hazards.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { nameShape, nameText } from "../../../protocol/configuration/values.ts"
import { oneLine, shellWord } from "../../../protocol/printable.ts"
import { createFileNow, replaceFileNow } from "../../host/files/replace.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { bracketed } from "../../host/joining/new-node.ts"
import { exitStatus, orFail, print, usageFailure } from "../../host/output.ts"
import { kinds } from "../../resources/kinds.ts"
import type { Options, Values } from "../command-line/description.ts"
import { noteChange, noteFields } from "../command-line/outcome.ts"
import { hasText } from "../input.ts"
import { aligned } from "../table.ts"
import { type Draft, type GivenLinks, type Imported, type LedgerEntry, verdicts } from "./draft.ts"
import { draftText, hasEvenVotes } from "./draft-text.ts"
import { joinOptions } from "./first-node.ts"
import { withFencing } from "./shared-data.ts"

export const importOptions = {
  cluster: { value: "NAME", about: "name of the cluster (default: that of the files, or main)" },
  link: {
    value: "NODE=ADDRESS",
    multiple: true,
    about:
      "address of a node for the heartbeats, if the files do not give it. Can be repeated, also for one node",
  },
  "shared-data": {
    value: "ANSWER",
    multiple: true,
    about:
      "yes or no, or SERVICE=yes or SERVICE=no: whether programs write to anything that another node also " +
      "uses. If not, they need no watchdog. Asked on a terminal; elsewhere the default is yes. Can be repeated",
  },
  output: { value: "FILE", short: "o", default: "draft.toml", about: "draft to write" },
  force: { about: "overwrite the draft if it exists" },
} as const satisfies Options

export interface Source {
  /** The shell command that ends the old product's control on one node, permanently. */
  readonly stop: string
  /** The name of its page in docs/how-to/migrate, if it has one of its own. */
  readonly page?: string
  read(links: GivenLinks): Imported | Promise<Imported>
}

/** Returns the exit status. */
export async function runImport(source: Source, values: Values<typeof importOptions>): Promise<number> {
  const links = givenLinks(values.link)
  const { draft: read, ledger, commands = [], stop = source.stop } = await source.read(links)
  const whole = completed(read, links, values.cluster)
  const draft = await withFencing(whole, checked(draftText(whole), ledger), values["shared-data"])
  const text = draftText(draft)
  const config = checked(text, ledger)
  write(values.output, text, values.force)
  const isRefused = ledger.some(({ verdict }) => verdict === "refused")
  const steps = nextSteps(config, draft, values.output, { ...source, stop, commands })
  noteFields({ draft: values.output, cluster: config.name, ledger, questions: draft.questions })
  const counts = verdicts.map((each) => `${ledger.filter(({ verdict }) => verdict === each).length} ${each}`)
  const services = draft.services.map(({ name }) => name).join(", ") || "none"
  const paragraphs = [
    ledgerLines(ledger),
    draft.questions.map((question) => `to do: ${oneLine(question)}`),
    [
      `settings: ${counts.join(", ")}`,
      `${values.output}: written, with the services: ${services}`,
      ...(isRefused
        ? ["The draft is INCOMPLETE: it lacks everything that depends on a refused setting."]
        : []),
    ],
    steps,
  ]
  print(paragraphs.flatMap((lines) => (lines.length === 0 ? [] : lines.join("\n"))).join("\n\n"))
  return isRefused ? exitStatus.failed : exitStatus.done
}

/** Splits `NODE=VALUE`. */
export function ofNode(word: string, expected: string): readonly [node: string, value: string] {
  const [, node, value] = /^([^=]+)=(.+)$/s.exec(word) ?? []
  if (node === undefined || value === undefined) throw usageFailure(`${word}: expected ${expected}`)
  if (!nameShape.test(node)) throw usageFailure(`${word}: expected ${nameText} before the =`)
  return [node, value]
}

function givenLinks(words: readonly string[]): GivenLinks {
  const links = new Map<string, readonly string[]>()
  for (const word of words) {
    const [node, text] = ofNode(word, "--link NODE=ADDRESS")
    const address = bracketed(text)
    if (parseUdpAddress(address, defaults.firstLinkPort) === undefined)
      throw usageFailure(`--link ${word}: expected an IP address, for example ${node}=10.0.0.1`)
    links.set(node, [...(links.get(node) ?? []), address])
  }
  return links
}

function completed(draft: Draft, links: GivenLinks, cluster: string | undefined): Draft {
  const names = draft.nodes.map(({ name }) => name)
  const unknown = [...links.keys()].find((name) => !names.includes(name))
  if (unknown !== undefined) throw usageFailure(`--link ${unknown}: the nodes are ${names.join(", ")}`)
  const nodes = draft.nodes.map((node) =>
    node.links.length > 0 ? node : { ...node, links: links.get(node.name) ?? [] },
  )
  const missing = nodes.filter((node) => node.links.length === 0).map(({ name }) => name)
  if (missing.length > 0)
    throw usageFailure(
      `the files do not give the address of ${missing.join(", ")}; add ${missing.map((name) => `--link ${name}=ADDRESS`).join(" ")}`,
    )
  const witness =
    nodes.length === 2 && hasEvenVotes(draft)
      ? [
          "give `init` the invitation of a witness (`quorumbeat witness deploy`). Without one, the services " +
            "stop when the node that breaks ties fails.",
        ]
      : []
  return { ...draft, cluster: cluster ?? draft.cluster, nodes, questions: [...witness, ...draft.questions] }
}

/** No draft is written that `config check` or `import apply` would reject. */
function checked(text: string, ledger: readonly LedgerEntry[]): ClusterConfig {
  const read = readEditedText(text, "no draft was written")
  const errors = read.kind === "ok" ? hazardRefusals(undefined, read.value, kinds) : [read.error]
  if (read.kind === "ok" && errors.length === 0) return read.value
  print(ledgerLines(ledger).join("\n"))
  throw usageFailure(errors.join("\n"))
}

function write(file: string, text: string, force: boolean): void {
  const isSame = hasText(file, text)
  noteChange(!isSame)
  if (isSame) return
  if (existsSync(file) && !force)
    throw usageFailure(`${file} exists; name another file with --output, or overwrite it with --force`)
  orFail(file, () => {
    if (force) replaceFileNow(file, text, { mode: 0o644, survives: "replacement" })
    else createFileNow(file, text, 0o644)
  })
}

/** What needs attention comes last, where a terminal still shows it. Losses are grouped by reason. */
function ledgerLines(ledger: readonly LedgerEntry[]): readonly string[] {
  const rank = ({ verdict }: LedgerEntry): number => verdicts.indexOf(verdict)
  const rows = ledger
    .toSorted(
      (a, b) => rank(a) - rank(b) || (a.verdict === "lost" ? a.reason.localeCompare(b.reason, "en") : 0),
    )
    .map(({ verdict, file, line, setting, reason }) =>
      [verdict, `${file}:${line}`, `${setting} -> ${reason}`].map(oneLine),
    )
  const placeWidth = rows.reduce((width, [, place = ""]) => Math.max(width, place.length), 0)
  return aligned(rows, ["refused".length, placeWidth])
}

function nextSteps(
  config: ClusterConfig,
  draft: Draft,
  output: string,
  { stop, page = "keepalived-pacemaker", commands }: Source & { readonly commands: readonly string[] },
): readonly string[] {
  if (draft.services.length === 0) return ["The draft has no service, so keep the old cluster running."]
  const [first, ...others] = config.nodes
  const trial = config.services.some(({ require }) => require?.length) ? " --run-checks" : ""
  const file = shellWord(output)
  const invitation = others.length === 1 && hasEvenVotes(draft) ? " INVITATION" : ""
  const here = `on ${first?.name}:`
  const joins = others.flatMap((node, index) => [
    ...(index === 0 ? [] : [["", here, "quorumbeat invite"]]),
    ["", `on ${node.name}:`, ["quorumbeat join TOKEN", joinOptions(node)].join(" ")],
    ["", `on ${index === 0 ? "both" : node.name}:`, "systemctl enable --now quorumbeat"],
  ])
  return [
    "Build the cluster beside the old one. It has no services yet, so it touches no address and no unit:",
    ...aligned([
      ["", here, `quorumbeat init${invitation} --draft ${file} --node ${first?.name}`],
      ...joins,
      ...commands.map((command) => ["", here, oneLine(command)]),
      ["", `on ${first?.name}, to check all nodes:`, `quorumbeat import apply ${file}${trial}`],
    ]),
    `Then cut over (docs/how-to/migrate/${page}.md has the way back):`,
    ...aligned([
      ["", "on each node, the active one last:", stop],
      ["", here, `quorumbeat import apply ${file} --yes`],
    ]),
  ]
}
