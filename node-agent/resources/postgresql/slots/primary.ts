/**
 * On a primary: bounds what the standbys' slots retain, and says which slots a failover would lose (SPEC
 * PG15). A standby creates its own slot, and does so again if it was dropped.
 */
import { reasonOf } from "../../../../protocol/result.ts"
import type { Note } from "../../notes.ts"
import { missing } from "../agent-settings.ts"
import type { Duty, Post } from "../consumers.ts"
import type { Instance } from "../instance.ts"
import { literal } from "../session.ts"
import { dropSlot, keptBytes, listed, type Slot, slotsOf, slotsQuery } from "./listing.ts"
import { firstSyncVersion, isAgentSlot, slotOfStandby } from "./names.ts"

/** Time in ms between queries, while there are slots and their names stay the same. */
const interval = 5_000
/** Time in ms until the slot of a disconnected standby is dropped, because it also holds back VACUUM. */
const absenceMax = 60_000
/** Time in ms for which a standby may stream without using its slot. Subscribers wait meanwhile. */
const disuseMax = 15_000

export class PrimarySlots implements Duty {
  readonly topic = "slots"
  readonly #post: Post
  #names = ""
  #queriedAt = Number.NEGATIVE_INFINITY
  /** Since when each slot has had a reason to be dropped, by its name and that reason. */
  #since = new Map<string, number>()

  constructor(post: Post) {
    this.#post = post
  }

  async run(now: number): Promise<void> {
    const { instance } = this.#post
    const names = instance.slots.join()
    if (names === "") return instance.notes.set(this.topic, undefined)
    if (names === this.#names && now - this.#queriedAt < interval) return
    const slots = slotsOf(await this.#post.query(slotsQuery("pg_current_wal_flush_lsn()")))
    const standbys = instance.settings().waitsFor.filter((name) => name !== missing)
    instance.notes.set(this.topic, noteOn(slots, standbys, instance.version))
    const own = slots.filter(({ name, isTemporary }) => isAgentSlot(name) && !isTemporary)
    if (own.length > 0) await this.#bound(own, now)
    this.#names = names
    this.#queriedAt = now
  }

  async #bound(slots: readonly Slot[], now: number): Promise<void> {
    const { instance } = this.#post
    const [[bytesMax, streaming = ""] = []] = await this.#post.query(`SELECT ${keptBytes},
      (SELECT string_agg(application_name, ',') FROM pg_stat_replication WHERE state = 'streaming')`)
    const since = new Map<string, number>()
    const lasts = (key: string, time: number): boolean => {
      since.set(key, this.#since.get(key) ?? now)
      return now - (since.get(key) ?? now) >= time
    }
    const reasonToDrop = ({ name, isActive, isInvalid, retained }: Slot): string | undefined => {
      if (isInvalid) return "PostgreSQL has invalidated it"
      const standby = instance.settings().waitsFor.find((each) => slotOfStandby(each) === name)
      // The slot of an in-sync standby that is cut off must stay, because it holds back the subscribers.
      if (standby !== undefined) {
        const isUnused = !isActive && streaming.split(",").includes(standby)
        return isUnused && lasts(`${name} unused`, disuseMax) ? "its standby does not use it" : undefined
      }
      if (retained > Number(bytesMax)) return "it retains more WAL than wal_keep_size"
      return !isActive && lasts(`${name} absent`, absenceMax) ? "its standby is not connected" : undefined
    }
    for (const slot of slots) {
      const reason = reasonToDrop(slot)
      if (reason === undefined) continue
      await dropSlot(this.#post, slot.name)
      instance.options.printed(`dropped the replication slot ${slot.name}: ${reason}`)
    }
    this.#since = since
  }
}

function noteOn(slots: readonly Slot[], standbys: readonly string[], version: number): Note | undefined {
  const isSynced = standbys.every((standby) => slots.some(({ name }) => name === slotOfStandby(standby)))
  const lost = slots.filter(
    ({ name, isTemporary, isFailover }) => !isAgentSlot(name) && !isTemporary && !(isFailover && isSynced),
  )
  if (lost.length === 0) return undefined
  const loss = `a failover or switchover would lose the replication ${listed(lost)}`
  if (!lost.some(({ isLogical }) => isLogical)) return { effect: "info", text: loss }
  const text = `${loss}; logical consumers get changes before the standbys have them`
  if (version < firstSyncVersion) return { effect: "info", text }
  const fix =
    "turn on sync_replication_slots on all nodes, and create logical slots with failover = true; on a subscriber: ALTER SUBSCRIPTION name SET (failover = true), while it is disabled"
  return { effect: "info", text, fix }
}

/**
 * Before a promotion: creates the slots of the in-sync standbys, so that from the first moment subscribers
 * get no change before those have it (SPEC PG15.2). Does nothing on a server without slots of its own.
 */
export async function reserveSlots(instance: Instance): Promise<void> {
  if (instance.version < firstSyncVersion || instance.slots.every(isAgentSlot)) return
  const standbys = instance.settings().waitsFor.filter((name) => name !== missing)
  const names = standbys.map(slotOfStandby).filter((name) => !instance.slots.includes(name))
  if (names.length === 0) return
  try {
    await instance.query(`SELECT pg_create_physical_replication_slot(name)
      FROM unnest(ARRAY[${names.map(literal).join(", ")}]) name
      WHERE EXISTS (SELECT FROM pg_replication_slots WHERE failover)`)
    instance.renewOverrides()
  } catch (cause) {
    // The database matters more. The status names the slots that a failover would lose.
    instance.options.printed(`cannot create the replication slots of the standbys: ${reasonOf(cause)}`)
  }
}
