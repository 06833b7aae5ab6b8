/** The history of a node: files that are written in order, stay small, and are read again by the next agent. */
import { appendFileSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it, vi } from "vitest"
import { answerTo } from "../../../node-agent/control/history/answers.ts"
import { History, historyFile, readHistory } from "../../../node-agent/control/history/history.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { wallTime } from "../../../protocol/units.ts"
import { temporaryDirectory } from "./fixtures.ts"

function status(events: readonly string[], ring = "1.1.1"): NodeStatus {
  return {
    node: { name: "a1", site: "a" },
    ring: { id: ring, members: ["a1", "a2"], representative: "a1" },
    rights: { voice: { held: true }, mandates: [] },
    peers: [{ name: "a2", state: "alive", links: [{ link: 1, state: "up" }] }],
    services: [],
    events: events.map((id, index) => ({
      ...{ id, kind: "node-up", subject: "a2", severity: "info", detail: "" },
      at_ms: 100 + index,
    })),
  } as unknown as NodeStatus
}

const words = async (directory: string, since = 0): Promise<readonly string[]> =>
  (await readHistory(directory, wallTime(since))).map((entry) =>
    entry.kind === "event"
      ? entry.event.id
      : entry.kind === "change"
        ? `${entry.change.what} ${entry.change.to}`
        : entry.command.what,
  )

describe("the history of a node", () => {
  it("has each event once, also after a new start, and each change", async () => {
    const directory = temporaryDirectory()
    const first = new History({ directory, unusable: () => undefined })
    first.see(status(["one"]), wallTime(200))
    first.see(status(["one", "two"]), wallTime(201))
    first.see(status(["one", "two"], "2.1.1"), wallTime(202))
    await first.close()
    const states = ["view 1.1.1", "voice held", "peer alive", "link up"]
    expect(await words(directory)).toEqual(["one", ...states, "two", "view 2.1.1"])
    const second = new History({ directory, unusable: () => undefined })
    second.see(status(["one", "two", "three"], "3.1.1"), wallTime(300))
    expect((await second.since(wallTime(250))).length).toBe(4)
    expect(await words(directory)).toContain("three")
    expect((await words(directory)).filter((word) => word === "two")).toHaveLength(1)
  })

  it("takes the times of events from the log, and puts a command at its beginning", async () => {
    const history = new History({ directory: temporaryDirectory(), unusable: () => undefined })
    history.see(status([]), wallTime(50))
    const noteResult = history.beginCommand("ada", "node-online a2", wallTime(700))
    history.log.note({ at: wallTime(750), level: "info", event: "view-installed", fields: { ring: "2.1.1" } })
    history.log.note({ at: wallTime(750), level: "info", event: "node-up", fields: { subject: "a2" } })
    history.see(status(["one"], "2.1.1"), wallTime(950))
    noteResult({ kind: "done", message: "done" })
    const entries = await history.since(wallTime(60))
    expect(entries.map(({ kind, at_ms }) => `${kind} ${at_ms}`)).toEqual([
      "change 750",
      "event 750",
      "command 700",
    ])
  })

  it("keeps the latest entries in two files of bounded size", async () => {
    const directory = temporaryDirectory()
    const history = new History({ directory, unusable: () => undefined, bytesMax: 2_000 })
    for (let ring = 1; ring <= 100; ring++) history.see(status([], `${ring}.1.1`), wallTime(ring))
    await history.close()
    expect(readdirSync(directory).toSorted()).toEqual(["history.1.jsonl", historyFile])
    for (const file of readdirSync(directory))
      expect(statSync(join(directory, file)).size).toBeLessThan(2_500)
    expect((await words(directory)).at(-1)).toBe("view 100.1.1")
  })

  it("is read although a crash cut its last line off", async () => {
    const directory = temporaryDirectory()
    const history = new History({ directory, unusable: () => undefined })
    history.see(status(["one"]), wallTime(200))
    await history.close()
    appendFileSync(join(directory, historyFile), '{"at_ms":300,"kind":"eve')
    expect(await words(directory)).toContain("one")
  })

  it("names a directory that takes no file once, and writes the events when it does", async () => {
    const directory = join(temporaryDirectory(), "state")
    const reasons: string[] = []
    const history = new History({ directory, unusable: (reason) => reasons.push(reason) })
    history.see(status(["one"]), wallTime(200))
    history.see(status(["one", "two"]), wallTime(201))
    await history.since(wallTime(0))
    expect(reasons).toHaveLength(1)
    mkdirSync(directory)
    history.see(status(["one", "two", "three"]), wallTime(202))
    await history.close()
    expect(await words(directory)).toEqual(["one", "two", "three"])
    rmSync(directory, { recursive: true })
  })
})

describe("[LN13] a question of another node", () => {
  const doctor = async (only: readonly string[]) =>
    only.length === 0 ? "" : JSON.stringify([{ id: only[0] }])
  const entries = Array.from({ length: 3_000 }, (_, index) => ({
    at_ms: wallTime(index),
    kind: "event" as const,
    event: {
      id: `1-1-${index}`,
      kind: "node-up",
      subject: "ä".repeat(20),
      severity: "info" as const,
      detail: "",
    },
  }))

  const silent = {
    historySince: async () => [],
    ticketObstacles: () => undefined,
    reaches: async () => false,
    status: () => undefined,
    isRehearsing: async () => false,
    forwarded: async () => ({}),
    clients: async () => ({}),
    receivers: async () => ({}),
    returnTicket: async () => undefined,
    instance: () => ({ error: "it has no replica" }),
    overview: () => undefined,
    preflight: async () => ({}),
    leave: () => undefined,
  }

  it("for the history is answered with the newest entries that fit", async () => {
    const text = await answerTo('{"kind":"history","since_ms":0}', {
      ...silent,
      historySince: async () => entries,
      doctor,
    })
    expect(text.length).toBeLessThanOrEqual(250_000)
    expect(text).toMatch(/^[ -~]*$/)
    const answer = JSON.parse(text)
    expect(answer.is_cut).toBe(true)
    expect(answer.entries.at(-1)).toEqual(entries.at(-1))
  })

  it.each([
    [true, "a1", true],
    [false, "a1", false],
    [true, "a2", false],
  ])("[LN13] to leave: standby %s, owner %s", async (standby, owner, leaves) => {
    const status = () => ({ status: { node: { name: "a2", standby }, services: [{ owner }] } }) as never
    let hasLeft = false
    const leave = () => {
      hasLeft = true
    }
    const answer = JSON.parse(await answerTo('{"kind":"leave"}', { ...silent, doctor, status, leave }))
    await new Promise(setImmediate)
    expect([hasLeft, "error" in answer]).toEqual([leaves, !leaves])
  })

  it.each(["", "{}", '{"kind":"later"}'])("that is not known is answered with an error: %s", async (text) => {
    expect(JSON.parse(await answerTo(text, { ...silent, doctor }))).toHaveProperty("error")
  })

  it("for its checks is answered with what they print, or with an error", async () => {
    const ask = async (only: readonly string[]) =>
      JSON.parse(await answerTo(JSON.stringify({ kind: "doctor", only }), { ...silent, doctor }))
    expect(await ask(["kernel"])).toEqual([{ id: "kernel" }])
    expect(await ask([])).toHaveProperty("error")
    expect(await ask(["--config"])).toHaveProperty("error")
  })
})

it("other work runs while a long history is parsed", async () => {
  const directory = temporaryDirectory()
  const entries = Array.from({ length: 5_001 }, (_, at_ms) => ({ at_ms, kind: "change" }))
  appendFileSync(join(directory, historyFile), entries.map((entry) => JSON.stringify(entry)).join("\n"))
  const parse = vi.spyOn(JSON, "parse")
  const progress = new Set<number>()
  let turn = setImmediate(function note() {
    progress.add(parse.mock.calls.length)
    turn = setImmediate(note)
  })
  const read = await readHistory(directory, wallTime(0))
  clearImmediate(turn)
  parse.mockRestore()
  expect(read).toEqual(entries)
  expect(progress.size).toBeGreaterThan(5)
})
