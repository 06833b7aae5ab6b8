// Data stored by version 0.2.0, opened by the current program, and then by 0.2.0 again. Each test opens a copy of
// its own. The tests run side by side, because most of their time is waiting.

import { existsSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { fetchHistory } from "../../../node-agent/cli/agent-client.ts"
import { mergeHistories } from "../../../node-agent/cli/history/merge.ts"
import { wallTime } from "../../../protocol/units.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { useRelease } from "./release.ts"
import { bothRun, runs, type Sample, type SampleName, serviceOf, withSample } from "./sample.ts"
import { expectStoredAnswers, fieldsOf } from "./stored-answers.ts"

const release = useRelease("0.2.0")
const timeout = 60_000
let workplace: Workplace

beforeAll(async () => {
  workplace = await createWorkplace("stored-data-previous")
})

afterAll(() => removeWorkplace(workplace))

const on = (name: SampleName, test: (sample: Sample) => Promise<void>) => () =>
  withSample(name, workplace.program, test)
const textOf = (...path: readonly string[]) => readFileSync(join(...path), "utf8")
const linesOf = (text: string) => text.trimEnd().split("\n")
const released = (name: string) => linesOf(textOf(import.meta.dirname, "../../fixtures/0.2.0/names", name))

/**
 * Compares a history with the stored output of `history --json`, ignoring wording and newer entries.
 * The output has no field for the kind of an entry, so sentences that differed must still differ.
 */
function expectSameHistory(current: readonly { text: string }[], stored: string): void {
  const before: { text: string }[] = linesOf(stored).map((line) => JSON.parse(line))
  const now = current.slice(0, before.length)
  expect(now).toMatchObject(before.map(({ text: _, ...fields }) => fields))
  // Names, operator commands, and the details in parentheses or after a node's name.
  const data =
    /\b(?:a1|a2|alice|plant|archive|ledger|proxy|store)\b|version \d+|(?<=command ).*?(?= \()|(?<=\().*(?=\)$)|(?<=a\d: ).*/g
  for (const [index, { text }] of before.entries())
    for (const part of text.match(data) ?? []) expect(now[index]?.text).toContain(part)
  const firstUses = (all: typeof before) => all.map(({ text }) => all.findIndex((each) => each.text === text))
  expect(firstUses(now)).toEqual(firstUses(before))
}

describe("data of version 0.2.0", () => {
  it.concurrent(
    "the witness answers as before, and its receivers and credentials work",
    on("pair-0.2.0", async (sample) => {
      await sample.startWitness()
      await expectStoredAnswers(sample, "pair")
      const { incidents } = JSON.parse(
        (await sample.get("/v1/clusters/pair/alerts/incidents?state=all")).body,
      )
      const wrong = incidents.find(({ id }: { id: string }) => id.startsWith("566a48ee"))
      expect(`${wrong.kind} ${wrong.state}`, "its service runs").toMatch(/^service-down (clearing|resolved)$/)
      const silences = "/v1/clusters/pair/alerts/silences"
      expect((await sample.get(silences, "dashboard.credential")).status).toBe(200)
      expect((await sample.get(silences, "revoked.credential")).status).toBe(403)
      expect(await sample.quorumbeat("alerts", "test", "oncall", ...sample.asOperator)).toMatch(/\b202\b/)
    }),
  )

  it.concurrent(
    "a pair: the stale replica alone does not start, both finish the key rotation, and 0.2.0 opens the result",
    on("pair-0.2.0", async (sample) => {
      const pair = join(sample.directory, "pair")
      const nextKey = textOf(pair, "a1/ring.key.next")
      await sample.startWitness()
      const a2 = sample.start("a2", "pair/cluster-version-1.toml")
      const alone = await sample.statusWhen(
        a2,
        "has quorum and waits for the data",
        (status) => status.rights.voice.held && /a2 may lack/.test(serviceOf(status, "store")?.reason ?? ""),
      )
      expect(alone.configuration.version).toBe(5)
      expect(textOf(sample.directory, "run/a2.role")).toBe("replica\n")

      const a1 = sample.start("a1")
      await bothRun(sample, [a1, a2])
      await waitFor({ what: "the new ring key alone", limit: timeout, interval: 200 }, () => {
        const keysOf = (node: string) =>
          readdirSync(join(pair, node)).filter((name) => name.startsWith("ring.key"))
        const isDone = (node: string) =>
          keysOf(node).length === 1 && textOf(pair, node, "ring.key") === nextKey
        return ["a1", "a2"].every(isDone) || undefined
      })
      expect(textOf(pair, "a2/cluster.toml")).toBe(textOf(pair, "a1/cluster.toml"))
      const here = ["--runtime-dir", a1.node.runtimeDirectory]
      // The stored output is from a1 alone. The command would merge in the entries and times of a2.
      const entries = await fetchHistory(a1.node.runtimeDirectory, wallTime(0))
      expectSameHistory(mergeHistories([{ name: "a1", entries }]), textOf(pair, "history.json"))

      const stored = fieldsOf(JSON.parse(textOf(pair, "status.json")))
      let missing = stored
      const instead = () => missing.join(", ")
      await waitFor(
        { what: "every field of the status", limit: timeout, interval: 500, instead },
        async () => {
          // The command fails while the cluster is not yet healthy.
          const printed = await sample.quorumbeat("status", "--json", ...here).catch(() => "{}")
          const found = new Set(fieldsOf(JSON.parse(printed)))
          missing = missing.filter((field) => !found.has(field))
          return missing.length === 0 || undefined
        },
      )
      // The others are those of hooks.
      const variables = released("variables.txt").filter(
        (name) => !/_(CHANGE|FROM|MEMBERS|OWNER|SUBJECT|TO)$/.test(name),
      )
      expect(linesOf(textOf(sample.directory, "variables"))).toEqual(expect.arrayContaining(variables))

      await sample.killAll()
      sample.program = release
      await sample.startWitness()
      await bothRun(sample, [sample.start("a1"), sample.start("a2")])
    }),
    240_000,
  )

  it.concurrent(
    "two sites: one holds the ticket, at no lower epoch",
    on("two-sites-0.2.0", async (sample) => {
      await sample.startWitness()
      const statuses = await sample.statusesWhen(
        [sample.start("n1"), sample.start("s1")],
        "ledger runs",
        (all) => all.some((each) => runs(each, "ledger", each.node.name)),
      )
      const held = statuses.flatMap(({ rights }) => rights.mandates.filter((ticket) => ticket.held))
      expect(held).toHaveLength(1)
      expect(held[0]?.epoch).toBeGreaterThanOrEqual(2)
    }),
  )

  it.concurrent(
    "a Corosync cluster gets its vote on both nodes",
    on("pair-0.2.0", async (sample) => {
      const at = (path: string) => join(sample.directory, path)
      await sample.startWitness()
      const service = sample.launch("qnetd", [
        ...[process.execPath, sample.program, "qnetd", "--listen", "127.0.0.1:28403"],
        ...[
          "--config-dir",
          at("qnetd/config"),
          "--state-dir",
          at("qnetd/state"),
          "--tool-socket",
          at("qnetd.sock"),
        ],
      ])
      const waiting = { limit: timeout, interval: 200, instead: () => service.lastWords() }
      await waitFor({ what: "qnetd listens", ...waiting }, () => existsSync(at("qnetd.sock")) || undefined)
      for (const id of ["1", "2"]) {
        sample.launch(`qdevice-${id}`, [process.execPath, at("qdevice.mjs"), "28403", id])
        await waitFor({ what: `a vote for node ${id}`, ...waiting }, () => {
          return linesOf(textOf(at(`qdevice-${id}.log`))).includes("ack") || undefined
        })
      }
    }),
  )

  it.concurrent(
    "a flight record is shown",
    on("pair-0.2.0", async (sample) => {
      const record = join(sample.directory, "pair/a1/state/blackbox/2026-12-25T18-38-39.278Z-asked.flight")
      const [heading] = linesOf(await sample.quorumbeat("blackbox", "show", record))
      expect(heading).toBe("pair  node a1, kept 2026-12-25T18:38:39.278Z (asked), 1871 steps")
    }),
  )
})
