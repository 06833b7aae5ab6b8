/** `quorumbeat dashboard`: serves a web interface for this cluster. */

import { readFileSync } from "node:fs"
import type { Server } from "node:http"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { formatUdpAddress, parseUdpAddress } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { exitStatus, failure, orFail, print, usageFailure, warn } from "../../host/output.ts"
import { agentOption, fetchConfiguration } from "../agent-client.ts"
import { command } from "../command-line/parse.ts"
import { operatorName } from "../operator/name.ts"
import { Operations } from "./operations.ts"
import { createDashboard } from "./server.ts"
import { Sessions } from "./sessions.ts"
import { Views } from "./views.ts"

export const dashboard = command("dashboard", {
  summary: "show and operate the cluster in a browser",
  about: `Serves a web interface for watching and operating this cluster, until the command is interrupted. Prints a link for your browser.
Each link works once. Press Enter for another one, or type a user's name first: the history records who did what.`,
  options: {
    listen: {
      value: "HOST:PORT",
      default: "127.0.0.1:9406",
      about: "address to listen on. A non-loopback address needs a certificate",
    },
    "tls-cert": { value: "FILE", about: "certificate with its chain, as PEM" },
    "tls-key": { value: "FILE", about: "key of the certificate, as PEM" },
    ...agentOption,
  },
  examples: ["dashboard"],
  notes: `From your own computer, forward the port first: ssh -L 9406:127.0.0.1:9406 NODE`,
  exitStatus: "0 interrupted; 1 the address cannot be used; 2 usage error; 3 agent unreachable.",
  async run({ values }) {
    const address = parseUdpAddress(values.listen, 9406)
    if (address === undefined)
      throw usageFailure(`--listen ${values.listen}: expected an address and a port, such as 127.0.0.1:9406`)
    const tls = certificateOf(values["tls-cert"], values["tls-key"])
    if (tls === undefined && !isLoopback(address))
      throw usageFailure(
        `--listen ${values.listen}: other machines can reach this address, so add --tls-cert and --tls-key`,
      )
    const runtimeDirectory = values["runtime-dir"]
    await fetchConfiguration(runtimeDirectory)
    const sessions = new Sessions(wallNow, tls !== undefined)
    const server = createDashboard({
      sessions,
      views: new Views(runtimeDirectory, wallNow),
      operations: new Operations(runtimeDirectory),
      assets: assetsDirectory(),
      tls,
    })
    await listen(server, address)
    const base = `${tls === undefined ? "http" : "https"}://${formatUdpAddress(address)}`
    const invite = (user: string): void => print(`${base}/?token=${sessions.invite(user)}`)
    invite(operatorName())
    if (process.stdin.isTTY)
      createInterface({ input: process.stdin }).on("line", (name) => invite(name.trim() || operatorName()))
    else
      process.stdin.once("data", () => warn("input is ignored: further links are printed only on a terminal"))
    return interrupted(server)
  },
})

function isLoopback({ host }: UdpAddress): boolean {
  return host === "::1" || host.startsWith("127.")
}

function certificateOf(certFile: string | undefined, keyFile: string | undefined) {
  if (certFile === undefined && keyFile === undefined) return undefined
  if (certFile === undefined || keyFile === undefined)
    throw usageFailure("--tls-cert and --tls-key must be used together")
  const read = (file: string): string => {
    return orFail(file, () => readFileSync(file, "utf8"), usageFailure)
  }
  return { cert: read(certFile), key: read(keyFile) }
}

/** The assets are installed next to the program. */
function assetsDirectory(): string {
  return join(import.meta.dirname, "dashboard/assets")
}

function listen(server: Server, { host, port }: UdpAddress): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", (cause) => reject(failure(`${host}:${port} cannot be used: ${cause.message}`)))
    server.listen(port, host, resolve)
  })
}

function interrupted(server: Server): Promise<number> {
  return new Promise((resolve) => {
    const end = (): void => {
      server.close()
      server.closeAllConnections()
      process.stdin.destroy()
      resolve(exitStatus.done)
      // A question to a site that has gone silent would keep the process until it times out.
      setTimeout(() => process.exit(exitStatus.done), 500).unref()
    }
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, end)
  })
}
