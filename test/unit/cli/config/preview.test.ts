// What a command says about the next failure before it changes the configuration, and how it asks the nodes.
import { randomBytes } from "node:crypto"
import { describe, expect, test } from "vitest"
import { failoverChanges } from "../../../../node-agent/cli/config/preview/next-failure.ts"
import { findingLines, type NodeFindings } from "../../../../node-agent/cli/config/preview/preflight.ts"
import { newClusterText, withNode } from "../../../../node-agent/cli/config/text/cluster-text.ts"
import { withService } from "../../../../node-agent/cli/config/text/service-text.ts"
import { PreflightAnswers, questionsFor } from "../../../../node-agent/control/preflight/questions.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { frameLimits } from "../../../../protocol/frames/frame.ts"
import { err, ok } from "../../../../protocol/result.ts"
import { nodeId } from "../../../../protocol/units.ts"
import {
  accepted,
  key,
  oneSite,
  type Plain,
  parse,
  service,
  twoSites,
  witness,
} from "../../../support/config-builder.ts"
import { ipService, selfLease } from "../../../support/layouts.ts"

const pair = (web: Plain | undefined, more: Plain = { witness }) =>
  accepted(parse({ ...oneSite(2), ...more, service: web ? [service("web", web)] : [] }))
const checklist = { services: ["web"], fences: [], watchdog: false }

function found(answer: NodeFindings["answer"]): readonly NodeFindings[] {
  return pair(ipService)
    .nodes.slice(1)
    .map((node) => ({ node, checklist, answer }))
}

describe("[LC25] the outlook of a change", () => {
  test("is empty if no answer changes", () => {
    expect(failoverChanges(pair(ipService), pair(ipService), [])).toEqual({ losses: [], changes: [] })
  })

  test("gives the failover time of a new service", () => {
    expect(failoverChanges(pair(undefined), pair(ipService), [])).toEqual({
      losses: [],
      changes: [expect.stringMatching(/^next failure: web, loss of a node: survived within [\d.]+ m?s$/)],
    })
  })

  test.each([
    ["a program without fencing", pair({}), "is blocked until an operator confirms"],
    ["manual mode", pair({ ...ipService, mode: "manual" }), "its mode is manual"],
    ["one node", pair({ ...ipService, nodes: ["n2"] }), "only n2 can run it"],
    ["no witness", pair(ipService, oneSite(2, { tie_breaker: "n1" })), "if n1 dies, it stops until"],
  ])("names the loss of automatic failover through %s", (_, next, reason) => {
    const { losses, changes } = failoverChanges(pair(ipService), next, [])
    expect(losses).toEqual([
      { warning: expect.stringMatching(/^this change loses the automatic failover of web: /) },
    ])
    expect(losses[0]).toEqual({ warning: expect.stringContaining(reason) })
    expect(changes).toEqual([expect.stringMatching(/survived within .* -> NOT SURVIVED$/)])
  })

  test("names the loss of the failover to another site", () => {
    const sites = (web: Plain) => accepted(parse({ ...twoSites(), service: [service("web", web)] }))
    expect(
      failoverChanges(sites(selfLease), sites({ ...selfLease, nodes: ["n1", "n2"] }), []).losses,
    ).toEqual([
      {
        warning: "this change loses the automatic failover to another site of web: no other site can run it",
      },
    ])
  })

  test("does not count a node that cannot run the service", () => {
    const findings = found(ok([{ level: "problem", subject: "s", text: "no such unit", prevents: ["web"] }]))
    expect(failoverChanges(pair(undefined), pair(ipService), findings).losses).toEqual([
      { warning: "web will have no automatic failover: only n1 can run it" },
    ])
    expect(findingLines(findings)).toEqual([{ warning: "on n2: s: no such unit" }])
  })

  test("says if a node that is down makes the answer worse", () => {
    const of = (count: number, more: Plain = {}) =>
      accepted(parse({ ...oneSite(count), witness, service: [service("web", { ...ipService, ...more })] }))
    const now = "next failure: web, loss of a node: NOT SURVIVED while n3 is down: "
    expect(failoverChanges(of(3), of(3), [], { down: ["n3"] })).toEqual({
      losses: [],
      changes: [`${now}quorum would be lost`],
    })
    expect(failoverChanges(of(5), of(5), [], { down: ["n3"] })).toEqual({ losses: [], changes: [] })
    expect(failoverChanges(of(5), of(5, { nodes: ["n1", "n3"] }), [], { down: ["n3"] })).toEqual({
      losses: [
        {
          warning: expect.stringContaining(
            "after this change, web has no automatic failover while n3 is down",
          ),
        },
      ],
      changes: [`${now}no other node could run it`],
    })
  })

  test("is unknown if a node cannot use the fence device that the service relies on", () => {
    const device = { name: "bmc", agent: "fence_dummy", nodes: ["n1", "n2"] }
    const finding = {
      level: "problem",
      subject: "s",
      text: "missing",
      prevents: [],
      isFencing: true,
    } as const
    expect(
      failoverChanges(pair({}), pair({}, { witness, fence: [device] }), found(ok([finding]))).changes,
    ).toEqual([
      "next failure: web, loss of a node: NOT SURVIVED -> unknown, because n2 cannot use a fence device",
    ])
  })

  test("is unknown if a node does not answer", () => {
    expect(failoverChanges(pair(undefined), pair(ipService), found(err("n2 is down"))).changes).toEqual([
      "next failure: web, loss of a node: unknown, because n2 could not be checked",
    ])
  })
})

describe("[LC25] another node", () => {
  const read = (text: string) => accepted(readConfigText(text, sha256Hex))
  const node = (id: number) => ({
    name: `n${id}`,
    site: "a",
    links: [`10.0.0.${id}`],
    wan: undefined,
    publicKey: key(id),
  })
  const one = newClusterText({ name: "c", node: node(1), witness: undefined, address: undefined })
  const two = withNode(one, read(one), node(2), 2)
  const program = ["/nowhere/prögram"]
  const resources = [{ kind: "command", name: "job", start: program, stop: program, monitor: program }]
  const next = withService(two, { name: "web", keys: {}, resources }, 3)
  const long = `${next}# ${randomBytes(3_000).toString("hex")}\n`

  async function lastAnswer(questions: ReturnType<typeof questionsFor>) {
    const answers = new PreflightAnswers()
    let answer: object = {}
    for (const question of questions) answer = await answers.answer(nodeId(1), question, read(two), nodeId(2))
    return answer
  }

  test("checks a file that takes several questions", async () => {
    const questions = questionsFor(long, checklist)
    expect(questions.length).toBeGreaterThan(3)
    for (const question of questions)
      expect(JSON.stringify(question).length).toBeLessThan(frameLimits.textBytes)
    expect(await lastAnswer(questions)).toMatchObject({
      findings: expect.arrayContaining([
        expect.objectContaining({ text: expect.stringContaining("/nowhere/prögram"), prevents: ["web"] }),
      ]),
    })
  })

  test("does not report a file with a missing part as fine", async () => {
    expect(await lastAnswer(questionsFor(long, checklist).slice(1))).toHaveProperty("error")
  })

  test("disables no unit that its active configuration does not name", async () => {
    expect(await lastAnswer([{ kind: "disable-unit", unit: "quorumbeat-no-such.service" }])).toEqual({
      error: "quorumbeat-no-such.service is not a resource of this node yet",
    })
  })
})
