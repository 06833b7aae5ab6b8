/** Checks that the ring's datagrams reach the peers. Only real packets can make one of them pass. */

import { datagramBytesMax } from "../../../../protocol/frames/frame.ts"
import { closedMirrorPort } from "../../../control/firewall/mirror-port.ts"
import type { Packet } from "../../../control/firewall/rules.ts"
import { readRuleset } from "../../../control/firewall/ruleset.ts"
import { mtuAdvice } from "../../../status/verdict/advice/advice.ts"
import { ringKeyProblem } from "../../../status/verdict/links.ts"
import { type Check, type Finding, fail, faultsOr, pass, unknown, warn, withAgent } from "../check.ts"
import type { Machine } from "../machine.ts"
import { deviceTowards, isAnswered, type Path, type ProbedPath, pathsOf, withoutZone } from "../paths.ts"

export const peerChecks: readonly Check[] = [
  {
    id: "firewall",
    why: "A port that is blocked in one direction keeps two nodes from forming a ring.",
    find: firewallFindings,
  },
  {
    id: "path-mtu",
    why: "A path that silently drops large frames carries heartbeats, but not the next membership change.",
    find: (machine) =>
      pathsOf(machine.node).length === 0
        ? []
        : withAgent(machine, async () =>
            faultsOr(
              (await machine.probe()).flatMap(sizeFindings),
              `frames of ${datagramBytesMax} bytes reach every peer and return`,
            ),
          ),
  },
  {
    id: "ring-route",
    why: "A ring link is bound to the interface that has its address, and cannot use a route through another one.",
    find: (machine) => {
      const paths = pathsOf(machine.node).filter(({ peer }) => peer.site === machine.node?.self.site)
      if (paths.length === 0) return []
      return withAgent(machine, async () => {
        const silent = (await machine.probe()).filter(
          (path) => path.peer.site === machine.node?.self.site && !isAnswered(path),
        )
        const findings = await Promise.all(silent.map((path) => routeFindings(machine, path)))
        return faultsOr(findings.flat(), "every link has a route that its socket can use")
      })
    },
  },
  {
    id: "ring-key",
    why: "Nodes with different ring keys discard each other's frames, and cannot form a ring.",
    find: (machine) =>
      pathsOf(machine.node).length === 0
        ? []
        : withAgent(machine, ({ status }) => {
            const faults = status.peers
              .filter(({ state }) => state === "down")
              .map(({ name, other_ring_key }) => {
                const { text, fix = "" } = ringKeyProblem(name)
                return other_ring_key
                  ? fail(text, fix)
                  : unknown(`nothing arrives from ${name}`, "quorumbeat status")
              })
            return faultsOr(faults, "every peer is heard, so all share a ring key")
          }),
  },
]

const silence = ({ name, refusal }: ProbedPath): string => `${name}: ${refusal ?? "no ping was answered"}`

async function firewallFindings(machine: Machine): Promise<readonly Finding[]> {
  const { node, agent, interfaces } = machine
  const paths = pathsOf(node)
  const { blocksOf } = await readRuleset(machine.ask)
  const probed = agent === undefined ? [] : await machine.probe()
  const arriving =
    paths.length === 0
      ? interfaces.map(({ name, address, port }) => ({
          datagram: { protocol: "udp" as const, source: undefined, destination: address, port, device: name },
          measured: undefined,
        }))
      : await Promise.all(
          paths.map(async (path) => ({
            datagram: await datagramOver(machine, path),
            measured: probed.find(({ name }) => name === path.name),
          })),
        )
  const ports = [...new Set(arriving.map(({ datagram }) => datagram.port))].join(", ")
  if (ports === "") return []
  const findings = arriving.flatMap(({ datagram, measured }): readonly Finding[] => {
    const blocks = blocksOf(datagram).map(({ name, command }) => {
      const found = `${name} drops new datagrams to UDP ${datagram.port}`
      const fix = /^(ufw|firewalld)$/.test(name)
        ? command
        : `${command}; add the rule to the saved ruleset too`
      return measured !== undefined && isAnswered(measured)
        ? warn(`${found}; a peer gets through only as a reply to this node's own frames`, fix)
        : warn(found, fix)
    })
    if (blocks.length > 0 || (measured !== undefined && isAnswered(measured))) return blocks
    if (measured !== undefined) {
      const { peer, own, other } = measured
      const fix = `if the agent of ${peer.name} is running, allow UDP ${own.port} to this node and UDP ${other.port} to ${peer.name}, in every firewall on the path`
      return [unknown(silence(measured), fix)]
    }
    if (node?.config.nodes.length === 1) return [pass(`no other node needs UDP ${ports}`)]
    const fix =
      paths.length === 0
        ? `allow UDP ${ports}, and run this check again when the cluster has a peer`
        : "run this check as root while the agents of this node and its peers are running"
    return [unknown(`UDP ${ports} was not measured, and the rules alone cannot prove that it is open`, fix)]
  })
  const mirrors = (node?.config.services ?? [])
    .flatMap((service) => (node ? closedMirrorPort(node.config, node.self, service, { blocksOf }) : []))
    .map(({ text, command }) => warn(text, `${command}; check that the saved rules have it too`))
  const distinct = [...new Map(findings.map((each) => [`${each.found} ${each.fix}`, each])).values()]
  return faultsOr([...distinct, ...mirrors], `every peer answers on every link (UDP ${ports})`)
}

async function datagramOver(machine: Machine, { own, other }: Path): Promise<Packet> {
  const source = withoutZone(other)
  const destination = withoutZone(own)
  const device = own.host.split("%")[1] ?? (await deviceTowards(machine, source, "from", destination))
  return { protocol: "udp", source, destination, port: own.port, device }
}

/** A path that also loses small frames may have lost the large ones by chance. */
function sizeFindings(path: ProbedPath): readonly Finding[] {
  const { name, peer, sent, small, full } = path
  if (full > 0) return []
  const measure = `quorumbeat ping ${peer.name}`
  if (small === 0) return [unknown(silence(path), measure)]
  const found = `${name} answered ${small} of ${sent} small frames, and none of ${datagramBytesMax} bytes`
  return small < 2 || small < sent ? [unknown(found, measure)] : [fail(found, mtuAdvice(peer.name).fix)]
}

async function routeFindings(
  machine: Machine,
  { name, link, own, other }: Path,
): Promise<readonly Finding[]> {
  const socket = machine.agent?.host.sockets.find((each) => each.link === link)
  const bound = socket?.options.find(({ option, reason }) => option === "device" && reason === "")?.got
  const from = withoutZone(own)
  const to = withoutZone(other)
  const routed = own.host.split("%")[1] ?? (await deviceTowards(machine, to, "from", from))
  if (routed === undefined)
    return [unknown(`${name}: found no route from ${from} to ${to}`, `ip route get ${to} from ${from}`)]
  if (bound === undefined || bound === routed) return []
  // Both interfaces may have a route. Without `fibmatch`, the kernel assumes that the peer is on-link.
  if ((await deviceTowards(machine, to, "from", from, "oif", bound, "fibmatch")) === bound) return []
  return [
    fail(
      `${name} is bound to ${bound}, but the route to ${to} uses ${routed}`,
      `if that route is intended, add --any-device to QUORUMBEAT_OPTIONS in /etc/default/quorumbeat and restart the agent; otherwise restore the route through ${bound}`,
    ),
  ]
}
