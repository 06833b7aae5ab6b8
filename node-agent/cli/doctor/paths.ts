/** The network paths from this node to its peers, and what the agent's pings show about them. */

import type { NodeConfig, UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { datagramBytesMax, pingBytesMin } from "../../../protocol/frames/frame.ts"
import type { Echo } from "../../core/step/effects.ts"
import { expectedFailure } from "../../host/output.ts"
import { pingOnce } from "../ping/series.ts"
import type { Machine } from "./machine.ts"

/** One ring link to a node of this site, or the WAN path to a node of another site. */
export interface Path {
  readonly peer: NodeConfig
  /** Counted from 0. The WAN is link 0 of its peer. */
  readonly link: number
  /** For messages. */
  readonly name: string
  readonly own: UdpAddress
  readonly other: UdpAddress
}

export interface ProbedPath extends Path {
  /** How many pings of each size were sent, and how many of them were answered. */
  readonly sent: number
  readonly small: number
  readonly full: number
  /** The shortest round trip in ms. Undefined without an answer. */
  readonly roundTrip?: number | undefined
  /** Why the agent sent no more pings. */
  readonly refusal?: string
}

/** Each peer has two pings outstanding, and the agent allows 16. */
const peersAtOnce = 6
const roundsMax = 4
/** In ms. No round starts later, because `doctor --all` waits only 14 s for a node. */
const timeLimit = 5_000

export function pathsOf(node: Machine["node"]): readonly Path[] {
  if (node === undefined) return []
  const { config, self } = node
  return config.nodes.flatMap((peer): readonly Path[] => {
    if (peer.id === self.id) return []
    if (peer.site !== self.site) {
      const own = self.wanBind ?? self.wan
      const other = peer.wan
      return own && other ? [{ peer, link: 0, name: `the WAN to ${peer.name}`, own, other }] : []
    }
    return self.links.flatMap((own, link) => {
      const other = peer.links[link]
      return other === undefined ? [] : [{ peer, link, name: `link ${link + 1} to ${peer.name}`, own, other }]
    })
  })
}

/** Sends the smallest and the largest frame over every path, from the agent's own sockets. */
export async function probe(
  runtimeDirectory: string,
  paths: readonly Path[],
): Promise<readonly ProbedPath[]> {
  const deadline = performance.now() + timeLimit
  const waiting = [...new Set(paths.map(({ peer }) => peer))]
  const probed: ProbedPath[] = []
  const work = async (): Promise<void> => {
    for (let peer = waiting.shift(); peer !== undefined; peer = waiting.shift()) {
      const own = paths.filter((path) => path.peer === peer)
      probed.push(...(await probePeer(runtimeDirectory, peer, own, deadline)))
    }
  }
  await Promise.all(Array.from({ length: peersAtOnce }, work))
  return probed.toSorted((a, b) => a.peer.id - b.peer.id)
}

async function probePeer(
  runtimeDirectory: string,
  peer: NodeConfig,
  paths: readonly Path[],
  deadline: number,
): Promise<readonly ProbedPath[]> {
  const ping = (size: number): ReturnType<typeof pingOnce> =>
    pingOnce({ runtimeDirectory, node: peer.id, size }).catch((cause: unknown) => {
      return { refusal: expectedFailure(cause).message }
    })
  let probed: readonly ProbedPath[] = paths.map((path) => ({ ...path, sent: 0, small: 0, full: 0 }))
  const refused = (refusal: string): readonly ProbedPath[] => probed.map((path) => ({ ...path, refusal }))
  const isSettled = ({ sent, small, full }: ProbedPath): boolean =>
    full > 0 || sent >= (small === 0 ? 2 : roundsMax)
  while (!probed.every(isSettled)) {
    if (performance.now() > deadline) return refused("there was no time left to measure it")
    const [small, full] = await Promise.all([ping(pingBytesMin), ping(datagramBytesMax)])
    if (small.refusal !== undefined) return refused(small.refusal)
    if (full.refusal !== undefined) return refused(full.refusal)
    probed = probed.map((path) => ({
      ...path,
      sent: path.sent + 1,
      small: path.small + Number(small.echoes[path.link] !== undefined),
      full: path.full + Number(full.echoes[path.link] !== undefined),
      roundTrip: shortest(path.roundTrip, [small.echoes[path.link], full.echoes[path.link]]),
    }))
  }
  return probed
}

function shortest(known: number | undefined, echoes: readonly (Echo | undefined)[]): number | undefined {
  const times = [known ?? [], ...echoes.map((echo) => (echo ? echo.received - echo.sent : []))].flat()
  return times.length === 0 ? undefined : Math.min(...times)
}

export const isAnswered = ({ small, full }: ProbedPath): boolean => small + full > 0

export const withoutZone = ({ host }: UdpAddress): string => host.split("%")[0] ?? host

/** The interface by which the routing table reaches `to`. `more` are selectors of `ip route get`. */
export async function deviceTowards(
  { ask }: Machine,
  to: string,
  ...more: readonly string[]
): Promise<string | undefined> {
  return /\bdev (\S+)/.exec((await ask("ip", "route", "get", to, ...more)) ?? "")?.[1]
}
