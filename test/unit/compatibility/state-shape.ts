/**
 * The shape of node states: the types of value seen at each place of a state, and the fields of its records.
 * Entries of maps and lists share one place. Variants of a union, which differ in `kind`, have a place each.
 */
export type Shape = ReadonlyMap<string, Part>

interface Part {
  readonly types: Set<string>
  /** Fields that always have a value. */
  readonly fields: Set<string>
  /** All fields, those without a value included. */
  readonly names: Set<string>
}

/** The differences between `state` and `shape`. Places that `shape` does not have are ignored, except variants. */
export function misfits(state: unknown, shape: Shape): readonly string[] {
  const own = new ShapeBuilder()
  own.add(state)
  return [...own.shape].flatMap(([place, { types, fields, names }]) => {
    const expected = shape.get(place)
    if (expected === undefined) return isVariant(place, shape) ? [`${place}: no such variant`] : []
    return [
      ...[...expected.fields]
        .filter((each) => !fields.has(each))
        .map((each) => `${place}.${each} is missing`),
      ...[...names].filter((each) => !expected.names.has(each)).map((each) => `${place}.${each} is unknown`),
      ...[...types].filter((each) => !expected.types.has(each)).map((each) => `${place} is a ${each}`),
    ]
  })
}

function isVariant(place: string, shape: Shape): boolean {
  const union = /^(.*)\(\S+\)$/.exec(place)?.[1]
  return union !== undefined && [...shape.keys()].some((each) => each.startsWith(`${union}(`))
}

export class ShapeBuilder {
  readonly #shape = new Map<string, Part>()

  get shape(): Shape {
    return this.#shape
  }

  add(state: unknown): void {
    this.#add("state", state)
  }

  #add(place: string, value: unknown): void {
    if (value === undefined) return
    if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
      this.#note(place, value.constructor.name, {})
      for (const entry of value.values()) this.#add(`${place}[]`, entry)
      return
    }
    if (typeof value !== "object" || value === null || value instanceof Uint8Array) {
      this.#note(place, value instanceof Uint8Array ? "bytes" : typeof value, {})
      return
    }
    const { kind } = value as { readonly kind?: unknown }
    const own = typeof kind === "string" ? `${place}(${kind})` : place
    this.#note(own, "record", value)
    for (const [name, each] of Object.entries(value)) this.#add(`${own}.${name}`, each)
  }

  #note(place: string, type: string, record: object): void {
    const names = Object.keys(record)
    const hasValue = (name: string) => (record as Readonly<Record<string, unknown>>)[name] !== undefined
    const known = this.#shape.get(place)
    if (known === undefined) {
      const fields = new Set(names.filter(hasValue))
      this.#shape.set(place, { types: new Set([type]), fields, names: new Set(names) })
      return
    }
    known.types.add(type)
    for (const name of names) known.names.add(name)
    for (const field of known.fields) if (!hasValue(field)) known.fields.delete(field)
  }
}
