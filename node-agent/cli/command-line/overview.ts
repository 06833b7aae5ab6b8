/** `quorumbeat --help`: the commands in their groups. The manual's first page has the same content. */
import { loadGroups } from "../commands.ts"
import { aligned } from "../table.ts"

/** Command lines without `quorumbeat`, each with its purpose. */
export const firstExamples: readonly (readonly [line: string, purpose: string])[] = [
  ["status", "is everything running, and would a failure be survived?"],
  ["service add web --ip 10.0.0.50/24 --unit nginx", "run nginx behind a virtual IP, with failover"],
  ["service move web a2", "switch over to node a2"],
  ["node standby a1", "move all services off a1, for example before a reboot"],
  ["history --since 2h", "what happened?"],
  ["init", "set up the first node of a new cluster"],
]

export async function overview(): Promise<string> {
  const groups = await loadGroups()
  const width = Math.max(...groups.flatMap(({ commands }) => commands.map(([name]) => name.length)))
  const paragraphs = [
    ["Usage: quorumbeat COMMAND [options]"],
    ...groups.map(({ title, commands }) => [
      `${title}:`,
      ...aligned(
        commands.map(([name, { description }]) => ["", name, description.summary]),
        [0, width],
      ),
    ]),
    [
      "Examples:",
      ...aligned(firstExamples.map(([line, purpose]) => ["", `quorumbeat ${line}`, `# ${purpose}`])),
    ],
    ["Run `quorumbeat COMMAND --help` for more about a command."],
  ]
  return paragraphs.map((lines) => lines.join("\n")).join("\n\n")
}
