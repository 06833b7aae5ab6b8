/** The driver for each kind of resource. The compiler enforces the same names as in `kinds.ts`. */
import { assert } from "../../protocol/assert.ts"
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { commandDriver } from "./command/driver.ts"
import { composeDriver } from "./compose/driver.ts"
import { directoryDriver } from "./directory/driver.ts"
import { dnsDriver } from "./dns/driver.ts"
import { ipDriver } from "./ip/driver.ts"
import type { KindName, KnownResource } from "./kinds.ts"
import { ocfDriver } from "./ocf/driver.ts"
import { portDriver } from "./port/driver.ts"
import { postgresqlDriver } from "./postgresql/driver.ts"
import type { Driver, PointerDriver } from "./resource.ts"
import { systemdDriver } from "./systemd/driver.ts"

type AnyDriver<Config> = Driver<Config> | PointerDriver<Config>

export const drivers = {
  command: commandDriver,
  compose: composeDriver,
  directory: directoryDriver,
  dns: dnsDriver,
  ip: ipDriver,
  ocf: ocfDriver,
  port: portDriver,
  postgresql: postgresqlDriver,
  systemd: systemdDriver,
} satisfies { readonly [Name in KindName]: AnyDriver<Extract<KnownResource, { kind: Name }>> }

/** The returned driver must only be used with this `config`. */
export function anyDriverOf(config: ResourceConfig): AnyDriver<ResourceConfig> {
  return drivers[(config as KnownResource).kind]
}

/** For one of a service's `resources`. */
export function driverOf(config: ResourceConfig): Driver<ResourceConfig> {
  const driver = anyDriverOf(config)
  assert("create" in driver, "a kind that is always a pointer is among the pointers of its service")
  return driver
}

/** For one of a service's `pointers`. */
export function pointerDriverOf(config: ResourceConfig): PointerDriver<ResourceConfig> {
  const driver = anyDriverOf(config)
  assert("pointer" in driver, "only some kinds have the key pointer")
  return driver
}
