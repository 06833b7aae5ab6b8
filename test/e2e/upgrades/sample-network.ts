/**
 * Runs in the network namespace of a sample. Queries its witness on behalf of the test, which is outside, and receives
 * the notifications that the witness sends to the sample's receivers.
 */
import { once } from "node:events"
import { createServer } from "node:http"

export interface Question {
  readonly number: number
  readonly url: string
  readonly credential: string
  /** Sent with PUT. */
  readonly json?: string | undefined
}

export interface Answer {
  readonly number: number
  /** 0: there was no answer. */
  readonly status: number
  readonly body: string
}

process.on("message", async ({ number, url, credential, json }: Question) => {
  let answer: Answer
  try {
    const response = await fetch(url, {
      ...(json !== undefined && { method: "PUT", body: json }),
      headers: {
        ...(credential !== "" && { authorization: `Bearer ${credential}` }),
        ...(json !== undefined && { "content-type": "application/json" }),
      },
      signal: AbortSignal.timeout(5_000),
    })
    answer = { number, status: response.status, body: await response.text() }
  } catch (cause) {
    answer = { number, status: 0, body: String(cause) }
  }
  process.send?.(answer)
})
process.on("disconnect", () => process.exit())

for (const port of [18_900, 28_900]) {
  const receiver = createServer((request, response) => {
    request.resume()
    response.writeHead(request.url === "/gone" ? 410 : 202).end()
  })
  await once(receiver.listen(port, "127.0.0.1"), "listening")
}
process.send?.("ready")
