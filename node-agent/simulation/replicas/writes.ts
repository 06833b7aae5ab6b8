/** The data of an instance: a chain of writes, each with the activation that made it. */

export interface Write {
  readonly epoch: string
  /** Of the database: the epoch of its first write. */
  readonly identity: string
  /** Number of writes up to this one. */
  readonly length: number
  readonly before: Write | undefined
}

export type Data = Write | undefined

export const lengthOf = (data: Data): number => data?.length ?? 0

export function written(data: Data, epoch: string): Write {
  return { epoch, identity: data?.identity ?? epoch, length: lengthOf(data) + 1, before: data }
}

/** Whether `data` contains all of `part`. */
export function contains(data: Data, part: Data): boolean {
  return cutTo(data, lengthOf(part)) === part
}

/** The common prefix of both. */
export function common(a: Data, b: Data): Data {
  const length = Math.min(lengthOf(a), lengthOf(b))
  let left = cutTo(a, length)
  let right = cutTo(b, length)
  while (left !== right) [left, right] = [left?.before, right?.before]
  return left
}

export function cutTo(data: Data, length: number): Data {
  let rest = data
  while (lengthOf(rest) > length) rest = rest?.before
  return rest
}
