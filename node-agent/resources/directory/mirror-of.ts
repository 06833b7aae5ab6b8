/** Lets commands find mirrored directories in a configuration. Pure. */
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import type { DirectoryResource } from "./description.ts"

export const mirrorKind = "directory"

export function mirrorsIn(resources: readonly ResourceConfig[]): readonly DirectoryResource[] {
  return resources.filter((resource): resource is DirectoryResource => resource.kind === mirrorKind)
}

export function mirrorOf(
  service: { readonly resources: readonly ResourceConfig[] } | undefined,
): DirectoryResource | undefined {
  return mirrorsIn(service?.resources ?? [])[0]
}
