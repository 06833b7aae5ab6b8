/**
 * The application on a node of the live demo: `node server.ts HOST PORT NODE DIRECTORY RUNTIME-DIRECTORY`.
 * A client sends the name of a service. The server answers with the node's name if the service is started
 * here and its lease has not expired (proof `self-lease`).
 */
import { existsSync, readFileSync } from "node:fs"
import { createServer } from "node:net"
import { join } from "node:path"

const [host = "", port = "", node = "", directory = "", runtimeDirectory = ""] = process.argv.slice(2)

function mayServe(service: string): boolean {
  if (!/^\w+$/.test(service) || !existsSync(join(directory, `${service}.started`))) return false
  try {
    const [deadline = "0"] = readFileSync(join(runtimeDirectory, `${service}.lease`), "utf8").split("\n")
    return process.hrtime.bigint() < BigInt(deadline)
  } catch {
    // There is no lease.
    return false
  }
}

createServer((client) => {
  client.on("error", () => undefined)
  client.once("data", (service) => client.end(mayServe(String(service)) ? node : ""))
}).listen(Number(port), host)
