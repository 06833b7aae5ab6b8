/** Works through a long history in slices, because the same thread starts and stops the services. */
import { setImmediate as yieldToOthers } from "node:timers/promises"

/** So many entries take about a millisecond to parse. */
const sliceLength = 500

export async function* inSlices<T>(items: readonly T[]): AsyncGenerator<readonly T[]> {
  for (let first = 0; first < items.length; first += sliceLength) {
    yield items.slice(first, first + sliceLength)
    if (items.length > sliceLength) await yieldToOthers()
  }
}
