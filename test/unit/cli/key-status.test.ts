/** `quorumbeat key status` against a stand-in for an agent's local API. */
import { expect, it, onTestFinished, vi } from "vitest"
import { key } from "../../../node-agent/cli/operator/keys.ts"
import { apiSocketPath, LocalApi } from "../../../node-agent/control/api/local-api.ts"
import type { StatusReport } from "../../../node-agent/control/messages.ts"
import { monotonicNow } from "../../../node-agent/host/kernel/clock.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const nodes = [
  { node: "a1", state: "sends" },
  { node: "a2", state: "lacks" },
]

it.each([
  { step: "sending", listed: nodes },
  { step: "settled", listed: [] },
])("--json lists the nodes only during a rotation: $step", async ({ step, listed }) => {
  const directory = temporaryDirectory()
  const ignore = () => undefined
  const api = new LocalApi(ignore, ignore)
  api.lookAgain = () => {
    const status = {
      outlook: [],
      services: [],
      ring_key: { key: "1.d6d7faf75173", step, nodes, waits_for: [] },
    }
    api.status = { unprovedStops: () => [], at: monotonicNow(), status, host: {} } as unknown as StatusReport
  }
  api.lookAgain()
  await api.listen(apiSocketPath(directory))
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  onTestFinished(() => {
    api.close()
    write.mockRestore()
  })
  await key.run(["status", "--json", "--runtime-dir", directory])
  expect(JSON.parse(write.mock.calls.map(([text]) => text).join(""))).toMatchObject({ step, nodes: listed })
})
