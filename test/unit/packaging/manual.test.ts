import { describe, expect, it } from "vitest"
import { commands } from "../../../node-agent/cli/commands.ts"
import { completions } from "../../../node-agent/packaging/completions.ts"
import { manualPages } from "../../../node-agent/packaging/manual.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { fileOf } from "../../../protocol/configuration/keys.ts"
import { describeTables } from "../../../protocol/configuration/lookup.ts"

describe("the manual", async () => {
  const pages = await manualPages("1.2.3")
  const textOf = (name: string): string =>
    (pages.get(name) ?? "")
      .replaceAll(/\\f[BR]|\\&/g, "")
      .replaceAll("\\-", "-")
      .replaceAll("\\e", "\\")

  it.each(Object.keys(commands))(
    "quorumbeat-%s(1) has every option and every word of --help",
    async (name) => {
      const command = await commands[name]?.()
      const page = textOf(`quorumbeat-${name}.1`)
      for (const option of Object.keys(command?.options ?? {})) expect(page).toContain(`--${option}`)
      const words = (text: string): readonly string[] => text.replaceAll("`", "").match(/\w+/g) ?? []
      const known = new Set(words(page))
      const headings = ["Usage", "Exit", "status", "Example"]
      expect(
        words(command?.help ?? "").filter((word) => !known.has(word) && !headings.includes(word)),
      ).toEqual([])
    },
  )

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
    for (const name of Object.keys(commands))
      expect(textOf("quorumbeat.1")).toContain(`quorumbeat-${name} (1)`)
  })
})

describe("completions", async () => {
  const scripts = Object.entries(await completions())

  it.each(scripts)("for %s have every command, action and option", async (shell, script) => {
    for (const [name, load] of Object.entries(commands)) {
      const { options, actions = {} } = await load()
      for (const word of [name, ...Object.keys(actions)]) expect(script).toMatch(new RegExp(`\\b${word}\\b`))
      for (const option of Object.keys(options))
        expect(script).toContain(shell === "fish" ? `-l ${option} ` : `--${option}`)
    }
  })
})
