/** Finds the numbers that keep rising in a state, without knowing its fields. */

/** The highest value at each path, for example `node.links.peers.*.pings` or `node.recent.length`. */
export type Readings = ReadonlyMap<string, number>

/** The state of one agent, quorum device or arbiter. */
export interface Subject {
  readonly name: "node" | "device" | "arbiter"
  readonly state: unknown
  /** A number within an hour of one of these is a reading of that clock, and is left out. */
  readonly clocks: readonly number[]
}

/** Every number in a state. That includes the sizes of lists and maps, and the parts of a text such as an epoch. */
export function readNumbers({ name, state, clocks }: Subject): Readings {
  const readings = new Map<string, number>()
  for (const [path, value] of numbersIn(state, name)) {
    const isTime = clocks.some((clock) => Math.abs(value - clock) < 3_600_000)
    if (Number.isFinite(value) && !isTime) readings.set(path, Math.max(value, readings.get(path) ?? value))
  }
  return readings
}

function* numbersIn(value: unknown, path: string): Generator<readonly [string, number]> {
  if (typeof value === "number" || typeof value === "bigint") yield [path, Number(value)]
  else if (typeof value === "string" && /^\d+(\.\d+)*$/.test(value))
    for (const [index, part] of value.split(".").entries()) yield [`${path}.${index}`, Number(part)]
  else if (typeof value === "string") yield [`${path}.size`, Math.floor(value.length / sizeUnit)]
  else if (ArrayBuffer.isView(value)) yield [`${path}.size`, Math.floor(value.byteLength / sizeUnit)]
  else if (Array.isArray(value) || value instanceof Map || value instanceof Set) {
    const items = [...value.values()]
    yield [`${path}.length`, items.length]
    for (const item of items) yield* numbersIn(item, `${path}.*`)
  } else if (typeof value === "object" && value !== null) {
    const entries = Object.entries(value)
    yield [`${path}.fields`, entries.length]
    for (const [key, inner] of entries)
      yield* numbersIn(inner, `${path}.${/^[a-z]\w*$/i.test(key) ? key : "*"}`)
  }
}

/** Texts and bytes are measured in these units, so that one more digit in them is not taken for growth. */
const sizeUnit = 8

/** The highest value that any of the machines has at each path. */
export function highestOf(machines: readonly Readings[]): Readings {
  return new Map(machines.flatMap((readings) => [...readings]).sort(([, a], [, b]) => a - b))
}

/**
 * The paths whose value never fell from one round to the next and rose in every two rounds, each with its
 * mean rise per round.
 */
export function risingIn(readings: readonly Readings[]): ReadonlyMap<string, number> {
  const rising = new Map<string, number>()
  for (const path of readings[0]?.keys() ?? []) {
    const values = readings.map((round) => round.get(path) ?? Number.NaN)
    const riseSince = (back: number) => values.slice(back).map((value, at) => value - (values[at] ?? 0))
    if (riseSince(1).every((rise) => rise >= 0) && riseSince(2).every((rise) => rise > 0))
      rising.set(path, (riseSince(values.length - 1)[0] ?? 0) / (values.length - 1))
  }
  return rising
}
