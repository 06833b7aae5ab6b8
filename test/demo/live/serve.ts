/**
 * The process that runs the live demo: `node serve.ts PLAN`. Its parent (`launch.ts`) sends it the listening
 * socket, because this process may be in a network namespace that the browser cannot reach.
 */
import { once } from "node:events"
import type { AddressInfo, Server } from "node:net"
import { createInterface } from "node:readline"
import { Sessions } from "../../../node-agent/cli/dashboard/sessions.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { endEverythingAtExit } from "../../support/cluster/workplace.ts"
import { LiveCluster, type LivePlan, services } from "./cluster.ts"
import { Dashboards } from "./dashboards.ts"
import { createFront, firstViewer } from "./front.ts"

endEverythingAtExit()
process.on("disconnect", () => process.exit())
const plan: LivePlan = JSON.parse(process.argv[2] ?? "")
const [, listener] = (await once(process, "message")) as [unknown, Server]
const { port } = listener.address() as AddressInfo

const live = await LiveCluster.start(plan)
const dashboards = new Dashboards(live)
const sessions = new Sessions(Date.now, false)
const [front] = await Promise.all([
  createFront(live, dashboards, sessions),
  dashboards.fetch(firstViewer, "/"),
  waitFor({ what: "the services answer", limit: 60_000 }, () =>
    services.every((name) => live.client.spans[name]?.length) ? true : undefined,
  ),
])
front.listen(listener)

function invite(): void {
  process.stdout.write(`\n  http://127.0.0.1:${port}/?token=${sessions.invite("visitor")}\n\n`)
}
process.stdout.write(
  "\nOpen this link. Kill a node, cut the WAN or stop the witness, and watch the failover:\n",
)
invite()
process.stdout.write(
  `The link works once; press Enter for another one. Ctrl-C stops the demo and removes its files.
From another computer, forward the port first: ssh -L ${port}:127.0.0.1:${port} THIS-MACHINE\n`,
)
createInterface({ input: process.stdin }).on("line", invite)
