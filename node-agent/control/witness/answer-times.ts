/** How long the witness's last answers took, for `quorumbeat doctor`. */
import { type AdjustedInstant, elapsed } from "../../../protocol/units.ts"

/** Five minutes of keepalives. */
const answersKept = 10

export class AnswerTimes {
  /** The newest last. */
  #answers: readonly { readonly arrived: AdjustedInstant; readonly took: number }[] = []

  /** Posts that were waiting together count as one, because one outage delays all of them. */
  note(sent: AdjustedInstant, arrived: AdjustedInstant): void {
    const took = Math.ceil(elapsed(sent, arrived))
    const last = this.#answers.at(-1)
    this.#answers =
      last !== undefined && sent < last.arrived
        ? this.#answers.with(-1, { ...last, took: Math.max(last.took, took) })
        : [...this.#answers, { arrived, took }].slice(-answersKept)
  }

  /** In ms. */
  get slowestFirst(): readonly number[] {
    return this.#answers.map(({ took }) => took).sort((a, b) => b - a)
  }
}
