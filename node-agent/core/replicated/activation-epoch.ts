/**
 * The epoch of an activation, `mandate.voice.ring.message` (SPEC S9): the fencing token that a
 * service gets when it starts.
 *
 * Messages, files and hooks carry it as text. Only this file reads that text.
 */
import { type Epoch, epoch } from "../../../protocol/units.ts"

/** The epoch of the ticket that the activation was assigned under; 0 if the ticket needs no votes. */
export function ticketEpochIn(activation: string): Epoch {
  const end = activation.indexOf(".")
  return epoch(Number(end < 0 ? activation : activation.slice(0, end)))
}

/** One to eight numbers separated by dots. An epoch file may hold numbers of up to 20 digits. */
export function isActivationEpoch(text: string): boolean {
  return /^\d{1,20}(\.\d{1,20}){0,7}$/.test(text)
}

/** Negative if `a` is lower. Compares number by number from the left; a missing number is treated as 0. */
export function compareActivations(a: string, b: string): number {
  if (a === b) return 0
  const left = numbersOf(a)
  const right = numbersOf(b)
  for (let index = 0; index < Math.max(left.length, right.length); index += 1) {
    const one = left[index] ?? 0n
    const other = right[index] ?? 0n
    if (one !== other) return one < other ? -1 : 1
  }
  return 0
}

/** A string that is not an epoch has no numbers, so it sorts lowest. */
function numbersOf(activation: string): readonly bigint[] {
  return isActivationEpoch(activation) ? activation.split(".").map(BigInt) : []
}
