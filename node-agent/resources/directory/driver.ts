import { broken } from "../../../protocol/assert.ts"
import type { Driver } from "../resource.ts"
import { checkDirectory } from "./check.ts"
import type { DirectoryResource } from "./description.ts"
import { Mirror } from "./mirror.ts"

export const directoryDriver: Driver<DirectoryResource> = {
  create: () => broken("a directory runs only with replicas (C16)"),
  replica: (config, context) => new Mirror(config, context),
  checkMachine: (config) => checkDirectory(config),
}
