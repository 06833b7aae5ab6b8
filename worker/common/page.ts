/** Pagination. The `next` value of a page is the `after` value for the following page. */
export interface PageQuery {
  /** Empty for the first page. */
  readonly after: string
  readonly limit: number
}

/** The cursor of the following page. A page that is not full is the last one. */
export function nextOf<T>(
  page: readonly T[],
  limit: number,
  cursorOf: (last: T) => string,
): string | undefined {
  const last = page.at(-1)
  return last === undefined || page.length < limit ? undefined : cursorOf(last)
}

/** One page of a short list, sorted by id. */
export function pageById<T extends { readonly id: string }>(
  list: readonly T[],
  { after, limit }: PageQuery,
): { readonly page: readonly T[]; readonly next: string | undefined } {
  const page = list
    .filter(({ id }) => id > after)
    .toSorted((a, b) => (a.id < b.id ? -1 : 1))
    .slice(0, limit)
  return { page, next: nextOf(page, limit, ({ id }) => id) }
}

/** A position in a list sorted by time, where several entries can have the same timestamp. */
export interface TimeCursor {
  readonly time: number
  readonly id: string
}

export function formatTimeCursor({ time, id }: TimeCursor): string {
  return `${time}_${id}`
}

/** `undefined` for the first page, and for an invalid cursor. */
export function readTimeCursor(after: string): TimeCursor | undefined {
  const [, time, id] = /^(\d{1,15})_(.{1,200})$/.exec(after) ?? []
  return id === undefined ? undefined : { time: Number(time), id }
}
