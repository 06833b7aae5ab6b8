/**
 * AES-256-GCM for datagrams, by the OpenSSL inside Node.
 *
 * `node:crypto` cannot reuse a cipher. For each datagram it looks up the algorithm, and creates a context and
 * a stream object, which costs several times as much as the encryption. So the agent keeps one context of
 * OpenSSL's EVP interface, which Node exports for addons, and uses `node:crypto` where it cannot call that.
 */

import { createCipheriv, createDecipheriv, type KeyObject } from "node:crypto"
import { assert } from "../../../protocol/assert.ts"
import { room } from "../../../protocol/bytes.ts"
import { sealTagBytes } from "../../../protocol/frames/datagram.ts"
import { tryOr } from "../../../protocol/result.ts"
import { int32, type Native } from "../kernel/native.ts"

/** The caller guarantees a key of 32 bytes, a nonce of 12, and that `sealed` is not shorter than a tag. */
export interface Cipher {
  /** Returns the encrypted body, followed by the tag. */
  seal(key: KeyObject, nonce: Uint8Array, header: Uint8Array, body: Uint8Array): Uint8Array
  /** Returns `undefined` if the tag is wrong. */
  open(key: KeyObject, nonce: Uint8Array, header: Uint8Array, sealed: Uint8Array): Uint8Array | undefined
}

export function fastestCipher(native: Native | undefined): Cipher {
  const declare = native?.declareInNode
  // Some builds of Node do not export OpenSSL.
  return declare === undefined ? nodeCipher : tryOr(() => evpCipher(declare), nodeCipher)
}

const algorithm = "aes-256-gcm"

export const nodeCipher: Cipher = {
  seal(key, nonce, header, body) {
    const cipher = createCipheriv(algorithm, key, nonce, { authTagLength: sealTagBytes })
    cipher.setAAD(header)
    const sealed = new Uint8Array(body.length + sealTagBytes)
    sealed.set(cipher.update(body))
    cipher.final()
    sealed.set(cipher.getAuthTag(), body.length)
    return sealed
  },
  open(key, nonce, header, sealed) {
    const bodyLength = sealed.length - sealTagBytes
    const decipher = createDecipheriv(algorithm, key, nonce, { authTagLength: sealTagBytes })
    decipher.setAAD(header)
    decipher.setAuthTag(sealed.subarray(bodyLength))
    const text = decipher.update(sealed.subarray(0, bodyLength))
    try {
      decipher.final()
    } catch {
      // Only the tag can be wrong.
      return undefined
    }
    return new Uint8Array(text.buffer, text.byteOffset, text.length)
  },
}

/** From openssl/evp.h. */
const success = 1
const decrypt = 0
const encrypt = 1
const getTag = 0x10
const setTag = 0x11

/** The context lives as long as the process. Each datagram sets its key and nonce, which resets it. */
function evpCipher(declare: Native["declare"]): Cipher {
  const init = declare("EVP_CipherInit_ex", "int", ["size", "size", "size", "bytes", "bytes", "int"])
  const update = declare("EVP_CipherUpdate", "int", ["size", "bytes", "bytes", "bytes", "int"])
  const final = declare("EVP_CipherFinal_ex", "int", ["size", "bytes", "bytes"])
  const control = declare("EVP_CIPHER_CTX_ctrl", "int", ["size", "int", "int", "bytes"])
  const takeError = declare("ERR_get_error", "long", [])
  const context = declare("EVP_CIPHER_CTX_new", "long", [])()
  assert(context !== 0, "OpenSSL creates a context")
  check(init(context, declare("EVP_aes_256_gcm", "long", [])(), 0, null, null, encrypt))
  const written = int32(0)
  const exported = new WeakMap<KeyObject, Uint8Array>()

  const begin = (direction: number, key: KeyObject, nonce: Uint8Array, header: Uint8Array): void => {
    let bytes = exported.get(key)
    if (bytes === undefined) {
      bytes = key.export()
      exported.set(key, bytes)
    }
    check(init(context, 0, 0, bytes, nonce, direction))
    check(update(context, null, written, header, header.length))
  }

  return {
    seal(key, nonce, header, body) {
      const sealed = room(body.length + sealTagBytes)
      begin(encrypt, key, nonce, header)
      check(update(context, sealed, written, body, body.length))
      // GCM has no padding, so this writes nothing.
      check(final(context, sealed, written))
      check(control(context, getTag, sealTagBytes, sealed.subarray(body.length)))
      return sealed
    },
    open(key, nonce, header, sealed) {
      const body = room(sealed.length - sealTagBytes)
      begin(decrypt, key, nonce, header)
      check(update(context, body, written, sealed, body.length))
      check(control(context, setTag, sealTagBytes, sealed.subarray(body.length)))
      if (final(context, body, written) === success) return body
      // Node shares OpenSSL's error queue, and would take an entry for a failure of its own next call.
      while (takeError() !== 0);
      body.fill(0)
      return undefined
    },
  }
}

function check(result: number): void {
  assert(result === success, "OpenSSL accepts a key, nonce and tag of the right lengths")
}
