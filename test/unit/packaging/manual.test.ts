import { describe, expect, it } from "vitest"
import { entriesOf, optionsBelow } from "../../../node-agent/cli/command-line/description.ts"
import { helpOf } from "../../../node-agent/cli/command-line/help.ts"
import { loadCommands } from "../../../node-agent/cli/commands.ts"
import { completions } from "../../../node-agent/packaging/completions.ts"
import { manualPages } from "../../../node-agent/packaging/manual.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { fileOf } from "../../../protocol/configuration/keys.ts"
import { describeTables } from "../../../protocol/configuration/lookup.ts"

const commands = await loadCommands()

describe("the manual", async () => {
  const pages = await manualPages("1.2.3")
  const textOf = (name: string): string =>
    (pages.get(name) ?? "")
      .replaceAll(/\\f[BR]|\\&/g, "")
      .replaceAll("\\-", "-")
      .replaceAll("\\e", "\\")

  it.each(commands)("quorumbeat-%s(1) has every option and every word of --help", (name, command) => {
    const page = textOf(`quorumbeat-${name}.1`)
    for (const option of Object.keys(optionsBelow(command))) expect(page).toContain(`--${option}`)
    const words = (text: string): readonly string[] => text.toLowerCase().match(/\w+/g) ?? []
    const known = new Set(words(page))
    const help = entriesOf(command).map((entry) =>
      helpOf(entry).replace(/^Usage:|^Run .* an action\.$/gm, ""),
    )
    expect(words(help.join()).filter((word) => !known.has(word))).toEqual([])
  })

  it("quorumbeat(5) has every table and key of cluster.toml", () => {
    const page = textOf("quorumbeat.5")
    for (const { heading, keys } of describeTables({
      heading: "cluster.toml",
      groups: fileOf(kinds).groups,
    })) {
      expect(page).toContain(`.SH "${heading}`)
      for (const { name, about } of Object.values(keys)) {
        expect(page).toContain(`\n${name}\n`)
        expect(page).toContain(about.replaceAll("`", ""))
      }
    }
  })

  it("quorumbeat(1) lists the commands", () => {
    for (const [name] of commands) expect(textOf("quorumbeat.1")).toContain(`quorumbeat-${name} (1)`)
  })
})

describe("completions", async () => {
  const scripts = Object.entries(await completions())

  it.each(scripts)("for %s have every command, action and option", (shell, script) => {
    for (const entry of commands.flatMap(([, command]) => entriesOf(command))) {
      expect(script).toContain(`'${entry.path}'`)
      for (const option of Object.keys(optionsBelow(entry)))
        expect(script).toContain(shell === "fish" ? `-l ${option} ` : `--${option}`)
    }
  })
})
