/** Creates a resource of the configured kind. */

import { assert } from "../../protocol/assert.ts"
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { createCommand } from "./command/driver.ts"
import { IpResource } from "./ip/driver.ts"
import type { KnownResource } from "./kinds.ts"
import { createOcf } from "./ocf/agent.ts"
import type { Resource, ResourceContext } from "./resource.ts"
import { SystemdResource } from "./systemd/driver.ts"

export function createResource(resource: ResourceConfig, context: ResourceContext): Resource {
  const config = resource as KnownResource
  assert(config.kind !== "postgresql", "it is a resource with replicas (C16), which a keeper has created")
  switch (config.kind) {
    case "command":
      return createCommand(config, context)
    case "ocf":
      return createOcf(config, context)
    case "systemd":
      return new SystemdResource(config, context)
    case "ip":
      return new IpResource(config, context)
  }
}
