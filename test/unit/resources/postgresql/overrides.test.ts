import { execFileSync } from "node:child_process"
import { describe, expect, it } from "vitest"
import {
  type AgentSettings,
  hasOverrides,
  nobody,
  readAgentSettings,
  type ServerFacts,
  withAgentSettings,
} from "../../../../node-agent/resources/postgresql/agent-settings.ts"
import { slotOfStandby } from "../../../../node-agent/resources/postgresql/slots/names.ts"

const open: AgentSettings = { phase: "open", waitsFor: ["a2 0.1", "a3 0.1"], source: "", complete: [] }
const replica: AgentSettings = { ...open, phase: "replica" }
const plain: ServerFacts = { version: 17, configured: {}, slots: [] }

const linesOf = (text: string, name: string): readonly string[] =>
  text.split("\n").flatMap((line) => (line.startsWith(`${name} = `) ? [line.slice(name.length + 3)] : []))

/** ALTER SYSTEM removes all lines of a setting, and appends its own. */
const altered = (text: string, name: string, value: string): string =>
  `${text.replaceAll(new RegExp(`^${name} = .*\n`, "gm"), "")}${name} = '${value}'\n`

describe("[PG2] the archive settings", () => {
  it.each([
    [14, []],
    [15, ["''"]],
  ])("of a standby of version %i are empty, as far as it knows them", (version, library) => {
    const text = withAgentSettings("", replica, { ...plain, version })
    expect([linesOf(text, "archive_command"), linesOf(text, "archive_library")]).toEqual([["''"], library])
  })

  it("from cluster.toml apply to a primary only, and hide those of ALTER SYSTEM while they are there", () => {
    const around = { ...plain, configured: { Archive_Command: "echo 'a\\n'" } }
    const primary = withAgentSettings("archive_command = 'own'\n", open, around)
    expect(linesOf(primary, "archive_command")).toEqual(["'own'", "'echo ''a\\\\n'''"])
    expect(hasOverrides(primary, around)).toBe(true)
    expect(linesOf(withAgentSettings(primary, replica, around), "archive_command")).toEqual(["'own'", "''"])
    expect(linesOf(withAgentSettings(primary, open, plain), "archive_command")).toEqual(["'own'"])
  })

  it("from cluster.toml may have several lines", () => {
    const around = {
      ...plain,
      configured: { archive_command: "printf '[%%s]' 'a\\n\"b'\n# it's %f\necho %f" },
    }
    const [line = ""] = linesOf(withAgentSettings("", open, around), "archive_command")
    const value = line.slice(1, -1).replaceAll(/''|\\\\/g, (pair) => pair.slice(1))
    const command = value.replaceAll(/%[%f]/g, (pair) => (pair === "%%" ? "%" : "FILE"))
    expect(execFileSync("sh", ["-c", command], { encoding: "utf8" })).toBe('[a\\n"b]FILE\n')
  })

  it.each(["replica", "held", "open"] as const)("from ALTER SYSTEM leave the phase %s as it is", (phase) => {
    for (const command of ["", "cp %p /archive"]) {
      const text = altered(withAgentSettings("", { ...open, phase }, plain), "archive_command", command)
      expect(readAgentSettings(text).phase).toBe(phase)
      expect(hasOverrides(text, plain)).toBe(phase !== "replica" || command === "")
    }
  })

  it("of a standby that 0.2.0 ran are the operator's again once it is open", () => {
    const old = `synchronous_standby_names = 'FIRST 1 ("${nobody}")'\nquorumbeat.waits_for = ''\narchive_command = ''\n`
    expect(readAgentSettings(old).phase).toBe("replica")
    expect(linesOf(withAgentSettings(old, open, plain), "archive_command")).toEqual([])
  })
})

describe("slots of standbys", () => {
  it("hold back subscribers if the standby is in sync and the slot exists", () => {
    const around = { ...plain, slots: ["cdc", slotOfStandby("a2"), slotOfStandby("a4")] }
    const text = withAgentSettings("", open, around)
    expect(linesOf(text, "synchronized_standby_slots")).toEqual(["'quorumbeat_node_a2'"])
    const alone = withAgentSettings(text, { ...open, waitsFor: [] }, around)
    expect(linesOf(alone, "synchronized_standby_slots")).toEqual([])
  })

  it("have valid and distinct names", () => {
    const slots = ["db-1", "db_1", "DB-1", "db.1", "x".repeat(63), `${"x".repeat(62)}y`].map(slotOfStandby)
    expect(new Set(slots).size).toBe(slots.length)
    for (const slot of slots) expect(slot).toMatch(/^[a-z0-9_]{1,63}$/)
  })
})
