import { existsSync } from "node:fs"
import { dirname } from "node:path"
import type { Driver } from "../../../node-agent/resources/resource.ts"
import type { LockFileResource } from "./description.ts"

/** The tests of the description run no service, so they need only the check of the machine. */
export const lockFileDriver: Pick<Driver<LockFileResource>, "checkMachine"> = {
  checkMachine: async ({ path }) => ({
    problems: existsSync(dirname(path)) ? [] : [`${dirname(path)} does not exist`],
    warnings: [],
  }),
}
