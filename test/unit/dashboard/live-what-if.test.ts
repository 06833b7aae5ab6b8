/** What if on a node follows the active configuration. The agent is a mock. */
import { once } from "node:events"
import { createServer } from "node:http"
import { expect, it, onTestFinished } from "vitest"
import { Views } from "../../../node-agent/cli/dashboard/views.ts"
import { apiSocketPath } from "../../../node-agent/control/api/local-api.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { wallTime } from "../../../protocol/units.ts"
import { whatIfOf } from "../../../worker/portable/dashboard/what-if.ts"
import { configOf } from "../../support/layouts.ts"
import { temporaryDirectory } from "../control/fixtures.ts"
import { at, nodeInView } from "../core/node-builder.ts"

it("an open page gets the configuration of a live change", async () => {
  let config = configOf("1x3")
  const agent = createServer(({ url }, response) => {
    const answer = { age_ms: 0, status: statusOf(nodeInView(config, [1, 2, 3]), at(1200)) }
    response.end(JSON.stringify(url === "/v1/configuration" ? config : answer))
  })
  onTestFinished(() => void agent.close())
  const directory = temporaryDirectory()
  await once(agent.listen(apiSocketPath(directory)), "listening")
  const views = new Views(directory, () => wallTime(0))
  const first = await views.view("what-if", new URLSearchParams())
  expect(first.live).toEqual({ kind: "stream", path: "live?page=what-if" })

  config = { ...config, checksum: "changed", services: [] }
  const { page } = await views.live("what-if")
  expect(page).toEqual(whatIfOf(config))
  expect(page).not.toEqual(first.page)
})
