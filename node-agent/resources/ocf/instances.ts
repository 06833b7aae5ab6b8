/** Finds OCF resources that their agent cannot tell apart. Only warns, because old files may have them. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { appliesTo } from "../../../protocol/configuration/scope.ts"
import { instanceOf, type OcfResource } from "./description.ts"

export function collidingInstances({ services, clones = [], nodes }: ClusterConfig): readonly string[] {
  const all = [...services, ...clones].flatMap((service) =>
    service.resources
      .filter((resource): resource is OcfResource => resource.kind === "ocf")
      .map((resource) => ({
        title: `resource ${resource.name} of service ${service.name}`,
        identity: identityOf(resource, service.name),
        nodes: nodes.filter((node) => service.nodes.includes(node.id) && appliesTo(resource, node)),
      })),
  )
  return all.flatMap(({ title, identity, nodes: own }, index) => {
    const other = all
      .slice(0, index)
      .find((each) => each.identity === identity && each.nodes.some((node) => own.includes(node)))
    return other === undefined
      ? []
      : `${other.title} and ${title} get the same ${identity}. Give one of them another \`instance\``
  })
}

/** iSCSILogicalUnit takes this many characters of the instance name as its default SCSI ID. */
const scsiIdLength = 16

function identityOf(resource: OcfResource, service: string): string {
  const instance = instanceOf(resource, service)
  return resource.agent === "ocf:heartbeat:iSCSILogicalUnit" && resource.parameters.scsi_id === undefined
    ? `SCSI ID "${instance.slice(0, scsiIdLength)}"`
    : `instance name "${instance}" for ${resource.agent}`
}
