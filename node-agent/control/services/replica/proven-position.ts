/** The last look at the data before a promotion. It may have been exchanged meanwhile (SPEC RS37.3). */
import { reaches } from "../../../core/replicated/in-sync.ts"
import type { Position } from "../../../core/step/replica.ts"
import type { ReplicaResource } from "../../../resources/replica.ts"
import { failedIn } from "../../../resources/resource.ts"

/** Throws if the data does not reach `needed`. Changes nothing. */
export async function provenPosition(replica: ReplicaResource, needed: Position): Promise<Position> {
  const position = await replica.position().catch(failedIn("position"))
  if (!reaches(position, needed))
    throw new Error("its data lacks writes that it had before, so the agent does not promote it")
  return position
}
