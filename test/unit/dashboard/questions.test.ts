/** A command shares the questions to a node with an open dashboard. The agent is a mock. */
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { createServer } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { askNode } from "../../../node-agent/cli/questions.ts"
import { apiSocketPath } from "../../../node-agent/control/api/local-api.ts"
import { ok } from "../../../protocol/result.ts"

it("waits for its turn while another question to the node is pending", async () => {
  const busy = { kind: "refused", reason: "busy", message: "another request to n1 is still pending" }
  const results = [busy, busy, { kind: "done", message: '{"entries":[]}' }]
  const directory = mkdtempSync(join(tmpdir(), "quorumbeat-questions-"))
  const agent = createServer((_, response) => response.end(JSON.stringify(results.shift())))
  onTestFinished(() => {
    agent.close()
    rmSync(directory, { recursive: true, force: true })
  })
  await once(agent.listen(apiSocketPath(directory)), "listening")
  const peer = { id: 1, name: "n1", state: "alive" } as const
  expect(await askNode(directory, peer, { kind: "history", since_ms: 0 })).toEqual(ok({ entries: [] }))
})
