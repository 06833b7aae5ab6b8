/** Decides whether a server's WAL is a prefix of another's, so that it can follow that server (SPEC PG3). */
import { epochQuery } from "../admission.ts"
import type { Session } from "../session.ts"
import {
  endOf,
  forkOf,
  historyFile,
  type Lineage,
  lineageOf,
  parsePosition,
  partBefore,
  recordAt,
  waitsForMore,
} from "./wal.ts"

export interface ServerFacts {
  /** The system identifier, which initdb generates. It is unique to each database cluster. */
  readonly system: string
  readonly lineage: Lineage
  readonly segmentBytes: number
  readonly isReplica: boolean
  /** The epoch in its data. */
  readonly epoch: string
}

/** A server's state, with a replication connection to it. */
export interface AskedServer {
  readonly session: Session
  readonly facts: ServerFacts
}

/** A line has about 50 bytes, and each promotion adds one. */
const historyBytesMax = 1 << 20

export async function askServer(session: Session): Promise<AskedServer> {
  const [[system = "", timeline = "", position = ""] = []] = await session.query("IDENTIFY_SYSTEM")
  const history = `pg_wal/${historyFile(Number(timeline))}`
  const [[[isReplica, played, segmentBytes, text = ""] = []], [[epoch = "0"] = []]] = await Promise.all([
    session.query(`SELECT pg_is_in_recovery(),
      CASE WHEN pg_is_in_recovery() AND ${waitsForMore} THEN pg_last_wal_replay_lsn() END,
      (SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'),
      encode(pg_read_binary_file('${history}', 0, ${historyBytesMax}, true), 'hex')`),
    session.query(epochQuery),
  ])
  // Any WAL beyond the replay LSN is a partial record, left when the standby's primary stopped.
  const end = parsePosition(played || position)
  const facts = {
    system,
    lineage: lineageOf(Number(timeline), end, Buffer.from(text, "hex").toString()),
    segmentBytes: Number(segmentBytes),
    isReplica: isReplica === "t",
    epoch,
  }
  return { session, facts }
}

export type Relation =
  /** The other server has all of this server's WAL. */
  | { readonly kind: "contained" }
  /** The other server no longer has the WAL from that point, so it cannot be followed. */
  | { readonly kind: "too-old" }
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
  const [here, there] = await Promise.all([own, other].map((server) => walBefore(server, end)))
  if (there === "") return { kind: "too-old" }
  if (here !== there) return { kind: "confused", from: lineage.at(-1)?.begin ?? 0 }
  const isForkedThere = other.facts.lineage.some(({ begin }) => begin === end)
  return isForkedThere && (await hasLongRecord(own, end))
    ? { kind: "diverged", from: end }
    : { kind: "contained" }
}

/**
 * Whether a partial record after `position` fills the rest of its segment. The standby would then request the
 * next segment, and never the WAL that the primary wrote in place of that record.
 */
async function hasLongRecord({ session, facts }: AskedServer, position: number): Promise<boolean> {
  const { length, lastPage, address } = recordAt(facts.lineage, position, facts.segmentBytes)
  const parts = [length, lastPage].map(
    (part) =>
      `encode(pg_read_binary_file('pg_wal/${part.file}', ${part.offset}, ${part.length}, true), 'hex')`,
  )
  const [[begin = "", found = ""] = []] = await session.query(`SELECT ${parts.join(", ")}`)
  const isThere = found !== "" && Buffer.from(found, "hex").readBigUInt64LE() === BigInt(address)
  return isThere && /[^0]/.test(begin)
}

/** A digest of the WAL just before an LSN. Empty if the server does not have that WAL. */
async function walBefore({ session, facts }: AskedServer, position: number): Promise<string> {
  const part = partBefore(facts.lineage, position, facts.segmentBytes, comparedBytes)
  if (part === undefined) return ""
  const { file, offset, length } = part
  const [[digest = ""] = []] = await session.query(
    `SELECT encode(sha256(pg_read_binary_file('pg_wal/${file}', ${offset}, ${length}, true)), 'hex')`,
  )
  return digest
}
