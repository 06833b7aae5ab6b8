/** Finds two nodes with the same BMC address or plug, of which one must be wrong (SPEC S42.6). */
import { canonicalJson } from "../../../protocol/canonical.ts"
import type { FenceDevice } from "../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { readSecrets, type Target } from "./agent.ts"
import type { NamedNodes } from "./installed.ts"

/** Parameters that never select a machine. */
const incidental = /passw|^(login|username|community|delay)$|_(timeout|wait)$/

/** The name of another node for which the same machine would be turned off. */
export function sameMachineAs(
  {
    fences = [],
    nodes,
  }: { readonly fences?: readonly FenceDevice[] | undefined; readonly nodes: NamedNodes },
  device: FenceDevice,
  node: NodeId,
  target: Target,
): string | undefined {
  const own = nodes.find(({ id }) => id === node)
  const machine = machineOf(device, node, target.plug)
  // Guests may share the power of their host as a last resort.
  const isFallback = fences.some((each) => each.level < device.level && entryOf(each, node))
  if (machine === undefined || isFallback || (target.nodename && !target.plug)) return undefined
  // Sites may reuse the same private addresses.
  const others = nodes.filter(({ id, site }) => id !== node && site === own?.site)
  return others.find(({ id }) => fences.some((each) => machineOf(each, id) === machine))?.name
}

function entryOf({ nodes }: FenceDevice, id: NodeId): FenceDevice["nodes"][number] | undefined {
  return nodes.find(({ node }) => node === id)
}

/** Undefined if unknown. Secrets that may select the machine can differ from node to node. */
function machineOf(device: FenceDevice, node: NodeId, own = entryOf(device, node)?.plug): string | undefined {
  if (entryOf(device, node) === undefined) return undefined
  const secrets = readSecrets(device)
  if (secrets.kind === "ok" && Object.keys(secrets.value).some((key) => !incidental.test(key)))
    return undefined
  const { ipaddr = "", ip = ipaddr, port = "", plug = port, ...rest } = device.parameters
  const selecting = Object.entries(rest).filter(([key]) => !incidental.test(key))
  return ip || own || plug ? canonicalJson([device.agent, ip, own ?? plug, selecting.sort()]) : undefined
}
