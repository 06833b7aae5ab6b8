/** `witness add` copies the nodes' receivers, between stand-ins for the agent and for a witness that may fail. */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { json } from "node:stream/consumers"
import { expect, it, onTestFinished, vi } from "vitest"
import { copyReceivers } from "../../../node-agent/cli/witness/receivers.ts"
import { apiSocketPath } from "../../../node-agent/control/api/local-api.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const receivers = ["a", "b", "c"].map((name) => ({ name, kind: "webhook", url: `https://${name}.example` }))

/** The witness stops answering after it has stored the first receiver, whose answer is lost. */
async function interruptedCopy() {
  const directory = temporaryDirectory()
  const agent = createServer((_, response) => {
    response.setHeader("connection", "close")
    response.end(
      JSON.stringify({ name: "lab", status: { node: { name: "a1" }, peers: [], services: [] }, receivers }),
    )
  }).listen(apiSocketPath(directory))
  const witness = { names: [] as string[], route: [] as object[], isUp: true, failsAfter: "a" }
  const server = createServer(async (request, response) => {
    const { names, route } = witness
    if (!witness.isUp) return response.destroy()
    if (request.method === "GET")
      return response.end(JSON.stringify({ rules: { route }, receivers: names.map((name) => ({ name })) }))
    const { name } = (await json(request)) as { name: string }
    names.push(name)
    witness.isUp = name !== witness.failsAfter
    if (!witness.isUp) return response.destroy()
    return response.end(
      JSON.stringify({ name, kind: "webhook", change: "added", routed: false, warnings: [] }),
    )
  }).listen(0, "127.0.0.1")
  await Promise.all([once(agent, "listening"), once(server, "listening")])
  const stdout = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true)
  onTestFinished(() => {
    for (const spy of [stdout, stderr]) spy.mockRestore()
    for (const each of [agent, server]) each.close().closeAllConnections()
  })
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  /** Returns the warnings. */
  const copy = async (): Promise<string> => {
    stderr.mockClear()
    witness.isUp = true
    const values = { "runtime-dir": directory, config: directory }
    await copyReceivers({ url, cluster: "lab", credential: "secret" }, values)
    return stderr.mock.calls.join("")
  }
  await copy()
  expect(witness.names).toEqual(["a"])
  return { witness, copy }
}

it("[A30] a repeated command copies the remaining receivers, and a later one restores none", async () => {
  const { witness, copy } = await interruptedCopy()
  expect(await copy()).toBe("")
  expect(witness.names).toEqual(["a", "b", "c"])
  witness.names.pop()
  expect(await copy()).toContain("no receiver c")
  expect(witness.names).toEqual(["a", "b"])
})

it("[A30] a receiver that was sent before is not sent again, because it may have been removed", async () => {
  const { witness, copy } = await interruptedCopy()
  witness.failsAfter = "b"
  await copy()
  witness.names.pop()
  expect(await copy()).toContain("no receiver b")
  expect(witness.names).toEqual(["a", "c"])
})

it.each(["names", "route"] as const)(
  "[A30] nothing is copied once an operator has changed the witness's %s",
  async (part) => {
    const { witness, copy } = await interruptedCopy()
    if (part === "names") witness.names.push("b-renamed")
    else witness.route.push({ receivers: ["a"] })
    const before = [...witness.names]
    expect(await copy()).toMatch(/no receiver b.*no receiver c/s)
    expect(witness.names).toEqual(before)
  },
)
