/** The overview of a node says what `judge` and the forecast say, in each state of a simulated cluster. */

import { describe, expect, test } from "vitest"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { overviewToReport } from "../../../node-agent/status/verdict/overview/reported.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { remedyIn } from "../../../protocol/released-texts.ts"
import { command, remedy } from "../../../protocol/remedy.ts"
import type { DiagramOptions } from "../../../worker/portable/dashboard/diagram/scene.ts"
import { withCommands } from "../../../worker/portable/dashboard/diagram/verdict.ts"
import type { Child, Element } from "../../../worker/portable/dashboard/element.ts"
import { stalePage } from "../../../worker/portable/dashboard/out-of-date.ts"
import { draw } from "../../../worker/portable/dashboard/pages/index.ts"
import { overview } from "../../../worker/portable/dashboard/pages/overview.ts"
import { type SceneName, sceneNames, seen } from "./scenes.ts"

function shown(
  name: SceneName,
  changed = (answer: StatusAnswer) => answer,
  more: Partial<DiagramOptions> = {},
) {
  const result = seen(name)
  const answer = changed(result.answer)
  const model = overviewOf(answer, result.config, 0)
  const page = overview(model, { now: 0, canOperate: true, ...more })
  return { answer, model, page, verdict: judge(answer) }
}

function all(root: Child, matches: (element: Element) => boolean): readonly Element[] {
  if (typeof root !== "object") return []
  return [...(matches(root) ? [root] : []), ...root.children.flatMap((child) => all(child, matches))]
}

const textOf = (root: Child): string =>
  typeof root === "object" ? root.children.map(textOf).join("") : (root ?? "").replaceAll("\u00a0", " ")
const having = (root: Child, name: string, value?: string) =>
  all(root, ({ attributes }) => name in attributes && (value === undefined || attributes[name] === value))
const buttons = (root: Child) => all(root, ({ tag }) => tag === "button").map(textOf)
const box = (page: Element, name: string) => having(page, "data-box", name)[0]
const row = (page: Element, name: string) => having(page, "data-service", name)[0]
const footer = (page: Element, name: string) =>
  box(page, name)?.children.find((child) => typeof child === "object" && "data-answer" in child.attributes) as
    | Element
    | undefined

const onWitness = "At risk. Everything runs, but only on the witness\u2019s vote."
const survives = "Healthy. Everything runs, and would survive the next failure."

/** The headline, and the answers in their order. */
const headlines: Partial<Record<SceneName, readonly [string, string]>> = {
  pair: [survives, "yes yes yes"],
  "pair without its spare": [onWitness, "no no"],
  "pair without the witness": [
    "At risk. Everything runs, but would not survive the loss of n1 or n2.",
    "no no",
  ],
  "pair with a hung agent": ["No contact. The agent on n1 is not responding.", ""],
  blocked: ["Blocked. api waits for you to confirm that n1 is off.", "no no"],
  "single node": ["Healthy. Everything runs.", "not-covered"],
  "no services": ["Healthy. The cluster watches its machines, and has no services.", ""],
  "three nodes": [survives, "yes yes"],
  "no quorum": ["No quorum. Nothing may run on n1.", ""],
  down: ["Down. No service runs.", ""],
  maintenance: ["At risk. Everything runs, but would not survive the loss of n1.", "no no"],
  stopped: ["Healthy. api is stopped. The rest runs, and would survive the next failure.", "yes yes"],
  clones: [survives, "yes yes"],
  "32 services": [survives, "yes yes yes"],
  "30 nodes": ["Degraded. Node n7 is down, but everything runs.", "yes yes yes"],
  "two sites": ["Healthy. Everything runs, and would survive the loss of any node.", "yes yes partly"],
  "standby site": [
    "Healthy. Everything runs at north. This site can take over web.",
    "unknown unknown partly",
  ],
  "standby site that is not ready": [
    "Healthy. Everything runs at north, but has no standby here.",
    "unknown unknown no",
  ],
  "standby site without the witness and north": ["Down. No service is known to run.", ""],
  "WAN cut": [onWitness, "yes no no"],
  "WAN cut, seen from the standby site": ["Degraded. It is not known here whether db and web run.", ""],
  "two tickets": ["Healthy. Everything runs, and this site would survive the next failure.", "yes yes yes"],
  "three sites": ["Degraded. Node n5 is down, but everything runs.", "yes yes yes"],
  "five sites": ["Degraded. Site west is silent, but everything runs.", "yes yes yes"],
}

test.each(Object.entries(headlines))("%s: the headline is %j", (name, expected) => {
  const { page, model } = shown(name as SceneName)
  const answers = model.verdict.answers.map(({ answer }) => answer)
  expect([textOf(all(page, ({ tag }) => tag === "h1")[0]), answers.join(" ")]).toEqual(expected)
})

test.each<[SceneName, RegExp]>([
  ["successor fails a preferred check", /check proxy fails on n2: it fails.*check proxy passes on 1 of 2/i],
  ["successor fails a required check", /check proxy fails on n2: it fails.*check proxy passes on 1 of 2/i],
  ["successor unsure of the witness", /if n1 is lost.*the path to the witness has not been confirmed/i],
  ["ready standby site", /Everything runs at north\. This site is ready to take over\./],
  ["standby site of one node in standby", /not ready to take over api: n2 is in standby/i],
  ["stopped at the other site", /stopped by an operator at site north/i],
  ["down at the other site", /service api is down at site north/i],
])("%s: the page says %s", (name, words) => expect(textOf(shown(name).page)).toMatch(words))

const outcomeOf: Readonly<Record<string, string>> = {
  ...{ yes: "survived", unknown: "unknown" },
  ...{ no: "not-survived", partly: "not-survived", "not-covered": "not-survived" },
}

describe.each(sceneNames)("%s", (name) => {
  test("has the verdict and the answers of the status", () => {
    const { page, model, verdict } = shown(name)
    const answers = model.verdict.answers.map(({ answer }) => answer)
    expect(having(page, "data-verdict")[0]?.attributes).toMatchObject({
      "data-verdict": verdict.state,
      "data-next-failure": verdict.next_failure.outcome,
    })
    expect(answers.length > 0 && answers.every((each) => each === "yes")).toBe(
      verdict.next_failure.outcome === "survived" && name !== "no services",
    )
  })

  test("has each remedy and each threat, and no line twice", () => {
    const { model, verdict } = shown(name)
    const { sentence, why = "", fix, problems } = model.verdict
    const words = [sentence, why, ...problems.map(({ text }) => text)].join("\n").toLowerCase()
    const found = [...verdict.not_running, ...verdict.faults, ...verdict.threats]
    expect(new Set([fix, ...problems.map((each) => each.fix), undefined])).toEqual(
      new Set([...found.map((each) => each.fix), undefined]),
    )
    for (const { text } of verdict.threats) expect(words).toContain(text.toLowerCase())
    for (const { text } of problems) expect(words.split(text.toLowerCase())).toHaveLength(2)
  })

  test("has the forecast in its boxes, and shows as running only what runs", () => {
    const { page, answer, verdict } = shown(name)
    const isVoid = verdict.kind === "hangs" || verdict.kind === "no-rights"
    const away = verdict.services.map(({ site }) => site)
    if (isVoid) expect(all(page, (each) => /\blost\b/.test(`${each.attributes.class}`))).toEqual([])
    for (const { kind, name: lost, outcome } of isVoid ? [] : (answer.status.forecast ?? [])) {
      const site = answer.status.peers.find((peer) => peer.name === lost)?.site ?? lost
      const isGone = kind === "witness" && answer.status.witness.state === "unreachable"
      if (kind.endsWith("-link") || isGone || (site !== undefined && away.includes(site))) continue
      const { attributes } = footer(page, kind === "witness" ? "the witness" : `${kind} ${lost}`) ?? {}
      expect(outcomeOf[`${attributes?.["data-answer"]}`], `${kind} ${lost}`).toBe(outcome)
    }
    for (const { name: service, runs } of verdict.services)
      expect(row(page, service)?.attributes["data-state"] === "running").toBe(
        runs === "here" || runs === "elsewhere",
      )
  })
})

test("the votes and the boxes follow a cut between the sites", () => {
  const votes = (name: SceneName) => shown(name).model.ballots[0]?.votes.map(({ state }) => state)
  expect(votes("two sites")).toEqual(["given", "given", "rests"])
  expect(votes("WAN cut")).toEqual(["given", "missing", "deciding"])
  expect(votes("WAN cut, seen from the standby site")).toEqual(["missing", "unknown", "unknown"])
  const { page, model } = shown("WAN cut")
  expect(model.ballots[0]?.title).toBe("north holds ticket main with 2 of 3 votes")
  expect(textOf(box(page, "the witness"))).toMatch(/votes for north.*If lost: db and web stop/)
  expect(textOf(box(page, "node n3"))).toBe("n3Unknowndbwas replica")
  expect(textOf(footer(shown("two sites").page, "site north"))).toMatch(
    /web moves to south in \u2264 [\d.]+ s; db stops$/,
  )
})

test("a silent site's vote is shown as given while it still counts", () => {
  const { model } = shown("WAN cut", (answer) =>
    JSON.parse(JSON.stringify(answer), (key, value) =>
      key === "voters" ? ["north", "south"] : key === "needs_witness" ? false : value,
    ),
  )
  expect(model.ballots[0]?.votes[1]).toMatchObject({ state: "given", word: "expiring" })
})

test("an agent that does not list its voters is not taken to do without the witness", () => {
  const { model } = shown("WAN cut", (answer) =>
    JSON.parse(
      JSON.stringify(answer, (key, value) =>
        key === "voters" || key === "needs_witness" ? undefined : value,
      ),
    ),
  )
  expect([model.witness?.state, model.ballots[0]?.votes.at(-1)?.state]).toEqual(["unknown", "unknown"])
})

test("a doubt about a path leaves no answer and no box at Yes", () => {
  const path_doubts = [{ reason: "a link drops large frames", between_sites: false }]
  const { page, verdict } = shown("pair", (answer) => ({
    ...answer,
    status: { ...answer.status, path_doubts },
  }))
  expect(verdict.next_failure.outcome).toBe("unknown")
  expect(new Set(having(page, "data-answer").map(({ attributes }) => attributes["data-answer"]))).toEqual(
    new Set(["unknown"]),
  )
})

test("a service that fails to stop is shown as failed", () => {
  const { page, model } = shown("stopped", ({ status, ...answer }) => {
    const services = status.services.map((each) =>
      each.name === "api" ? { ...each, state: "failed", owner: "n1" } : each,
    )
    return { ...answer, status: { ...status, services } }
  })
  expect(model.verdict.sentence).toBe("api has failed; web still runs.")
  expect(row(page, "api")?.attributes["data-state"]).toBe("failed")
})

test("the rehearsal is that of the least tested service", () => {
  const ran = (at_ms: number) => ({ outcome: "ran", at_ms })
  const rehearsal = (...successor_runs: readonly object[]) =>
    shown("three nodes", (answer) => ({ ...answer, successor_runs }) as StatusAnswer).model.verdict.rehearsal
  expect([
    rehearsal(ran(7), ran(5)),
    rehearsal(ran(7), { outcome: "never" }),
    rehearsal(ran(7), { outcome: "unknown" }),
  ]).toEqual([5, "never", undefined])
})

test("asks before an action what it will do, and marks one that stops a service", () => {
  const asked = (name: SceneName, start: string) =>
    having(shown(name).page, "data-confirm")
      .filter(({ attributes }) => String(attributes["data-confirm"]).startsWith(start))
      .map(
        ({ attributes }) =>
          `${/\bbad\b/.test(String(attributes.class)) ? "! " : ""}${attributes["data-confirm"]}`,
      )
  expect(asked("pair", "Put")).toEqual([
    "Put n1 in standby? web moves to n2.",
    "Put n2 in standby? web then has no node of its site to fail over to.",
  ])
  expect(asked("pair without its spare", "Put")).toEqual([
    "! Put n1 in standby? web stops: no other node of its site can run it.",
  ])
  expect(asked("maintenance", "Put n1")).toEqual([expect.stringContaining("When maintenance ends, web")])
  expect(asked("maintenance", "Stop web")).toEqual([expect.stringMatching(/^! .*when maintenance ends/)])
})

test("says that a service in maintenance may have failed", () => {
  expect(textOf(row(shown("maintenance").page, "web"))).toContain("a failure goes unnoticed")
})

test("names the node in what it reports to the witness", () => {
  const { answer, config } = seen("pair without the witness")
  expect(overviewToReport(answer, config, 0)?.verdict.why).toContain("Node n1 cannot reach the witness")
})

test("a stale page claims nothing about the present, and offers no action", () => {
  const page = { kind: "overview", picture: shown("two sites").model, canOperate: true } as const
  const stale = draw(stalePage(page, 0, "The witness does not answer."), 9_000)
  expect(textOf(stale)).toContain("Unknown. The witness does not answer.")
  expect(textOf(stale)).not.toMatch(/Yes|Running|ready/)
  expect(buttons(stale)).toEqual([])
})

test("offers the actions that can succeed, Move first and Stop last", () => {
  const ofService = (name: SceneName, service: string) => buttons(row(shown(name).page, service))
  expect(ofService("three nodes", "web")).toEqual([
    "Move to n2\u2026",
    "Move to n3\u2026",
    "Maintenance",
    "Stop\u2026",
  ])
  expect(ofService("stopped", "api")).toEqual(["Start", "Maintenance"])
  expect(ofService("standby site", "web")).toEqual(["Maintenance"])
  const ofNode = (name: SceneName, node: string) => buttons(box(shown(name).page, `node ${node}`))
  expect(ofNode("pair", "n2")).toEqual(["Standby\u2026"])
  expect(ofNode("pair without its spare", "n2")).toEqual([])
  expect(ofNode("down", "n2")).toEqual(["Online"])
  expect(ofNode("blocked", "n1")).toEqual(["Confirm that it is off\u2026"])
  expect(buttons(shown("two sites").page).slice(0, 2)).toEqual([
    "Move to south\u2026",
    "Cluster maintenance\u2026",
  ])
  expect(buttons(shown("maintenance").page)[0]).toBe("End maintenance\u2026")
  expect(buttons(shown("blocked", undefined, { canOperate: false }).page)).toEqual([])
})

test("a page can make each box and line clickable", () => {
  const parts: string[] = []
  const { page } = shown("pair", undefined, {
    pick: (part) => {
      parts.push(Object.values(part).join(" "))
      return { control: "lose it", isLost: part.kind === "witness" }
    },
  })
  expect(parts.toSorted()).toEqual(["leg n1", "leg n2", "node n1", "node n2", "path n1,n2", "witness"])
  expect(all(page, ({ attributes }) => `${attributes.class}`.includes("taken"))).toEqual([
    box(page, "the witness"),
  ])
})

test.each([
  [
    "Make sure that n1 is off, then run quorumbeat fence confirm n1 --yes.",
    ["quorumbeat fence confirm n1 --yes"],
  ],
  ["Start n7 and its agent (systemctl start quorumbeat).", ["systemctl start quorumbeat"]],
  ["Run quorumbeat status at site south.", ["quorumbeat status"]],
  ["quorumbeat config apply /etc/a.toml, or not", ["quorumbeat config apply /etc/a.toml"]],
  [
    "quorumbeat node online a; quorumbeat node online b",
    ["quorumbeat node online a", "quorumbeat node online b"],
  ],
])("sets the commands of an older agent apart in: %s", (text, commands) => {
  expect(
    withCommands(remedyIn(text))
      .filter((part) => typeof part === "object")
      .map(textOf),
  ).toEqual(commands)
})

test("sets apart what a remedy marks as a command, whatever words are in it or around it", () => {
  const line = "quorumbeat ticket move at there"
  const parts = withCommands(remedy`If quorumbeat has stopped, run ${command(line)} twice.`)
  expect(parts.filter((part) => typeof part === "object").map(textOf)).toEqual([line])
})
