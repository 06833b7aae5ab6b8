/** `invite` edits the file itself while no agent answers, which is right only if the agent would use that file. */
import { createSocket } from "node:dgram"
import { once } from "node:events"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import { type ClusterFiles, NewCluster } from "../../../../node-agent/cli/joining/clusters.ts"
import { documentOf } from "../../../../node-agent/host/files/configuration-document.ts"
import { freshState, replaceState } from "../../../../node-agent/host/files/state.ts"
import type { NodeConfig } from "../../../../protocol/configuration/cluster.ts"
import { wallTime } from "../../../../protocol/units.ts"
import { initialised, newNode } from "../../../support/invited.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

/** Version 2, with one node and a service. */
const { text, active } = initialised("industrial", "witness")
const self = active.nodes[0] as NodeConfig
const fresh = freshState(active, self, wallTime(0))

function loneNode() {
  const directory = temporaryDirectory()
  const configFile = join(directory, "cluster.toml")
  writeFileSync(configFile, text)
  return { directory, configFile, cluster: new NewCluster({ self, configFile } as ClusterFiles, directory) }
}

test.each(["has a live change", "is elsewhere"])(
  "[LC7] no node is admitted if the record %s",
  async (record) => {
    const { directory, configFile, cluster } = loneNode()
    const configuration = { document: documentOf(text, undefined), prepared: null, longest: null }
    if (record !== "is elsewhere") await replaceState(directory, { ...fresh, configuration })
    await expect(cluster.admit(newNode(2), new Map())).rejects.toThrow("start the agent")
    expect(readFileSync(configFile, "utf8")).toBe(text)
  },
)

test("a file that was edited before the first start is accepted", async () => {
  const { directory, cluster } = loneNode()
  await replaceState(directory, fresh)
  expect((await cluster.configuration()).version).toBe(2)
})

test("an agent that has its port but does not answer yet is named as the likely cause", async () => {
  const socket = createSocket("udp4").bind(0, "127.0.0.1")
  onTestFinished(() => socket[Symbol.asyncDispose]())
  await once(socket, "listening")
  const links = self.links.map((link) => ({ ...link, host: "127.0.0.1", port: socket.address().port }))
  const starting: NodeConfig = { ...self, links }
  await expect(new NewCluster({ self: starting } as ClusterFiles).open()).rejects.toThrow("still starting")
})
