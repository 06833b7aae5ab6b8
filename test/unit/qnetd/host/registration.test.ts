/** What a Corosync cluster stores about the witness with which it is registered. */
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { CompactSign } from "jose"
import { expect, it, onTestFinished } from "vitest"
import { createNodeKey, readNodeKey } from "../../../../node-agent/host/files/key.ts"
import { registerCorosync } from "../../../../node-agent/qnetd/host/registration.ts"
import { keysType } from "../../../../protocol/witness/summaries.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

function newKey() {
  const file = join(temporaryDirectory(), "witness.key")
  createNodeKey(file)
  const key = readNodeKey(file)
  if (key.kind === "error") throw new Error(key.error)
  return key.value
}

/** A witness that knows no cluster yet, with these answers. */
async function witness(answers: { readonly registered: object; readonly keys: object }): Promise<string> {
  const server = createServer(({ method, url }, response) => {
    const isKnown = method === "PUT" || url === "/v1/witness"
    response.statusCode = isKnown ? 200 : 404
    response.end(JSON.stringify(method === "PUT" ? answers.registered : answers.keys))
  })
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

it("[W20] takes the next key of a witness that is being given another one, if the current one has signed it", async () => {
  const [previous, next] = [newKey(), newKey()]
  const list = JSON.stringify({ public_keys: [previous.publicKey, next.publicKey] })
  const signed = (key: typeof previous) =>
    new CompactSign(Buffer.from(list))
      .setProtectedHeader({ alg: "Ed25519", typ: keysType })
      .sign(key.privateKey)
  const registered = { witness: "w".repeat(32), public_key: previous.publicKey }
  const registeredWith = async (keys: readonly string[]) => {
    const url = await witness({ registered, keys: { public_key: previous.publicKey, keys } })
    const corosync = { cluster: "office", nodes: [{ id: 1, name: "n1" }], version: undefined }
    const api = { url, cluster: "office", credential: "credential" }
    return registerCorosync({ api, corosync, version: 1, current: undefined, secret: "A".repeat(43) })
  }
  const taken = { kind: "ok", value: { public_key: next.publicKey } }
  expect(await registeredWith([await signed(previous)])).toMatchObject(taken)
  const kept = { kind: "ok", value: { public_key: previous.publicKey } }
  expect(await registeredWith([await signed(next)])).toMatchObject(kept)
  expect(await registeredWith([])).toMatchObject(kept)
})

it("[I8] [W26] refuses a witness whose id would add lines to corosync.conf", async () => {
  const { publicKey: public_key } = newKey()
  const registered = { witness: "w\nheuristics {\nexec_a: /bin/true\n}", public_key }
  const url = await witness({ registered, keys: { public_key } })
  const corosync = { cluster: "office", nodes: [{ id: 1, name: "n1" }], version: undefined }
  const api = { url, cluster: "office", credential: "credential" }
  const registration = { api, corosync, version: 1, current: undefined, secret: "A".repeat(43) }
  expect(await registerCorosync(registration)).toEqual({
    kind: "error",
    error: expect.stringContaining("expected the answer of a witness"),
  })
})
