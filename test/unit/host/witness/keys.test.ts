/** [LC20] [W20] Which keys of a witness a cluster trusts when it knows one of them. */
import { generateKeyPairSync, type KeyObject } from "node:crypto"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { CompactSign } from "jose"
import { expect, it, onTestFinished } from "vitest"
import { fetchWitnessKeys } from "../../../../node-agent/host/witness/keys.ts"
import { keysType } from "../../../../protocol/witness/summaries.ts"

const [previous, next, stranger] = [keyPair(), keyPair(), keyPair()]
const both = [previous.publicKey, next.publicKey]

function keyPair() {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519")
  return { privateKey, publicKey: String(publicKey.export({ format: "jwk" }).x) }
}

function signed(keys: readonly string[], key: KeyObject, typ: string = keysType): Promise<string> {
  return new CompactSign(Buffer.from(JSON.stringify({ public_keys: keys })))
    .setProtectedHeader({ alg: "Ed25519", typ })
    .sign(key)
}

/** A witness with this answer. */
async function witness(answer: object): Promise<string> {
  const server = createServer((_, response) => response.end(JSON.stringify(answer)))
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

it("those in a list that the known key has signed", async () => {
  const keys = await Promise.all([previous, next].map(({ privateKey }) => signed(both, privateKey)))
  const url = await witness({ public_key: previous.publicKey, keys })
  for (const known of [previous.publicKey, next.publicKey, undefined])
    expect(await fetchWitnessKeys(url, known)).toEqual({
      kind: "ok",
      value: { all: both, newest: next.publicKey },
    })
  expect(await fetchWitnessKeys(url, stranger.publicKey)).toMatchObject({ kind: "error" })
})

it("not those that a man in the middle has inserted", async () => {
  const forged = [previous.publicKey, stranger.publicKey]
  const keys = [await signed(forged, stranger.privateKey), await signed(forged, previous.privateKey, "other")]
  const url = await witness({ public_key: stranger.publicKey, keys })
  expect(await fetchWitnessKeys(url, previous.publicKey)).toMatchObject({
    kind: "error",
    error: expect.stringContaining(`the witness does not have the key ${previous.publicKey}`),
  })
})

it("the only one of an older witness", async () => {
  const url = await witness({ public_key: previous.publicKey })
  const only = { kind: "ok", value: { all: [previous.publicKey], newest: previous.publicKey } }
  expect(await fetchWitnessKeys(url, previous.publicKey)).toEqual(only)
  expect(await fetchWitnessKeys(url)).toEqual(only)
  expect(await fetchWitnessKeys(await witness({ status: "ok" }))).toMatchObject({ kind: "error" })
})
