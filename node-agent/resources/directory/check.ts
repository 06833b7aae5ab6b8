/** Checks whether this machine can mirror a directory, before the cluster starts it. Changes nothing. */
import { driverProblem } from "../drbd/commands.ts"
import type { MachineCheck } from "../resource.ts"
import type { DirectoryResource } from "./description.ts"
import { storageProblem } from "./image.ts"

export async function checkDirectory({ images }: DirectoryResource): Promise<MachineCheck> {
  const problems = [await driverProblem(), storageProblem(images)]
  return { problems: problems.filter((each) => each !== undefined), warnings: [] }
}
