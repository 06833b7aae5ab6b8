/** Agents of the Open Cluster Framework. Those for DRBD and Redis can also run with replicas (SPEC C16). */

import { programQuota } from "../program-pointer.ts"
import type { Driver, PointerDriver } from "../resource.ts"
import { OcfAgent, ocfPointer } from "./agent.ts"
import { checkOcf } from "./check.ts"
import type { OcfResource } from "./description.ts"
import { replicatedDisk } from "./description.ts"
import { OwnDrbd } from "./drbd.ts"
import { createRedis } from "./redis.ts"

export const ocfDriver: Driver<OcfResource> & PointerDriver<OcfResource> = {
  pointer: (config, context) => ocfPointer(config, context),
  quota: (config) => programQuota(config, config.agent),
  create: (config, context) => new OcfAgent(config, context),
  replica: (config, context) =>
    config.agent === replicatedDisk ? new OwnDrbd(config, context) : createRedis(config, context),
  checkMachine: (config, service) => checkOcf(config, service),
}
