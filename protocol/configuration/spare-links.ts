/**
 * Spare links (SPEC SL): serial lines and disks, as written in the configuration, and how long a frame takes
 * over each.
 *
 * A ring whose networks have all failed continues over them with timings of its own, which follow from the
 * slowest spare link of the site. So a lease has to last as long as these timings require (SPEC T18).
 */
import { type Millis, millis } from "../units.ts"
import { formatUdpAddress } from "./address.ts"
import type { LinkThresholds, NodeConfig, SpareLink, Timings, UdpAddress } from "./cluster.ts"

/** Slots on a shared disk. A node writes to the slot given by its id modulo this number. */
export const diskSlots = 64

/** The speeds of a serial line that every driver offers, in bits per second. */
const baudRates = [9_600, 19_200, 38_400, 57_600, 115_200, 230_400, 460_800, 921_600]

const baudDefault = 115_200

/** Placeholder for a node that has no spare link where others of its site have one. */
const nothing = "none"

export function isSpareText(found: unknown): found is string {
  return typeof found === "string" && (found === nothing || /^(serial|disk):/.test(found))
}

/** Returns undefined if the text names no serial line and no disk. */
export function parseSpareLink(text: string): SpareLink | undefined {
  if (text === nothing) return { kind: "none" }
  const [, device, rate] = /^serial:(\/[^\s,\0]{1,200})(?:,(\d+))?$/.exec(text) ?? []
  if (device !== undefined) {
    const baud = rate === undefined ? baudDefault : Number(rate)
    return baudRates.includes(baud) ? { kind: "serial", device, baud } : undefined
  }
  const [, path] = /^disk:(\/[^\0\n]{1,300})$/.exec(text) ?? []
  return path === undefined ? undefined : { kind: "disk", device: path }
}

export function formatSpareLink(spare: SpareLink): string {
  switch (spare.kind) {
    case "none":
      return nothing
    case "serial":
      return `serial:${spare.device}${spare.baud === baudDefault ? "" : `,${spare.baud}`}`
    case "disk":
      return `disk:${spare.device}`
  }
}

export type AnyLink = UdpAddress | SpareLink

/** All links of a node, as listed in the file. */
export function linksOf({ links, spares = [] }: Pick<NodeConfig, "links" | "spares">): readonly AnyLink[] {
  return [...links, ...spares]
}

export function formatLink(link: AnyLink): string {
  return "host" in link ? formatUdpAddress(link) : formatSpareLink(link)
}

/** The spare links that two nodes of a site share, by number. Undefined where one of the two has none. */
export function sharedSpares(a: NodeConfig, b: NodeConfig): readonly (SpareLink | undefined)[] {
  const { spares: ours = [] } = a
  const { spares: theirs = [] } = b
  return ours
    .slice(0, theirs.length)
    .map((spare, index) => (spare.kind === "none" || theirs[index]?.kind === "none" ? undefined : spare))
}

/** Bytes on a serial line of a token without ordered messages, and of its acknowledgement. */
const tokenBytes = 265
const ackBytes = 75

/** One start bit, eight data bits, one stop bit. */
const bitsPerByte = 10

/** From the last byte on the line until the receiver has the frame, in ms. */
const lineDelay = 2

/** A disk is read every 10 ms while the ring needs it. Writing and reading may take as long again. */
const diskDelay = 20

interface Carriage {
  /** Time for each further byte of a frame, in ms. */
  readonly perByte: number
  /** One way, for an acknowledgement and the token behind it. */
  readonly hop: number
  /** From sending the token until its acknowledgement arrives. */
  readonly roundTrip: number
}

function carriageOf(spare: SpareLink): Carriage {
  if (spare.kind !== "serial") return { perByte: 0, hop: diskDelay, roundTrip: 2 * diskDelay }
  const perByte = (bitsPerByte * 1_000) / spare.baud
  const onLine = (tokenBytes + ackBytes) * perByte
  return { perByte, hop: lineDelay + onLine, roundTrip: 2 * lineDelay + onLine }
}

/** The timings of a ring that has only one kind of spare link left. */
export interface SpareTimings {
  readonly spare: SpareLink
  readonly perByte: number
  /** The configured timings, adjusted for the spare link. */
  readonly timings: Timings
  /** The shortest `lease_ms` with which a ring survives on this link alone. */
  readonly leaseMin: Millis
}

/** Undefined for a site without spare links. Otherwise the timings over the slowest one. */
export function spareTimings(
  timings: Timings,
  nodes: readonly Pick<NodeConfig, "spares">[],
): SpareTimings | undefined {
  const all = nodes.flatMap(({ spares = [] }) => spares.filter(({ kind }) => kind !== "none"))
  const found = all.map((spare) => {
    const joined = nodes.filter(({ spares = [] }) => spares.some(({ kind }) => kind === spare.kind))
    return timingsOver(timings, spare, joined.length)
  })
  return found.toSorted((a, b) => b.leaseMin - a.leaseMin)[0]
}

/** The representative keeps the token for less time, so that the lease leaves room for slower hops. */
function timingsOver(timings: Timings, spare: SpareLink, nodes: number): SpareTimings {
  const { lease, lateness, misses } = timings
  const { perByte, hop, roundTrip } = carriageOf(spare)
  const pass = Math.ceil(Math.max(timings.pass, nodes * hop))
  const answered = Math.max(roundTrip, (roundTrip + lateness) / (misses - 1))
  const retransmit = Math.ceil(Math.max(timings.retransmit, answered))
  const repeated = misses * retransmit + lateness
  return {
    spare,
    perByte,
    leaseMin: millis(3 * pass + repeated),
    timings: {
      ...timings,
      heartbeat: millis(Math.max(Math.min(timings.heartbeat, lease - pass - repeated), 2 * pass)),
      retransmit: millis(retransmit),
      pass: millis(pass),
      gatherWait: millis(Math.max(timings.gatherWait, 2 * retransmit + lateness)),
    },
  }
}

/**
 * The longest time in ms that a write and a read may take together before a ring of these nodes, with only
 * its disk left, accuses a member or loses its lease. `timings` are those over spare links.
 */
export function diskTimeMax({ lease, heartbeat, misses, retransmit }: Timings, nodes: number): number {
  const rotations = lease - retransmit
  const hop = Math.min((misses * retransmit) / 2, rotations / (2 * nodes), (rotations - heartbeat) / nodes)
  return Math.floor(Math.max(hop, diskDelay) - diskDelay / 2)
}

/** Few frames go over a spare link, so a lower loss rate is not significant. */
const spareLossMin = 20_000

/** Latency on a spare link depends on its other traffic, so only loss is evaluated. */
export function spareThresholds({ lossPpm }: LinkThresholds): LinkThresholds {
  const never = millis(Number.POSITIVE_INFINITY)
  return { jitter: never, jitterCritical: never, rtt: never, lossPpm: Math.max(lossPpm, spareLossMin) }
}
