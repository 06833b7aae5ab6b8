/**
 * Shortens runs of similar JSON texts (SPEC R18), such as one message for each of 32 services.
 *
 * A text is cut into fields at its quotes, and stated by the fields in which it differs from the text before.
 * No field contains a quote, so quotes also separate the result. Each text begins with a header:
 *
 *   =N    its N fields follow
 *   3,7   these fields follow, and the others are those of the text before
 *   empty as in the header before
 */
import { frameLimits, type OrderedMessage } from "../../../protocol/frames/frame.ts"
import { tokenLists } from "../../../protocol/frames/token.ts"

const quote = '"'

/** One part for each text. The first parts can be read without the rest. */
function* shortened(texts: readonly string[]): Generator<string> {
  let before: readonly string[] = []
  let places: readonly number[] = []
  for (const text of texts) {
    const fields = text.split(quote)
    const differing = fields.flatMap((field, place) => (field === before[place] ? [] : [place]))
    if (fields.length !== before.length) {
      places = []
      yield `=${fields.length}${quote}${text}`
    } else {
      const isAsBefore = differing.every((place) => places.includes(place))
      if (!isAsBefore) places = differing
      yield [isAsBefore ? "" : places.join(), ...places.map((place) => fields[place])].join(quote)
    }
    before = fields
  }
}

export function pack(texts: readonly string[]): string {
  return [...shortened(texts)].join(quote)
}

/** The texts; undefined if `packed` is malformed or has more than `most` of them. */
export function unpack(packed: string, most: number): readonly string[] | undefined {
  const input = packed.split(quote)
  const texts: string[] = []
  let fields: string[] = []
  let places: readonly number[] = []
  for (let at = 0; at < input.length;) {
    const header = input[at++] ?? ""
    if (texts.length === most || !/^(=\d+|\d+(,\d+)*|)$/.test(header)) return undefined
    if (header.startsWith("=")) {
      const end = at + Number(header.slice(1))
      ;[fields, places, at] = [input.slice(at, end), [], end]
    } else if (header !== "") places = header.split(",").map(Number)
    if (at + places.length > input.length || places.some((place) => place >= fields.length)) return undefined
    for (const place of places) fields[place] = input[at++] ?? ""
    texts.push(fields.join(quote))
  }
  return texts
}

/** No message begins like this. */
const packMark = "pack "

/** Messages in one pack. */
const packedMax = 64

/**
 * A pack never brings the undelivered messages beyond this many bytes. They may end up in a report, which has
 * to fit without being packed if an older agent joins.
 */
const undeliveredBytesMax = 4096

/** One entry of the token that stands for several messages with consecutive numbers. */
interface Pack {
  readonly entry: OrderedMessage
  readonly count: number
}

/** Packs the first `waiting` messages that fit beside the `carried` entries; undefined if none does. */
export function packMessages(
  waiting: readonly OrderedMessage[],
  undelivered: readonly OrderedMessage[],
  carried: readonly OrderedMessage[],
): Pack | undefined {
  const [first] = waiting
  if (first === undefined || carried.length >= frameLimits.messages) return undefined
  const framing = [...carried, { ...first, payload: "" }]
  const room = framing.reduce(
    (left, entry) => left - tokenLists.messages.size(entry),
    tokenLists.messages.bytes,
  )
  const payloads = waiting.slice(0, packedMax).map(({ payload }) => payload)
  const parts: string[] = []
  let length = packMark.length - quote.length
  let bytes = undelivered.reduce((sum, { payload }) => sum + payload.length, 0)
  for (const part of shortened(payloads)) {
    length += quote.length + part.length
    bytes += payloads[parts.length]?.length ?? 0
    if (length > room || bytes > undeliveredBytesMax) break
    parts.push(part)
  }
  if (parts.length === 0) return undefined
  return { entry: { ...first, payload: packMark + parts.join(quote) }, count: parts.length }
}

/** The messages that an entry of the token stands for. */
export function messagesIn(entry: OrderedMessage): readonly OrderedMessage[] {
  const { seq, origin, payload } = entry
  const payloads = payload.startsWith(packMark)
    ? unpack(payload.slice(packMark.length), packedMax)
    : undefined
  return payloads?.map((each, index) => ({ seq: seq + index, origin, payload: each })) ?? [entry]
}
