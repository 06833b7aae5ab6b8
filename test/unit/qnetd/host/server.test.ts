// One service for several clusters, with the messages that an original corosync-qdevice sent.

import { once } from "node:events"
import { readFileSync } from "node:fs"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { expect, it, onTestFinished } from "vitest"
import { RightsClock, rawClock } from "../../../../node-agent/host/kernel/clock.ts"
import type { Enrolment } from "../../../../node-agent/qnetd/host/enrolment.ts"
import { QuorumServer } from "../../../../node-agent/qnetd/host/server.ts"
import { waitFor } from "../../../support/cluster/waiting.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const recorded: readonly { readonly name: string; readonly hex: string }[] = JSON.parse(
  readFileSync(new URL("../../../fixtures/qnetd/messages.json", import.meta.url), "utf8"),
)

/** The recorded client belongs to the cluster labcl. */
function message(name: string, cluster: string): Buffer {
  const bytes = Buffer.from(recorded.find((each) => each.name === name)?.hex ?? "", "hex")
  const at = bytes.indexOf("labcl")
  if (at >= 0) bytes.write(cluster, at)
  return bytes
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1")
  await once(server, "listening")
  const { port } = server.address() as AddressInfo
  server.close()
  await once(server, "close")
  return port
}

it("serves several clusters, and refuses one that is not registered", async () => {
  const port = await freePort()
  const enrolment = (name: string): Enrolment => ({
    ...{
      format: 1,
      corosync_cluster: name,
      cluster: name,
      url: `http://127.0.0.1:${port + 1}`,
      witness: "w",
    },
    ...{ public_key: "A".repeat(43), version: 1, checksum: "c", secret: "B".repeat(43) },
  })
  const server = new QuorumServer({
    ...{ enrolments: ["first", "other"].map(enrolment), host: "127.0.0.1", port, certificate: undefined },
    ...{
      stateDirectory: temporaryDirectory(),
      authorityFile: undefined,
      servesStockPort: false,
      corosyncFiles: [],
      clock: new RightsClock(rawClock(undefined)),
    },
    ...{ log: () => undefined, changed: () => undefined },
  })
  await server.listen()
  onTestFinished(() => server.close())
  const join = (cluster: string, membership: string): Socket => {
    const socket = connect(port, "127.0.0.1")
    onTestFinished(() => void socket.destroy())
    socket.on("error", () => undefined).resume()
    for (const name of ["preinit", "init_ffsplit_lowest", "node_list_initial_config_4_nodes", membership])
      socket.write(message(name, cluster))
    return socket
  }
  join("first", "node_list_membership_4_nodes")
  join("other", "node_list_membership_4_nodes")
  const devices = () =>
    server
      .listing()
      .devices.map(({ device }) => `${device.cluster} ${device.answered?.vote}`)
      .toSorted()
  await waitFor({ what: "both clusters", limit: 10_000, instead: () => devices().join() }, () =>
    devices().join() === "first ack,other ack" ? true : undefined,
  )
  const stranger = join("alien", "node_list_membership_4_nodes")
  await once(stranger, "close")
  expect(devices()).toEqual(["first ack", "other ack"])
})
