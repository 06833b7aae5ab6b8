import { createCipheriv, hkdfSync, randomBytes } from "node:crypto"
import { describe, expect, test } from "vitest"
import type { SealingKey } from "../../../../node-agent/core/link/cryptography.ts"
import { fastestCipher, nodeCipher } from "../../../../node-agent/host/files/cipher.ts"
import {
  createCryptography,
  formatRingKey,
  parseRingKey,
} from "../../../../node-agent/host/files/cryptography.ts"
import { loadNative } from "../../../../node-agent/host/kernel/native.ts"

const ringKey = { id: 1, bytes: new Uint8Array(32).fill(0x5a) }
const nonce = new Uint8Array(12).fill(1)
const header = new Uint8Array([1, 2, 3])
const body = new Uint8Array([4, 5, 6, 7])

function key(info: string, keyId = 1): SealingKey {
  const derived = createCryptography([ringKey]).deriveKey(keyId, info)
  if (derived === undefined) throw new Error("no such ring key")
  return derived
}

const loaded = await loadNative()
if (loaded.kind === "error") throw new Error(loaded.error)
const native = loaded.value

test("OpenSSL is called directly only where Node exports it", () => {
  expect(fastestCipher(native)).not.toBe(nodeCipher)
  expect(fastestCipher(undefined)).toBe(nodeCipher)
  // The C library has none of these functions.
  expect(fastestCipher({ ...native, declareInNode: native.declare })).toBe(nodeCipher)
})

test("[K10] a reused context agrees with node:crypto at every length, also after a refused datagram", () => {
  const [reused, fresh] = [
    createCryptography([ringKey], fastestCipher(native)),
    createCryptography([ringKey]),
  ]
  const [x, y] = [key("x"), key("y")]
  for (let length = 0; length <= 1_200; length += 1) {
    const [right, wrong] = length % 3 === 0 ? [x, y] : [y, x]
    const [once, clear, text] = [randomBytes(12), randomBytes(32), randomBytes(length)]
    const sealed = fresh.seal(right, once, clear, text)
    expect(reused.open(wrong, once, clear, sealed)).toBeUndefined()
    expect(Buffer.compare(reused.seal(right, once, clear, text), sealed)).toBe(0)
    const opened = reused.open(right, once, clear, sealed)
    expect(opened && text.equals(opened)).toBe(true)
  }
})

describe.each([
  ["node:crypto", nodeCipher],
  ["a reused context", fastestCipher(native)],
])("sealing with %s", (_, cipher) => {
  const { seal, open } = createCryptography([ringKey], cipher)

  test("[K10] sealed bytes open to the same bytes, and are 16 bytes longer while sealed", () => {
    const sealed = seal(key("x"), nonce, header, body)
    expect(sealed.length).toBe(body.length + 16)
    expect(open(key("x"), nonce, header, sealed)).toEqual(body)
    expect(open(key("x"), nonce, header, seal(key("x"), nonce, header, new Uint8Array(0)))).toEqual(
      new Uint8Array(0),
    )
  })

  test("[K10] it is AES-256-GCM under HKDF-SHA-256 of the ring key", () => {
    const secret = new Uint8Array(hkdfSync("sha256", ringKey.bytes, "quorumbeat ring key", "x", 32))
    const cipher = createCipheriv("aes-256-gcm", secret, nonce)
    cipher.setAAD(header)
    const expected = Buffer.concat([cipher.update(body), cipher.final(), cipher.getAuthTag()])
    expect(seal(key("x"), nonce, header, body)).toEqual(new Uint8Array(expected))
  })

  test("[K10] opening fails with a changed bit, another nonce, header or key, or too few bytes", () => {
    const sealed = seal(key("x"), nonce, header, body)
    for (let bit = 0; bit < sealed.length * 8; bit += 1) {
      const changed = sealed.slice()
      changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7))
      expect(open(key("x"), nonce, header, changed)).toBeUndefined()
    }
    expect(open(key("y"), nonce, header, sealed)).toBeUndefined()
    expect(open(key("x"), new Uint8Array(12), header, sealed)).toBeUndefined()
    expect(open(key("x"), nonce, new Uint8Array([1, 2]), sealed)).toBeUndefined()
    for (let length = 0; length < sealed.length; length += 1) {
      expect(open(key("x"), nonce, header, sealed.subarray(0, length))).toBeUndefined()
    }
  })

  test("[K10] opened bytes do not change when the receive buffer is used again", () => {
    const sealed = seal(key("x"), nonce, header, body)
    const opened = open(key("x"), nonce, header, sealed)
    sealed.fill(0)
    expect(opened).toEqual(body)
  })

  test("[K10] a nonce of another length and a key from elsewhere break an assertion", () => {
    expect(() => seal(key("x"), new Uint8Array(8), header, body)).toThrow()
    expect(() => open(key("x"), new Uint8Array(16), header, body)).toThrow()
    expect(() => seal({ kind: "sealing-key" }, nonce, header, body)).toThrow()
  })
})

describe("ring keys", () => {
  test("[K10] a missing ring key derives no key", () => {
    expect(createCryptography([ringKey]).deriveKey(2, "x")).toBeUndefined()
  })

  test("[K10] new ring keys apply immediately, and keys derived before stay usable", () => {
    const host = createCryptography([ringKey])
    const before = host.deriveKey(1, "x")
    host.replaceRingKeys([{ id: 2, bytes: ringKey.bytes }])
    expect(host.deriveKey(1, "x")).toBeUndefined()
    expect(host.deriveKey(2, "x")).toBeDefined()
    if (before === undefined) throw new Error("key 1 was there")
    expect(host.open(before, nonce, header, host.seal(before, nonce, header, body))).toEqual(body)
  })

  test("[K10] ids are 1 to 255 and different, keys have 32 bytes", () => {
    expect(() => createCryptography([{ id: 0, bytes: ringKey.bytes }])).toThrow()
    expect(() => createCryptography([{ id: 256, bytes: ringKey.bytes }])).toThrow()
    expect(() => createCryptography([ringKey, ringKey])).toThrow()
    expect(() => createCryptography([{ id: 1, bytes: new Uint8Array(31) }])).toThrow()
  })

  test("[K11] a ring key file is one line with id and key, and any other text is refused", () => {
    const text = formatRingKey(ringKey)
    expect(text).toBe("1 WlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlo\n")
    expect(parseRingKey(text)).toEqual({ kind: "ok", value: ringKey })
    expect(parseRingKey(text.trimEnd())).toEqual({ kind: "ok", value: ringKey })
    const wrong = [
      "",
      "1",
      text.slice(2),
      `0${text}`,
      `256${text.slice(1)}`,
      text.replace("WlpaW", "Wlpa"),
      ` ${text}`,
    ]
    for (const each of [
      ...wrong,
      text.replace(" ", "  "),
      `${text}${text}`,
      text.replace("Wlo\n", "Wlp\n"),
    ]) {
      const parsed = parseRingKey(each)
      expect(parsed.kind).toBe("error")
      expect(JSON.stringify(parsed)).not.toContain("Wlpa")
    }
  })

  test("[K11] a key that could not be read back is never written", () => {
    expect(() => formatRingKey({ ...ringKey, id: 256 })).toThrow()
    expect(() => formatRingKey({ ...ringKey, bytes: new Uint8Array(31) })).toThrow()
  })
})
