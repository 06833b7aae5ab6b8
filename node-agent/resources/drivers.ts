/** The driver for each kind of resource. The compiler enforces the same names as in `kinds.ts`. */
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { commandDriver } from "./command/driver.ts"
import { ipDriver } from "./ip/driver.ts"
import type { KindName, KnownResource } from "./kinds.ts"
import { ocfDriver } from "./ocf/driver.ts"
import { postgresqlDriver } from "./postgresql/driver.ts"
import type { Driver } from "./resource.ts"
import { systemdDriver } from "./systemd/driver.ts"

export const drivers: { readonly [Name in KindName]: Driver<Extract<KnownResource, { kind: Name }>> } = {
  command: commandDriver,
  ip: ipDriver,
  ocf: ocfDriver,
  postgresql: postgresqlDriver,
  systemd: systemdDriver,
}

/** The returned driver must only be used with this `config`. */
export function driverOf(config: ResourceConfig): Driver<ResourceConfig> {
  return drivers[(config as KnownResource).kind]
}
