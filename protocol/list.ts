import * as v from "valibot"

/**
 * An array of at most `max` elements. A longer one is refused before its elements are validated, because a
 * document may have thousands of them and each may be expensive to check.
 */
export function listOf<Item extends v.GenericSchema>(item: Item, max: number) {
  const list = v.pipe(v.array(item), v.readonly())
  const tooLong = v.pipe(
    v.array(v.unknown()),
    v.maxLength(max),
    v.transform((): readonly v.InferOutput<Item>[] => []),
  )
  return v.lazy((input) => (Array.isArray(input) && input.length > max ? tooLong : list))
}
