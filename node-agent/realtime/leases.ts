/** The lease files of this node's services, from the start and through live changes (SPEC H5, H21). */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { ServiceName } from "../../protocol/units.ts"
import type { ActiveConfiguration } from "../control/active-configuration.ts"
import {
  closeLeases,
  createRuntimeDirectory,
  LeaseFiles,
  type LeaseFilesOptions,
  leasedServices,
} from "../host/files/lease.ts"
import type { AgentOptions } from "./launch.ts"

/** First closes the files that a previous agent has left. */
export function createLeaseFiles(
  { runtimeDirectory: directory, self, native }: AgentOptions,
  active: ActiveConfiguration,
  changed: LeaseFilesOptions["changed"],
): LeaseFiles {
  let selfFencing: ReadonlySet<ServiceName>
  const isFence = (service: ServiceName): boolean => selfFencing.has(service)
  const follow = ({ services }: ClusterConfig): void => {
    selfFencing = new Set(services.filter(({ proof }) => proof.kind === "self-lease").map(({ name }) => name))
  }
  active.derive(
    ({ config }) => follow(config),
    (_, { config }) => follow(config),
  )
  createRuntimeDirectory(directory)
  return active.derive(
    ({ config }) => {
      const services = leasedServices(config, self)
      closeLeases(directory, services)
      return new LeaseFiles({ directory, services, native, isFence, changed })
    },
    (files, { config }) => files.configure(leasedServices(config, self)),
  )
}
