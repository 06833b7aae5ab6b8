/**
 * The location of a cluster's object. The platform creates an object near the first request for it, or in the
 * region that this request specifies, and never moves it. A jurisdiction is part of an object's identity.
 */
import type { Jurisdiction, Location } from "../../protocol/witness/place.ts"

export interface Place {
  /** Name of the object: the name of the cluster, with a number if the cluster has moved. */
  readonly object: string
  readonly jurisdiction?: Jurisdiction | undefined
  /** The requested region. */
  readonly location?: Location | undefined
  /** Airport code of the data centre that first requested the object. Without a region, it is near there. */
  readonly near?: string | undefined
}

/** The place of a registered cluster. While the cluster moves, `next` is its destination. */
export interface KnownPlace extends Place {
  readonly next?: Place | undefined
}

/** A readable description, for example `weur, jurisdiction eu`. `undefined` if nothing is known. */
export function describePlace({ location, near, jurisdiction }: Place): string | undefined {
  const where = location ?? (near === undefined ? undefined : `near ${near}`)
  const parts = [where, jurisdiction && `jurisdiction ${jurisdiction}`].filter((part) => part !== undefined)
  return parts.length === 0 ? undefined : parts.join(", ")
}

/** The place after a move from `place`. */
export function movedFrom(place: Place, next: Omit<Place, "object">): Place {
  const [cluster = "", moves = "0"] = place.object.split("@")
  return { object: `${cluster}@${Number(moves) + 1}`, ...next }
}
