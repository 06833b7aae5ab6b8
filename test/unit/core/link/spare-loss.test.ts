import { expect, test } from "vitest"
import { noteArrival, onLinkFrame } from "../../../../node-agent/core/link/links.ts"
import { millis, nodeId } from "../../../../protocol/units.ts"
import { node } from "../../../support/config-builder.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, startedNode, stepAt } from "../node-builder.ts"

test("[LN5] frames that were sent before a serial port was open do not count as lost", () => {
  const nodes = [1, 2].map((id) => node(id, "north", { links: [`10.0.0.${id}`, "serial:/dev/ttyS0"] }))
  const step = stepAt(startedNode(configOf("1x2", { node: nodes })), 1_000)
  const serial = 1
  const link = step.node.links.peers.get(nodeId(2))?.links[serial]
  if (link === undefined) throw new Error("no serial link")
  const arrives = (id: number, sent: number) => {
    const report = { state: "up", loss: 0, jitter: millis(0) } as const
    noteArrival(step, nodeId(2), serial)
    onLinkFrame(step, nodeId(2), serial, { kind: "link-answer", id, link: serial, sent, report })
  }
  link.probe = { id: 7, at: at(990) }
  // The first frame has waited in a buffer, which had no room for those that followed.
  arrives(1, 1)
  arrives(7, 40)
  expect(link.lost).toBe(0)
  arrives(8, 46)
  expect(link.lost).toBe(5)
})
