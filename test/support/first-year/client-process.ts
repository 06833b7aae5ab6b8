/** Fetches a URL every 50 ms, each time on a new connection. Prints `START OUTCOME` for each request. */
import "../runner/keep-compiled.ts"
import { get } from "node:http"
import { text } from "node:stream/consumers"
import { now } from "../cluster/waiting.ts"

/** Long enough for TCP to repeat a lost SYN once. */
const timeout = 2_000

function request(): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { agent: false, signal: AbortSignal.timeout(timeout) }
    get(process.argv[2] ?? "", options, (response) => resolve(text(response))).on("error", reject)
  })
}

setInterval(async () => {
  const start = now()
  const outcome = await request().then(
    () => "answered",
    ({ code }: NodeJS.ErrnoException) => (code === "ECONNREFUSED" ? "refused" : "lost"),
  )
  process.stdout.write(`${start} ${outcome}\n`)
}, 50)
