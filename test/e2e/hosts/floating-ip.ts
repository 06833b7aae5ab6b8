/** A pair whose pointer is the Hetzner recipe of docs/how-to/set-up/clouds.md, with the real `hcloud` and a local mock. */
import { once } from "node:events"
import { readFileSync, writeFileSync } from "node:fs"
import { createServer, type IncomingMessage, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { json } from "node:stream/consumers"
import { afterAll, beforeAll, expect } from "vitest"
import { timeout, useLab } from "../lab.ts"
import { operatorOf } from "../rehearse/operator.ts"

export const token = "s3cret".padEnd(64, "0")
const nodes = ["a1", "a2"]

interface Assignment {
  readonly node: string
  /** The program that sent it has gone. */
  isAbandoned: boolean
  apply(): void
}

class MockApi {
  /** `slow`: assignments are held until the test applies them. */
  mode: "up" | "slow" | "down" | "read-only" = "up"
  holder: string | undefined
  readonly held: Assignment[] = []
  readonly server = createServer((request, response) => void this.#answer(request, response))

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const send = (status: number, body: object): void =>
      void response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body))
    const refuse = (status: number, code: string): void => send(status, { error: { code, message: code } })
    const { pathname, searchParams } = new URL(request.url ?? "", "http://mock")
    const idOf = (node: string | null | undefined) => nodes.indexOf(node ?? "") + 1 || null
    const action = { id: 1, command: "assign_floating_ip", status: "success", progress: 100 }
    if (request.headers.authorization !== `Bearer ${token}`) return refuse(401, "unauthorized")
    if (this.mode === "down") return refuse(503, "unavailable")
    if (this.mode === "read-only" && request.method !== "GET") return refuse(403, "token_readonly")
    switch (pathname) {
      case "/floating_ips/4711":
        // The probe must change nothing.
        if (request.method === "PUT" && JSON.stringify(await json(request)) !== "{}")
          return refuse(400, "invalid_input")
        return send(200, {
          floating_ip: { id: 4711, ip: "203.0.113.7", type: "ipv4", server: idOf(this.holder) },
        })
      case "/servers":
        return send(200, {
          servers: [{ id: idOf(searchParams.get("name")), name: searchParams.get("name") }],
        })
      case "/actions":
        return send(200, { actions: [action] })
      case "/floating_ips/4711/actions/assign": {
        const { server } = (await json(request)) as { readonly server: number }
        const node = nodes[server - 1] ?? ""
        const apply = (): void => {
          this.holder = node
          send(201, { action })
        }
        if (this.mode === "up") return apply()
        const assignment = { node, apply, isAbandoned: false }
        response.on("close", () => (assignment.isAbandoned = true))
        return void this.held.push(assignment)
      }
      default:
        return refuse(404, "not_found")
    }
  }
}

export function useFloatingIp(name: string, hasProbe = false) {
  const api = new MockApi()
  beforeAll(() => once(api.server.listen(0, "127.0.0.1"), "listening").then(() => undefined))
  afterAll(() => void api.server.close().closeAllConnections())
  const lab = useLab({ name, sites: [{ name: "a", nodes }], hasWitness: true, profile: "relaxed" })
  const { run } = operatorOf(lab)
  let version = 1
  let original: string | undefined

  async function healthy(): Promise<void> {
    const complaints = async () =>
      (await Promise.all(lab.cluster.agents.map((each) => each.complaints()))).flat()
    await expect.poll(complaints, { timeout: 2 * timeout }).toEqual([])
  }

  function pointerTable(directory: string): string {
    const page = readFileSync(join(import.meta.dirname, "../../../docs/how-to/set-up/clouds.md"), "utf8")
    const recipe = page.slice(page.indexOf("A floating IP at Hetzner Cloud\n"))
    const [program, tokenFile] = [join(directory, "floating"), join(directory, "hetzner.token")]
    writeFileSync(program, /#!\/bin\/sh[^`]*/.exec(recipe)?.[0] ?? "", { mode: 0o755 })
    writeFileSync(tokenFile, token)
    const endpoint = `http://127.0.0.1:${(api.server.address() as AddressInfo).port}`
    const probe = hasProbe ? `probe = ["${program}", "may-assign"]\nmonitor_interval_ms = 1000\n` : ""
    return `[[service.resource]]
kind = "command"
name = "hetzner"
pointer = true
start = ["${program}", "assign"]
monitor = ["${program}", "is-here"]
${probe}start_timeout_ms = 120000
environment = { FLOATING_IP = "4711", TOKEN_FILE = "${tokenFile}", HCLOUD_ENDPOINT = "${endpoint}" }
`
  }

  /** Adds or removes the pointer in a live change. Returns what the command printed. */
  async function configure(hasPointer: boolean): Promise<string> {
    const { configFile, directory } = lab.cluster.layout
    original ??= readFileSync(configFile, "utf8")
    version += 1
    const file = join(directory, "next.toml")
    const text = original.replace(/^version = 1$/m, `version = ${version}`)
    writeFileSync(file, hasPointer ? `${text}\n${pointerTable(directory)}` : text)
    const { status, output } = await run("a1", `config apply ${file} --yes`)
    expect(status, output).toBe(0)
    return output
  }

  return { api, lab, run, healthy, configure }
}
