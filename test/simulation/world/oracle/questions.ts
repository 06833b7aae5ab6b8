/** LN13: each answer belongs to its question. The simulated control process answers with the question's text. */

import type { Host } from "../../../../node-agent/simulation/machine.ts"
import type { Answer } from "../world.ts"
import type { Violated } from "./oracle.ts"

export class Questions {
  /** The text of each open question, by the operator's request. */
  readonly #open = new Map<number, string>()
  readonly #violated: Violated

  constructor(violated: Violated) {
    this.#violated = violated
  }

  asked(request: number, text: string): void {
    this.#open.set(request, text)
  }

  answered(host: Host, { request, result }: Answer, now: number): void {
    const text = this.#open.get(request)
    this.#open.delete(request)
    if (text !== undefined && result.kind === "done" && result.message !== text)
      this.#violated(now, "LN13", `node ${host.id} asked "${text}" and got the answer to "${result.message}"`)
  }
}
