/** Chooses the faults of a run. */
import { now } from "../../support/cluster/waiting.ts"
import { pick, type Scene, shuffled } from "./faults.ts"

/** A run of this many minutes or more goes on until each certain fault was drawn. */
export const fullRun = 30

export interface Drawing {
  /** A name that is listed twice is twice as likely. */
  readonly chosen: readonly string[]
  /** These take two of three turns until each has had one, because chance alone would leave some out. */
  readonly certain: readonly string[]
  readonly minutes: number
}

export function* drawn(
  scene: Pick<Scene, "random">,
  { chosen, certain, minutes }: Drawing,
): Iterable<string> {
  const end = now() + minutes * 60_000
  const due = [...shuffled(scene, certain)]
  for (let turn = 1; now() < end; turn++)
    yield (turn % 3 === 0 ? undefined : due.pop()) ?? pick(scene, chosen)
  if (minutes >= fullRun) yield* due
}
