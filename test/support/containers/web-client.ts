/** Fetches a URL every 20 ms, each time on a new connection. Prints `TIME PAGE` for each answer. */
import "../runner/keep-compiled.ts"
import { get } from "node:http"
import { text } from "node:stream/consumers"
import { now } from "../cluster/waiting.ts"

const ignore = (): void => undefined

setInterval(() => {
  get(process.argv[2] ?? "", { agent: false, signal: AbortSignal.timeout(900) }, (response) => {
    text(response).then((page) => process.stdout.write(`${now()} ${page}\n`), ignore)
  }).on("error", ignore)
}, 20)
