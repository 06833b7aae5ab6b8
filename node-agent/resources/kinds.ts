/**
 * Every kind of resource, by the value of the key `kind`. This file and the descriptions are pure, so the
 * Worker, the simulator and the real-time process can load them without a driver.
 */
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { type ConfigOf, type Kind, type Kinds, kindIn } from "../../protocol/configuration/kind.ts"
import { command } from "./command/description.ts"
import { compose } from "./compose/description.ts"
import { directory } from "./directory/description.ts"
import { dns } from "./dns/description.ts"
import { ip } from "./ip/description.ts"
import { ocf } from "./ocf/description.ts"
import { port } from "./port/description.ts"
import { postgresql } from "./postgresql/description.ts"
import { systemd } from "./systemd/description.ts"

export const kinds = {
  command,
  ocf,
  systemd,
  postgresql,
  ip,
  port,
  dns,
  directory,
  compose,
} satisfies Kinds

export type KindName = keyof typeof kinds

/** A resource with the fields of its kind. The parser returns no others. */
export type KnownResource = {
  [Name in KindName]: ConfigOf<(typeof kinds)[Name]> & { readonly kind: Name }
}[KindName]

export function kindOf(resource: Pick<ResourceConfig, "kind">): Kind {
  return kindIn(kinds, resource)
}
