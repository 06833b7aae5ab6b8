/**
 * Sends malformed HTTP requests to a server that the test has started. Each is a valid request with one part
 * changed, written to the socket as bytes, because an HTTP client would refuse to send most of them.
 */
import type { Duplex } from "node:stream"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"

export interface Sample {
  readonly method: string
  readonly target: string
  readonly headers?: Readonly<Record<string, string>>
  /** Sent as it is if it is a string, and as JSON otherwise. */
  readonly body?: unknown
}

export interface Answer {
  /** `undefined` if the connection ended without an answer. */
  readonly status: number | undefined
  readonly text: string
}

/** No word or value is an address or a port, so that no request makes the server contact anything. */
const words = [
  ...["", "/", "//", "%", "100%", "%zz", "%00", "%0d%0aa:b", "%ff", "%E2%80%AE", "%ed%a0%80", "\\", "?", "#"],
  ...["\0", "\x1b[2J", "\xe4", "\xff\xfe", " ", '"', "'", "<b>", "=", ";", "-x", "[", "{", "*"],
  ...["__proto__", "constructor", "toString", "null", "NaN", "-1", "1e999", `${"9".repeat(30)}d`],
  ...["%C3%A4".repeat(32), "x".repeat(300), "x".repeat(20_000)],
]
const values: readonly unknown[] = [
  ...[null, true, -1, 0, 1.5, 65_536, 2 ** 53, 1e308, [], {}, [[]], [null], { toString: null }, "\ud800"],
  ...["", "\0", "\u202e", "__proto__", "constructor", "x".repeat(3_000)],
]
const headerNames = [
  "host",
  "origin",
  "cookie",
  "authorization",
  "content-type",
  "quorumbeat-user",
  "upgrade",
]
/** DELETE would remove what the other requests are about, and workerd answers CONNECT itself, with 500. */
const methods = ["GET", "HEAD", "POST", "PUT", "OPTIONS", "TRACE", "get", "BREW"]

export interface FuzzCase {
  readonly bytes: Buffer
  /** The client leaves without waiting for an answer. */
  readonly leaves: boolean
}

/** The same seed gives the same cases. */
export function* fuzzCases(samples: readonly Sample[], seed: number, count: number): Generator<FuzzCase> {
  const random = createRandom(seed)
  const below = (limit: number): number => Math.floor(draw(random) * limit)
  const pick = <Each>(list: readonly Each[]): Each => list[below(list.length)] as Each
  /** Replaces one of the parts between the separators. */
  const damaged = (text: string): string => {
    const parts = text.split(/([/?&=\n"])/)
    return parts.with(2 * below((parts.length + 1) / 2), pick(words)).join("")
  }
  const changed = (value: unknown): unknown => {
    if (typeof value !== "object" || value === null || below(8) === 0) return pick(values)
    const entries = Object.entries(value)
    const [key, member] = pick(entries) ?? ["key", null]
    return Array.isArray(value) ? [changed(member)] : { ...value, [key]: changed(member) }
  }
  const withHeader = (sample: Sample, name: string, value: string): Sample => ({
    ...sample,
    headers: { ...sample.headers, [name]: value },
  })
  const withBody = (sample: Sample): Sample => {
    const { body, target } = sample
    if (body === undefined) return { ...sample, target: damaged(target) }
    return { ...sample, body: typeof body === "string" ? damaged(body) : changed(body) }
  }
  const changes: readonly ((sample: Sample) => Sample)[] = [
    ...[withBody, withBody, withBody, withBody],
    (sample) => ({ ...sample, method: pick(methods) }),
    (sample) => ({ ...sample, target: damaged(sample.target) }),
    (sample) => ({ ...sample, target: pick(words) }),
    (sample) => ({ ...sample, body: pick([...words, "[".repeat(4_000), "x".repeat(300_000)]) }),
    (sample) => withHeader(sample, pick(headerNames), pick(words)),
    (sample) => withHeader(sample, "content-type", "multipart/form-data; boundary=x"),
    (sample) => withHeader(sample, "transfer-encoding", "chunked"),
    (sample) => withHeader(sample, "content-length", pick(words)),
  ]
  for (let index = 0; index < count; index += 1) {
    const sample = samples[index % samples.length] as Sample
    const leaves = below(8) === 0
    const bytes = bytesOf(leaves ? sample : pick(changes)(sample))
    yield { bytes: leaves ? bytes.subarray(0, bytes.length - below(20)) : bytes, leaves }
  }
}

export function bytesOf({ method, target, headers = {}, body = "" }: Sample): Buffer {
  const content = typeof body === "string" ? Buffer.from(body, "latin1") : Buffer.from(JSON.stringify(body))
  const isChunked = "transfer-encoding" in headers
  const length = isChunked ? {} : { "content-length": String(content.length) }
  const all = { host: "server", "content-type": "application/json", ...length, ...headers }
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`)
  const head = `${method} ${target} HTTP/1.1\r\n${lines.join("")}\r\n`
  const chunk = isChunked && content.length > 0 ? [`${content.length.toString(16)}\r\n`, "\r\n"] : ["", ""]
  const tail = `${chunk[1]}${isChunked ? "0\r\n\r\n" : ""}`
  return Buffer.concat([Buffer.from(head + chunk[0], "latin1"), content, Buffer.from(tail)])
}

/** Resolves with the first bytes of the answer, or with those that contain `until`. */
export function exchange(socket: Duplex, { bytes, leaves }: FuzzCase, until = "\r\n"): Promise<Answer> {
  return new Promise((resolve) => {
    let text = ""
    socket.on("data", (chunk: Buffer) => {
      text += chunk.toString("latin1")
      if (text.includes(until)) socket.destroy()
    })
    // A server may reset the connection of a request that is not HTTP.
    socket.on("error", () => socket.destroy())
    socket.on("close", () => {
      const [, status] = /^HTTP\/1\.[01] (\d{3})/.exec(text) ?? []
      resolve({ status: status === undefined ? undefined : Number(status), text })
    })
    socket.write(bytes, () => leaves && socket.destroy())
  })
}
