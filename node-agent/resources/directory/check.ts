/** Checks whether this machine can mirror a directory, before the cluster starts it. Changes nothing. */
import { existsSync } from "node:fs"
import { reasonOf } from "../../../protocol/result.ts"
import { driverProblem } from "../drbd/commands.ts"
import type { MachineCheck } from "../resource.ts"
import type { DirectoryResource } from "./description.ts"
import { dataImage, kernelProblem, storageProblem } from "./image.ts"
import { ownerMismatches, ownersManual } from "./owners.ts"
import { mountPoints, placeProblem, roomProblem } from "./survey.ts"

export async function checkDirectory({
  images,
  paths,
  size,
  owners = [],
}: DirectoryResource): Promise<MachineCheck> {
  // With an image, the paths may be mounted from it, and a node that cannot grow it still runs the service.
  const checks = existsSync(dataImage(images))
    ? []
    : [roomProblem(images, size), ...paths.map((path) => placeProblem(path, mountPoints()))]
  const found = await Promise.all(checks.map((check) => check.catch(reasonOf)))
  const problems = [kernelProblem(), await driverProblem(), storageProblem(images), ...found]
  for (const { text, command } of await ownerMismatches(owners))
    problems.push(`${text}. Run ${command}: see ${ownersManual}`)
  return { problems: problems.filter((problem) => problem !== undefined), warnings: [] }
}
