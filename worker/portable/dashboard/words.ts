/** Formats durations and other small values for the pages. */

/** `4 s ago`, in the largest unit that gives a value of at least 2. */
export function agoText(at: number, now: number): string {
  return `${sinceText(at, now)} ago`
}

/** `4 s`, rounded like `agoText`. */
export function sinceText(at: number, now: number): string {
  const seconds = Math.max(Math.round((now - at) / 1_000), 0)
  if (seconds < 120) return `${seconds} s`
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`
  if (seconds < 172_800) return `${Math.round(seconds / 3_600)} h`
  return `${Math.round(seconds / 86_400)} days`
}

const units = [
  ["d", 86_400],
  ["h", 3_600],
  ["min", 60],
  ["s", 1],
] as const

/** `45 s`, `1 h 30 min` or `7 d`: the largest unit, and the next one unless it is zero. */
export function durationText(ms: number): string {
  if (ms > 0 && ms < 1_000) return `${Math.round(ms)} ms`
  const seconds = Math.max(Math.round(ms / 1_000), 0)
  const index = units.findIndex(([, size]) => seconds >= size)
  const [[unit, size] = ["s", 1], next] = units.slice(index)
  const rest = next === undefined ? 0 : Math.floor((seconds % size) / next[1])
  return `${Math.floor(seconds / size)} ${unit}${rest === 0 ? "" : ` ${rest} ${next?.[0]}`}`
}

/** `1 attempt` or `3 attempts`. */
export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`
}

export function milliseconds(value: number | undefined): string {
  return value === undefined ? "-" : `${value < 10 ? value.toFixed(2) : Math.round(value)} ms`
}

export function percent(value: number | undefined): string {
  return value === undefined ? "-" : `${value} %`
}

/** The remark that names the current addresses of a service, if they depend on its node. */
export function addressWords(
  all: readonly { readonly service: string; readonly addresses: readonly string[] }[] | undefined,
  service: string,
): readonly string[] {
  const found = all?.find((each) => each.service === service)
  return found === undefined ? [] : [`address ${found.addresses.join(", ")}`]
}
