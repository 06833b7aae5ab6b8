/** Finds what prevents this node from running a service's resources, apart from their own faults. */
import type { Obstacle } from "../../../core/step/obstacle.ts"
import { kindOf } from "../../../resources/kinds.ts"
import type { Resource } from "../../../resources/resource.ts"

export async function obstacleOf(all: readonly Resource[], one: Resource): Promise<Obstacle | undefined> {
  return isVisible(all, one) ? await one.obstacle() : undefined
}

/**
 * A program may be on a disk that an earlier resource mounts. Only a start shows whether it exists, so a
 * missing program is then treated as a failed start.
 */
export function isVisible(all: readonly Resource[], one: Resource): boolean {
  const earlier = all.slice(0, all.indexOf(one))
  return !kindOf(one.config).needsFiles || !earlier.some(({ config }) => kindOf(config).providesFiles)
}

export async function firstObstacle(all: readonly Resource[]): Promise<Obstacle | undefined> {
  let obstacle = await standingObstacle(all)
  // The address may be in use by the new owner, which must not hide the obstacle of a later resource.
  for (const resource of all)
    if (obstacle === undefined || obstacle.cause === "address-in-use")
      obstacle = (await obstacleOf(all, resource)) ?? obstacle
  return obstacle
}

export async function standingObstacle(all: readonly Resource[]): Promise<Obstacle | undefined> {
  let obstacle: Obstacle | undefined
  for (const resource of all) obstacle ??= await resource.standingObstacle?.()
  return obstacle
}
