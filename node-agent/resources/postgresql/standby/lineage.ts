/** Decides whether a server's WAL is a prefix of another's, so that it can follow that server (SPEC PG3). */
import type { Instance } from "../instance.ts"
import type { Session } from "../session.ts"
import { readControlFile } from "./control-file.ts"
import { replayIfAnswered } from "./replay.ts"
import {
  endOf,
  forkOf,
  historyFile,
  type Lineage,
  lineageOf,
  parsePosition,
  partBefore,
  recordAt,
  type Stretch,
  switchFilesAfter,
  type WalPart,
} from "./wal.ts"

export interface ServerFacts {
  /** The system identifier, which initdb generates. It is unique to each database cluster. */
  readonly system: string
  readonly lineage: Lineage
  readonly segmentBytes: number
  /** Of a standby: the newest timeline history that it has, even without WAL of that timeline. */
  readonly target?: Lineage
}

/** A server's state, with access to its WAL. */
export interface AskedServer {
  readonly facts: ServerFacts
  /** Empty if the server does not have that file. */
  readonly read: (part: WalPart) => Promise<Buffer>
}

export interface AskedPrimary extends AskedServer {
  /** A replication connection. */
  readonly session: Session
}

/** A line has about 50 bytes, and each promotion adds one. */
const historyBytesMax = 1 << 20

export async function askPrimary(session: Session): Promise<AskedPrimary> {
  const read = async ({ file, offset, length }: WalPart): Promise<Buffer> => {
    const [[hex = ""] = []] = await session.query(
      `SELECT encode(pg_read_binary_file('pg_wal/${file}', ${offset}, ${length}, true), 'hex')`,
    )
    return Buffer.from(hex, "hex")
  }
  const [[system = "", timeline = "", position = ""] = []] = await session.query("IDENTIFY_SYSTEM")
  const [history, [[segmentBytes] = []]] = await Promise.all([
    read({ file: historyFile(Number(timeline)), offset: 0, length: historyBytesMax }),
    session.query("SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'"),
  ])
  const lineage = lineageOf(Number(timeline), parsePosition(position), history.toString())
  return { session, read, facts: { system, lineage, segmentBytes: Number(segmentBytes) } }
}

/** Needs no connection. A partial record, left when the server's primary stopped, is not part of its WAL. */
export async function askLocal(instance: Instance, signal: AbortSignal): Promise<AskedServer> {
  const replay = await replayIfAnswered(instance)
  const wal = await instance.wal.read(replay?.isStandby === true ? replay.replayed : 0, signal)
  const { system } = readControlFile(instance.data)
  return {
    facts: { system, ...wal, target: instance.wal.newestHistory() },
    read: async (part) => instance.wal.part(part),
  }
}

export type Relation =
  /** The other server has all of this server's WAL. */
  | { readonly kind: "contained" }
  /** The other server no longer has the WAL from that point, so it cannot be followed. */
  | { readonly kind: "too-old" }
  /** It has the history of a timeline that the other lacks, and its recovery would wait for that timeline. */
  | { readonly kind: "misled" }
  /** This server has WAL of its own after this LSN. */
  | { readonly kind: "diverged"; readonly from: number }
  /** Diverged, but both timelines have the same ID, so `pg_rewind` would not notice. */
  | { readonly kind: "confused"; readonly from: number }

/** How much WAL is compared. It covers several records, each with a checksum. */
const comparedBytes = 8192

/**
 * Compares the WAL of `own` with that of `other`, which must be queried later because it may still write.
 *
 * Equal timeline IDs prove nothing, because two promotions may have chosen the same ID. A standby on the
 * wrong timeline would confirm writes that it does not have. So the end of the WAL is compared as well.
 */
export async function relationOf(own: AskedServer, other: AskedServer): Promise<Relation> {
  const { lineage } = own.facts
  const end = endOf(lineage)
  const fork = forkOf(lineage, other.facts.lineage)
  const isOneNumber = lineage.at(-1)?.timeline === other.facts.lineage.at(-1)?.timeline
  if (fork < end) return { kind: isOneNumber ? "confused" : "diverged", from: fork }
  const [here, there] = await Promise.all([walBefore(own, end), walBefore(other, end)])
  if (there.length === 0) return { kind: "too-old" }
  if (!here.equals(there)) return { kind: "confused", from: lineage.at(-1)?.begin ?? 0 }
  const isKnown = ({ timeline, begin }: Stretch): boolean =>
    other.facts.lineage.some((each) => each.timeline === timeline && each.begin === begin)
  if (own.facts.target?.every(isKnown) === false) return { kind: "misled" }
  if (await lacksSwitchFile(other, end)) return { kind: "too-old" }
  const isForkedThere = other.facts.lineage.some(({ begin }) => begin === end)
  return isForkedThere && (await hasLongRecord(own, end))
    ? { kind: "diverged", from: end }
    : { kind: "contained" }
}

/**
 * With archiving, a promotion renames the last segment of the old timeline. After two promotions within one
 * segment, the server can therefore no longer send the end of the timeline before them (SPEC PG3.4).
 */
async function lacksSwitchFile({ read, facts }: AskedServer, position: number): Promise<boolean> {
  const files = switchFilesAfter(facts.lineage, position, facts.segmentBytes)
  const parts = await Promise.all(files.map((file) => read({ file, offset: 0, length: 1 })))
  return parts.some(({ length }) => length === 0)
}

/**
 * Whether a partial record after `position` fills the rest of its segment. The standby would then request the
 * next segment, and never the WAL that the primary wrote in place of that record.
 */
async function hasLongRecord({ read, facts }: AskedServer, position: number): Promise<boolean> {
  const { length, lastPage, address } = recordAt(facts.lineage, position, facts.segmentBytes)
  const [begin, found] = await Promise.all([read(length), read(lastPage)])
  return found.length > 0 && found.readBigUInt64LE() === BigInt(address) && begin.some((byte) => byte !== 0)
}

/** Timeline histories alone do not prove that. False if a server no longer has that WAL. */
export async function isWalSharedUpTo(
  own: AskedServer,
  other: AskedServer,
  position: number,
): Promise<boolean> {
  const [here, there] = await Promise.all([walBefore(own, position), walBefore(other, position)])
  return here.length > 0 && here.equals(there)
}

/** The WAL just before an LSN. Empty if the server does not have it. */
async function walBefore({ read, facts }: AskedServer, position: number): Promise<Buffer> {
  const part = partBefore(facts.lineage, position, facts.segmentBytes, comparedBytes)
  return part === undefined ? Buffer.alloc(0) : await read(part)
}
