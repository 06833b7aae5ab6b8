/** Admits a machine by the code that it shows, while `quorumbeat invite` or `init` waits for a new node. */

import { readFileSync } from "node:fs"
import { createInterface } from "node:readline"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { discoveryPort } from "../../../protocol/configuration/ports.ts"
import { type CodeKeys, readCode } from "../../host/joining/code.ts"
import { Responder } from "../../host/joining/discovery/responder.ts"
import type { JoinServer } from "../../host/joining/server.ts"
import { print } from "../../host/output.ts"

/** Whether the user can type here. The kernel stops a background job that reads from the terminal. */
export function canType(): boolean {
  if (!process.stdin.isTTY) return false
  const [, , group, , , foreground] =
    readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ") ?? []
  return group === foreground
}

export class CodeEntry {
  readonly #joinServer: JoinServer
  readonly #place: UdpAddress
  readonly #terminal: { close(): void } | undefined
  #responder: Responder | undefined

  /** `place` is the address of the join server. The user can enter a code at any time. */
  constructor(joinServer: JoinServer, place: UdpAddress) {
    this.#joinServer = joinServer
    this.#place = place
    if (!canType()) return
    const terminal = createInterface({ input: process.stdin })
    terminal.on("line", (line) => this.#typed(line))
    this.#terminal = terminal
  }

  /** Lets the machine with this code find the join server. Replaces any previous code. */
  admit({ search, secret }: CodeKeys): void {
    const { host, port } = this.#place
    this.#joinServer.know(search, secret)
    this.#responder?.close()
    this.#responder = new Responder({
      answer: ({ code }) => (code === search ? { is: "inviting", host, port } : undefined),
      unusable: (reason) =>
        print(
          `UDP ${discoveryPort}: ${reason}; the new machine cannot find this one, so use a token instead`,
        ),
    })
    print("waiting for the machine that shows this code")
  }

  close(): void {
    this.#terminal?.close()
    this.#responder?.close()
  }

  #typed(line: string): void {
    if (line.trim() === "") return
    const keys = readCode(line)
    if (keys.kind === "ok") this.admit(keys.value)
    else print(keys.error)
  }
}
