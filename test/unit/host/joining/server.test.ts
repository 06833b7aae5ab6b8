/** The join server on loopback, where each source address is another machine. The cluster is a mock. */
import { once } from "node:events"
import { request } from "node:https"
import { type AddressInfo, createServer } from "node:net"
import { text } from "node:stream/consumers"
import { expect, onTestFinished, test } from "vitest"
import { type Host, JoinServer, sealed, tokenIdentity } from "../../../../node-agent/host/joining/server.ts"
import { ok } from "../../../../protocol/result.ts"

const node = { name: "a2", site: "a", links: [], publicKey: "first" }

async function invited(change: Promise<unknown> = Promise.resolve()) {
  const free = createServer().listen(0, "127.0.0.1")
  await once(free, "listening")
  const place = { host: "127.0.0.1", port: (free.address() as AddressInfo).port }
  await once(free.close(), "close")
  const shown: string[] = []
  const host: Partial<Host> = {
    bound: (name, address) => shown.push(`${name} ${address}`),
    plan: async () => ({ before: "the file", after: "the file", down: [] }),
    admit: () => change.then(() => ok({ configuration: "the file", ringKey: "the ring key", isNew: false })),
  }
  const server = new JoinServer(host as Host, () => undefined)
  const psk = Buffer.alloc(32, 1)
  server.know(tokenIdentity, psk)
  await server.open(place)
  onTestFinished(() => server.close())
  const post = async (localAddress: string, path: string, body: unknown): Promise<string> => {
    const options = {
      ...{ ...sealed, ...place, localAddress, path, method: "POST", agent: false },
      ...{ pskCallback: () => ({ psk, identity: tokenIdentity }), checkServerIdentity: () => undefined },
    }
    const [response] = await once(request(options).end(JSON.stringify(body)), "response")
    return text(response)
  }
  return { post, shown }
}

test("[LC29] the first machine that gets the file is shown, and no other gets the file or the ring key", async () => {
  const { post, shown } = await invited()
  expect(await post("127.0.0.3", "/joined", "a2")).toContain("no node has been admitted")
  expect(await post("127.0.0.2", "/plan", node)).toContain("the file")
  for (const _ of ["first run", "repeated"]) {
    for (const path of ["/plan", "/node"])
      expect(await post("127.0.0.3", path, node)).toContain("already been used")
    expect(await post("127.0.0.2", "/node", node)).toContain("the ring key")
  }
  expect(shown).toEqual(["a2 127.0.0.2"])
})

test("[LC29] a second key is refused while the first is being admitted", async () => {
  const change = Promise.withResolvers<void>()
  const { post } = await invited(change.promise)
  const both = ["first", "second"].map((publicKey) => post("127.0.0.2", "/node", { ...node, publicKey }))
  expect(await Promise.race(both)).toContain("already been used")
  change.resolve()
  expect((await Promise.all(both)).join()).toContain("the ring key")
})
