/**
 * HTTPS in front of a witness that speaks HTTP, as an operator would set it up: `https-proxy.ts CERTIFICATE KEY PORT`.
 * PORT is the witness's, on 127.0.0.1.
 */
import "../runner/keep-compiled.ts"
import { readFileSync } from "node:fs"
import { connect } from "node:net"
import { createServer } from "node:tls"

const [certificate = "", key = "", port = ""] = process.argv.slice(2)
createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, (client) => {
  const witness = connect(Number(port), "127.0.0.1")
  for (const [from, to] of [
    [client, witness],
    [witness, client],
  ] as const) {
    from.pipe(to)
    from.on("error", () => to.destroy())
  }
}).listen(443)
