/** The commands of this release with an agent that sends sentences and no codes. */

import { expect, test } from "vitest"
import { type NodeStatus, statusOf } from "../../../../node-agent/status/report/status.ts"
import { withReasonCodes } from "../../../../node-agent/status/verdict/older-agents.ts"
import { threatsIn } from "../../../../node-agent/status/verdict/threats.ts"
import { codeOfAnswer } from "../../../../protocol/released-texts.ts"
import { siteId } from "../../../../protocol/units.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, nodeInView } from "../../core/node-builder.ts"

const status = statusOf(nodeInView(configOf("1x3"), [1, 2, 3]), at(1200))

function completed(sent: Partial<NodeStatus["services"][number]>) {
  const services = status.services.map(({ reason_code: _, reason_nodes: __, ...each }) => ({
    ...each,
    ...sent,
  }))
  const { reason, reason_code, reason_nodes } = withReasonCodes({ ...status, services }).services[0] ?? {}
  return { reason, reason_code, reason_nodes }
}

test.each([
  ["stopped by an operator", "stopped-by-operator", undefined],
  ["no mandate", "no-ticket", undefined],
  ["no proof that n2, n3 stopped: quorumbeat fence confirm", "needs-confirmation", ["n2", "n3"]],
  ["waits until fence devices have turned n2 off", undefined, undefined],
  [undefined, undefined, undefined],
])("the sentence %s is kept, and gets the code %s", (reason, reason_code, reason_nodes) => {
  expect(completed({ reason })).toEqual({ reason, reason_code, reason_nodes })
})

test("a code from the agent is not replaced", () => {
  const sent = {
    reason: "n1 cannot stop it (is not the only node with data)",
    reason_code: "stop-failed",
  } as const
  expect(completed(sent)).toEqual(sent)
})

test("a threat still names the nodes to bring back from standby", () => {
  const threats = [{ loss: "n1", reason: "n2 is in standby, n3 is away, n4 is in standby", by_design: false }]
  const next = { next_node: undefined, next_site: undefined, takeover_ms: undefined, needs_witness: false }
  const outlook = [{ service: "ledger", owner: "n1", fencing: "gate", ...next, threats } as const]
  expect(threatsIn(withReasonCodes({ ...status, outlook })).threats[0]?.fix).toBe(
    "quorumbeat node online n2; quorumbeat node online n4",
  )
})

test("the advice for a node of another site says where to run the command", () => {
  const reason = "site south is not ready: s1 is in standby"
  const threats = [{ loss: "site north", reason, by_design: false }]
  const next = { next_node: undefined, next_site: undefined, takeover_ms: undefined, needs_witness: false }
  const outlook = [{ service: "ledger", owner: "n1", fencing: "gate", ...next, threats } as const]
  const peers = status.peers.slice(0, 1).map((peer) => ({ ...peer, name: "s1", site: siteId("south") }))
  expect(threatsIn(withReasonCodes({ ...status, peers, outlook })).threats[0]?.fix).toBe(
    "At site south: quorumbeat node online s1",
  )
})

test("an older agent's refusal to leave gets its code", () => {
  expect(codeOfAnswer("it is not in standby, or still runs a service")).toBe("not-idle")
  expect(codeOfAnswer("the agent is starting")).toBeUndefined()
})
