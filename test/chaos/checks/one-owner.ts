/**
 * Two nodes never answer for one service. An answer may be late, so only the order of questions and answers counts as
 * proof: a node served after another one if it was asked after that one's answer had arrived.
 */
import { type CheckOf, Finding } from "../check.ts"
import type { Answer } from "../clients/clients.ts"
import { clockTime } from "../scene.ts"

/** Time in ms in which no service changes its node three times. */
const span = 1_000
/** Time in ms by which the records of two clients may be apart. */
const lookBack = 10_000

export const oneOwner: CheckOf = ({ plan, clients }) => {
  const seen = new Map<string, number>()
  const look = (): void => {
    for (const { name } of plan.services) {
      const all = clients.all(name)
      const from = (all[seen.get(name) ?? 0]?.at ?? Number.POSITIVE_INFINITY) - lookBack
      seen.set(name, all.length)
      const proof = overlapIn(all.slice(all.findLastIndex(({ at }) => at < from) + 1))
      if (proof !== undefined) throw new Finding(`two nodes answer for ${name}`, proof.map(describe))
    }
  }
  return { watch: look, end: look }
}

/**
 * Answers that prove an overlap: a node serves under the same epoch before and after another one, or two nodes take turns
 * faster than a service can move there, back and there again.
 */
export function overlapIn(answers: readonly Answer[]): readonly Answer[] | undefined {
  if (answers.every(({ node }) => node === answers[0]?.node)) return undefined
  const byArrival = answers.toSorted((one, other) => one.at - other.at)
  const byNode = Map.groupBy(byArrival, ({ node }) => node)
  const next = (node: string, { at }: Answer): Answer | undefined =>
    firstAskedAfter(byNode.get(node) ?? [], at)
  for (const first of byArrival)
    for (const other of byNode.keys()) {
      const second = other === first.node ? undefined : next(other, first)
      const third = second && next(first.node, second)
      if (second === undefined || third === undefined) continue
      if (first.epoch !== undefined && first.epoch === third.epoch) return [first, second, third]
      const fourth = next(other, third)
      if (fourth !== undefined && fourth.at - first.sent < span) return [first, second, third, fourth]
    }
  return undefined
}

/** `answers` are in the order of arrival. One that was asked for after `time` has also arrived after it. */
function firstAskedAfter(answers: readonly Answer[], time: number): Answer | undefined {
  let [low, high] = [0, answers.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if ((answers[middle]?.at ?? 0) > time) high = middle
    else low = middle + 1
  }
  while (low < answers.length && (answers[low]?.sent ?? 0) <= time) low++
  return answers[low]
}

function describe({ node, epoch, sent, at, location }: Answer): string {
  const who = epoch === undefined ? node : `${node} (epoch ${epoch})`
  return `${clockTime(sent)} the client at ${location} asks, and ${who} answers after ${(at - sent).toFixed(0)} ms`
}
