// Routers of three sites. The cores, their statuses and the questions between them are stand-ins, so that a
// test can lose or repeat one question. test/e2e/changes/any-node.test.ts has real agents.

import { describe, expect, it } from "vitest"
import type { ForwardingQuestion } from "../../../../node-agent/control/api/forwarding.ts"
import { type Local, Router } from "../../../../node-agent/control/api/router.ts"
import { refused } from "../../../../node-agent/core/step/effects.ts"
import type { OperatorCommand } from "../../../../node-agent/core/step/events.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { serviceName } from "../../../../protocol/units.ts"

const nodes = ["a1", "b1", "b2", "c1"].map((name, index) => ({ id: index + 1, name, site: name.charAt(0) }))
const sites = ["a", "b", "c"]
const services = [{ name: "web", ticket: "main" }]
const config = {
  ...{ nodes, services, sites: sites.map((name) => ({ name })) },
  tickets: [{ name: "main", sites }],
} as unknown as ClusterConfig
const service = serviceName("web")

interface Faults {
  /** The holder, as this node knows it. */
  readonly holder?: (node: string) => string | undefined
  readonly silent?: readonly string[]
  readonly withoutQuorum?: string
  /** Returns undefined for a lost answer. */
  readonly carry?: (
    question: ForwardingQuestion,
    deliver: () => Promise<object>,
    restart: () => void,
  ) => Promise<object | undefined>
}

function cluster({
  holder = () => "b",
  silent = [],
  withoutQuorum,
  carry = (_, deliver) => deliver(),
}: Faults) {
  const ordered: string[] = []
  const commands: OperatorCommand[] = []
  const routers = new Map<number, Router>()
  const start = (node: (typeof nodes)[number]): Router => {
    const known = holder(node.name)
    const ticket = {
      ticket: "main",
      holder: known,
      held: known === node.site,
      holder_heard: known !== undefined,
    }
    const status = {
      ...{ node, services, witness: { state: "none" } },
      rights: { voice: { held: true }, mandates: [ticket] },
      sites: sites.map((name) => ({ name, state: silent.includes(name) ? "silent" : "alive" })),
      peers: nodes
        .filter((each) => each !== node)
        .map((each) => ({ ...each, state: silent.includes(each.site) ? "down" : "alive" })),
    } as unknown as NodeStatus
    const run: Local["run"] = async (command, by) => {
      if (command.kind === "ask") {
        const to = nodes[command.node - 1] ?? node
        const question = JSON.parse(command.text)
        expect(command.text).toMatch(/^[ -~]{1,1000}$/)
        const deliver = () => (routers.get(to.id) ?? start(to)).answer(node.name, question)
        const answer = await carry(question, deliver, () => start(to))
        return answer ? { kind: "done", message: JSON.stringify(answer) } : refused("no-answer", "")
      }
      if (node.name === withoutQuorum) return refused("no-quorum", "")
      ordered.push(`${node.name}: ${by}`)
      commands.push(command)
      return { kind: "done", message: "ordered" }
    }
    const router = new Router({ config: () => config, status: async () => status, run, runOwn: run })
    routers.set(node.id, router)
    return router
  }
  const first = start({ id: 1, name: "a1", site: "a" })
  const request = (command: OperatorCommand) => ({
    command,
    by: "rené",
    deadline: performance.now() + 20_000,
  })
  return { ordered, commands, first, request }
}

describe("[O9] a command that is given on a1", () => {
  const atB1 = ["b1: rené (from a1)"]
  it.each<[string, Faults, string, readonly string[]]>([
    ["goes to the holder", {}, "done", atB1],
    ["follows a ticket that has moved", { holder: (node) => (node === "a1" ? "c" : "b") }, "done", atB1],
    ["passes over a node without quorum", { withoutQuorum: "b1" }, "done", ["b2: rené (from a1)"]],
    ["stays here if the ticket is vacant", { holder: () => undefined, silent: ["b"] }, "done", ["a1: rené"]],
    [
      "fails if silent sites may hold the ticket",
      { holder: () => undefined, silent: ["b", "c"] },
      "not-heard",
      [],
    ],
    ["fails at an older site", { carry: async () => ({ error: "unknown question" }) }, "older-agent", []],
    [
      "runs once if each question arrives twice",
      { carry: async (_, deliver) => (await Promise.all([deliver(), deliver()]))[0] },
      "done",
      atB1,
    ],
    [
      "is not repeated anywhere if the receiver restarts before it answers",
      {
        async carry({ kind }, deliver, restart) {
          const answer = await deliver()
          if (kind !== "command-run" || !("outcome" in answer)) return answer
          return void restart()
        },
      },
      "timeout",
      atB1,
    ],
  ])("%s", async (_, faults, outcome, expected) => {
    const { first, request, ordered } = cluster(faults)
    const result = await first.route(request({ kind: "service-stop", service }))
    expect(result?.kind === "refused" ? result.reason : result?.kind).toBe(outcome)
    expect(ordered).toEqual(expected)
  })

  it("says where a cleanup has arrived, and fails without the holder", async () => {
    const { first, request } = cluster({ silent: ["b"] })
    expect(await first.route(request({ kind: "service-cleanup", service }))).toMatchObject({
      kind: "refused",
      message: expect.stringContaining("cleared only at a, c"),
    })
  })

  it("may be long, but is no statement about the other machine", async () => {
    const { first, request, commands } = cluster({})
    const configure = { kind: "configure", document: '"ä\n'.repeat(5_000) } as const
    await first.routeTo(4, request(configure))
    expect(await first.routeTo(4, request({ kind: "machine-adopt" }))).toMatchObject({ kind: "refused" })
    expect(commands).toEqual([configure])
  })
})
