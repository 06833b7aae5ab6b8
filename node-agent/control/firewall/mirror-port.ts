/** Finds the rules of this node's firewall that keep the other node from a mirror's port. */
import type { ClusterConfig, NodeConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { mirrorOf } from "../../resources/directory/mirror-of.ts"
import type { Ruleset } from "./ruleset.ts"

export interface ClosedMirror {
  readonly text: string
  /** Opens the port. */
  readonly command: string
}

export function closedMirrorPort(
  { nodes }: ClusterConfig,
  self: NodeConfig,
  service: ServiceConfig,
  { blocksOf }: Pick<Ruleset, "blocksOf">,
): readonly ClosedMirror[] {
  const { port } = mirrorOf(service) ?? {}
  const peer = nodes.find(({ id }) => id !== self.id && service.nodes.includes(id))
  const [destination, source] = [self, peer].map((node) => node?.links[0]?.host.split("%")[0])
  if (port === undefined || !service.nodes.includes(self.id) || !destination || !source) return []
  return blocksOf({ protocol: "tcp", source, destination, port, device: undefined }).map(
    ({ name, command }) => ({
      text: `${name} on ${self.name} drops TCP ${port} from ${peer?.name}, which the mirror of ${service.name} needs`,
      command,
    }),
  )
}
