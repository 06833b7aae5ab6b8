/**
 * On a standby: drops the slots that it had as the primary (SPEC PG14), and provides what PostgreSQL needs to
 * copy the primary's logical slots, if operators have turned on `sync_replication_slots` (SPEC PG15).
 */
import type { Note } from "../../notes.ts"
import type { Duty, Post } from "../consumers.ts"
import { literal } from "../session.ts"
import { dropSlot, keptBytes, listed, type Slot, slotsOf, slotsQuery } from "./listing.ts"
import { archiveSlot, firstSyncVersion, slotOfStandby } from "./names.ts"

/** Time in ms between queries. With slot synchronization each one spawns a process. */
const interval = 5_000

const settingsQuery = `SELECT ${keptBytes}, current_setting('wal_level') = 'logical',
  current_setting('sync_replication_slots', true), current_setting('hot_standby_feedback'),
  greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())`

export class StandbySlots implements Duty {
  readonly topic = "slots"
  readonly #post: Post
  /** Only a restart changes it. */
  #maySync: boolean
  #queriedAt = Number.NEGATIVE_INFINITY

  constructor(post: Post) {
    this.#post = post
    this.#maySync = post.instance.version >= firstSyncVersion
  }

  async run(now: number): Promise<void> {
    const { instance } = this.#post
    // Until it follows another server, it may become the primary again.
    if (instance.settings().source === "") return
    if (!this.#maySync && instance.slots.every((name) => name === archiveSlot))
      return instance.notes.set(this.topic, undefined)
    if (now - this.#queriedAt < interval) return
    const [[bytesMax, isLogical, sync, feedback, position = ""] = []] = await this.#post.query(settingsQuery)
    this.#maySync &&= isLogical === "t"
    const isSyncing = this.#maySync && sync === "on"
    const slots = await this.#withoutStale(
      slotsOf(await this.#post.query(slotsQuery("pg_last_wal_replay_lsn()"))),
    )
    const unsynced = isSyncing ? await this.#sync(slots, position) : []
    const idle = slots.filter(
      ({ isActive, isSynced, retained }) =>
        !isActive && !(isSynced && isSyncing) && retained > Number(bytesMax),
    )
    instance.notes.set(this.topic, idleNote(idle) ?? unsyncedNote(unsynced, feedback === "on"))
    this.#queriedAt = now
  }

  /** Returns the remaining slots. */
  async #withoutStale(slots: readonly Slot[]): Promise<readonly Slot[]> {
    const { instance } = this.#post
    const { staleSlots } = instance.settings()
    if (staleSlots === undefined) return slots
    const isStale = ({ name, isSynced, isTemporary }: Slot) =>
      staleSlots.includes(name) && !isSynced && !isTemporary
    for (const { name } of slots.filter(isStale)) {
      await dropSlot(this.#post, name)
      instance.options.printed(`dropped the replication slot ${name}, which this server had as the primary`)
    }
    instance.write({ staleSlots: undefined })
    return slots.filter((slot) => !isStale(slot))
  }

  /**
   * Streams through a slot on the primary, and returns the failover slots that have no usable copy here.
   *
   * The standby gets no slot while it is far behind, or if the primary's agent is too old to bound it. It
   * then streams without one.
   */
  async #sync(own: readonly Slot[], position: string): Promise<readonly Pick<Slot, "name">[]> {
    const { instance } = this.#post
    const name = slotOfStandby(instance.options.network.node)
    const [[hasSlot, wanted = ""] = []] = await this.#post.queryPrimary(`SELECT CASE
      WHEN EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = ${literal(name)}) THEN true
      WHEN current_setting('quorumbeat.primary_slot_name', true) IS NULL
        OR pg_current_wal_flush_lsn() - ${literal(position)} > ${keptBytes} / 2
        OR (SELECT count(*) FROM pg_replication_slots) >= current_setting('max_replication_slots')::int THEN false
      ELSE (pg_create_physical_replication_slot(${literal(name)})).slot_name IS NOT NULL END,
      (SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots WHERE failover)`)
    const slot = hasSlot === "t" ? name : undefined
    if (slot !== instance.settings().slot) instance.change({ slot })
    const usable = own.filter(
      ({ isSynced, isTemporary, isInvalid }) => isSynced && !isTemporary && !isInvalid,
    )
    return wanted
      .split(",")
      .filter((each) => each !== "" && (slot === undefined || !usable.some((copy) => copy.name === each)))
      .map((each) => ({ name: each }))
  }
}

function idleNote(slots: readonly Slot[]): Note | undefined {
  if (slots.length === 0) return undefined
  return {
    effect: "fault",
    text: `WAL piles up for the unused replication ${listed(slots)}`,
    fix: slots.some(({ isSynced }) => isSynced)
      ? "turn sync_replication_slots on again, or copy this standby again"
      : "call pg_drop_replication_slot on this node",
  }
}

function unsyncedNote(slots: readonly Pick<Slot, "name">[], hasFeedback: boolean): Note | undefined {
  if (slots.length === 0) return undefined
  return {
    effect: "info",
    text: `a failover to this node would lose the replication ${listed(slots)}: no usable copy is here yet`,
    fix: hasFeedback
      ? "PostgreSQL completes the copy after the consumer has advanced; if it does not, see the server's log"
      : "turn on hot_standby_feedback",
  }
}
