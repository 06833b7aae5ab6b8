import { type ChildProcess, spawn } from "node:child_process"
import { expect, it, onTestFinished, vi } from "vitest"
import { encodeMessage, MessageReader } from "../../../../node-agent/host/spares/messages.ts"
import { SpareLinks } from "../../../../node-agent/host/spares/spare-links.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../../protocol/units.ts"
import { accepted, node, oneSite, parse } from "../../../support/config-builder.ts"

const configOf = (...spares: readonly string[]): ClusterConfig =>
  accepted(
    parse({
      ...oneSite(2),
      node: [1, 2].map((id) => node(id, "north", { links: [`10.0.0.${id}`, ...spares] })),
    }),
  )

/** Processes that stand in for those of the links. They run `script`. */
function started(config: ClusterConfig, script: string) {
  const children: ChildProcess[] = []
  const received: string[] = []
  const links = new SpareLinks({
    ...{ config, self: nodeId(1), scheduling: "none", log: () => undefined },
    start: ([setup = ""]) => {
      const child = spawn(process.execPath, ["-e", script, setup], {
        stdio: ["ignore", "ignore", "inherit", "pipe"],
      })
      children.push(child)
      return child
    },
    received: (link, bytes) => received.push(`${link} ${Buffer.from(bytes)}`),
    replaced: (link, slot) => received.push(`${link} replaced ${slot}`),
  })
  onTestFinished(() => {
    links.close()
    for (const child of children) child.kill("SIGKILL")
  })
  return { links, children, received }
}

/** Sends everything back. */
const echo = `const s = new (require("net").Socket)({ fd: 3 }); s.pipe(s)`

it("[SL5] the agent learns of a frame that the process of a line has replaced", async () => {
  const notice = `Buffer.from([${encodeMessage({ kind: "replaced", slot: 3 }).join()}])`
  const { received } = started(configOf("serial:/dev/ttyS0"), `${echo}; s.write(${notice})`)
  await expect.poll(() => received, { timeout: 30_000 }).toEqual(["1 replaced 3"])
})

it("[SL8] frames go to the process of their link, also after a live change gave it another number", async () => {
  const { links, children, received } = started(configOf("serial:/dev/ttyS0", "disk:/dev/sdx"), echo)
  links.send(1, Buffer.from("line"), 1)
  links.send(2, Buffer.from("disk"), undefined)
  await vi.waitFor(() => expect(received.toSorted()).toEqual(["1 line", "2 disk"]), 10_000)
  links.configure(configOf("disk:/dev/sdx"))
  links.send(1, Buffer.from("still the disk"), 1)
  await vi.waitFor(() => expect(received.at(-1)).toBe("1 still the disk"), 10_000)
  expect(children).toHaveLength(2)
})

it("[SL8] what a process does not take is dropped, and never waited for", async () => {
  const { links } = started(configOf("disk:/dev/sdx"), "setInterval(() => undefined, 1000)")
  for (let count = 0; count < 2_000; count += 1) links.send(1, Buffer.alloc(1_200), 1)
  expect(links.sendErrors).toBeGreaterThan(1_000)
})

it("[SL8] a process that has exited is restarted, and the status says why the link is down", async () => {
  const { links, children } = started(configOf("serial:/dev/ttyS0"), "process.exit(3)")
  await vi.waitFor(() => expect(links.reports[0]?.reason).toBe("its process exited (3)"), 10_000)
  await vi.waitFor(() => expect(children.length).toBeGreaterThan(1), 10_000)
})

it("messages arrive whole, however the stream cuts them", () => {
  const frame = { kind: "frame", bytes: Buffer.from("a frame"), slot: 3 } as const
  const report = { kind: "report", report: { reason: "no cable" } } as const
  const stream = Buffer.concat([frame, report, frame].map(encodeMessage))
  const found: unknown[] = []
  const reader = new MessageReader((message) => found.push(message))
  for (const byte of stream) reader.push(Buffer.from([byte]))
  expect(found).toEqual([frame, report, frame])
})
