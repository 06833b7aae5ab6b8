/** A command that edits the configuration may start while the cluster applies the last step of a join. */
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import { exampleConfig } from "../../../../node-agent/cli/config/example.ts"
import { withVersion } from "../../../../node-agent/cli/config/text/cluster-text.ts"
import { rotateNodeKey } from "../../../../node-agent/cli/operator/node-key.ts"
import { currentFile } from "../../../../node-agent/cli/operator/services.ts"
import { rotateWitnessKey } from "../../../../node-agent/cli/operator/witness-key.ts"
import { apiSocketPath } from "../../../../node-agent/control/api/local-api.ts"
import { readEditedText } from "../../../../node-agent/host/files/toml-file.ts"
import { valid } from "../../../../node-agent/host/output.ts"
import { key } from "../../../support/config-builder.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const earlier = exampleConfig("a1", key(1))
  .replace("replace with the public key of a2", key(2))
  .replace("replace with the public key of a3", key(3))
const later = withVersion(earlier, 2)

const unfinished = { ...valid(readEditedText(earlier)), nextStep: { lastVersion: 2 } }
const finished = valid(readEditedText(later))

/** An agent that goes through `states`, one for each request for its configuration, and then has finished. */
async function finishingAgent(states: { active: object; text: string }[]) {
  const directory = temporaryDirectory()
  const file = join(directory, "cluster.toml")
  const status = { node: finished.nodes[0], services: [] }
  const agent = createServer(({ url }, response) => {
    response.setHeader("connection", "close")
    if (url === "/v1/status") return response.end(JSON.stringify({ status }))
    const { active, text } = states.shift() ?? { active: finished, text: later }
    writeFileSync(file, text)
    return response.end(JSON.stringify(active))
  }).listen(apiSocketPath(directory))
  onTestFinished(() => void agent.close())
  await once(agent, "listening")
  return { directory, file }
}

test("[LC23] a command waits for the last step, and for the agent to store its file", async () => {
  const { directory, file } = await finishingAgent([
    { active: unfinished, text: earlier },
    { active: unfinished, text: earlier },
    { active: finished, text: earlier },
  ])
  expect(await currentFile(directory, file)).toMatchObject({ text: later, active: { version: 2 } })
})

test("[LC23] the rotation of a node's key waits for the last step, and then reads the key", async () => {
  const { directory } = await finishingAgent([{ active: unfinished, text: earlier }])
  await expect(rotateNodeKey([join(directory, "absent.key")], directory)).rejects.toThrow("absent.key")
})

test("[LC23] the rotation of the witness's key waits for the last step, and then looks for the witness", async () => {
  const { directory } = await finishingAgent([{ active: unfinished, text: earlier }])
  await expect(rotateWitnessKey([], directory)).rejects.toThrow("this cluster has no witness")
})

test("[LC23] a command that starts just after the last step waits for the agent to store its file", async () => {
  const { directory, file } = await finishingAgent([{ active: finished, text: earlier }])
  expect(await currentFile(directory, file)).toMatchObject({ text: later, active: { version: 2 } })
})
