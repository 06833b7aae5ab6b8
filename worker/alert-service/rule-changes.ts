/**
 * Replaces the alert rules, or adds or removes a receiver. Rules, secrets and the effects on open groups are
 * stored in one transaction. Secrets are encrypted before it, so a change starts again if another one was
 * stored in the meantime.
 */
import type { WallTime } from "../../protocol/units.ts"
import { readClock } from "../common/clock.ts"
import type { Group } from "../portable/alerts/groups.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import { movedAway } from "../portable/alerts/outbox/former.ts"
import { formerName } from "../portable/alerts/outbox/state.ts"
import { addReceiver, behindNewRoute } from "../portable/alerts/rules/addition.ts"
import { adviceOnReceiver, type KnownNames } from "../portable/alerts/rules/advice.ts"
import { removeReceiver } from "../portable/alerts/rules/removal.ts"
import {
  type AlertRules,
  type AlertSecrets,
  formatRulesError,
  noSecrets,
  parseRules,
} from "../portable/alerts/rules/rules.ts"
import type { TargetPolicy } from "../portable/alerts/target.ts"
import { type AlertAnswer, refused } from "./commands.ts"
import { notePing } from "./heartbeat-failures.ts"
import type { IncidentsStore } from "./incidents-store.ts"
import type { StoredOutbox } from "./outbox.ts"
import type { StoredSecrets } from "./secrets.ts"
import type { AlertTables } from "./tables.ts"

export interface RuleParts {
  readonly tables: AlertTables
  readonly secrets: StoredSecrets
  readonly incidents: IncidentsStore
  readonly outbox: StoredOutbox
  readonly policy: () => TargetPolicy
  readonly names: () => KnownNames | undefined
  /** Runs `work` in one transaction, and stores the events that it returns. */
  readonly commit: (now: WallTime, work: () => readonly PlacedEvent[]) => void
  /** Called after new rules were stored, with the heartbeat's interval. */
  readonly stored: (every: number | undefined) => void
}

export async function takeRules(
  parts: RuleParts,
  kind: "replace-rules" | "check-rules",
  text: string,
): Promise<AlertAnswer> {
  const parsed = parseRules(text, parts.policy(), parts.names())
  if (parsed.kind === "error")
    return refused("rules-malformed", parsed.error.map(formatRulesError).join("\n"))
  const { rules, secrets, warnings } = parsed.value
  const receivers = secrets.receivers.map(({ name, kind: of }) => ({ name, kind: of }))
  // `alerts add` makes receivers that are in no file.
  const lost = parts.incidents.rules.receiver.filter(({ name }) =>
    receivers.every((each) => each.name !== name),
  )
  const removals = lost.map(({ name }) => `receiver ${name} is not in these rules, so they remove it`)
  let changed = false
  if (kind === "replace-rules") {
    // Without their key, the old receivers cannot be compared, so all are treated as changed.
    const { previous = noSecrets, isCurrent } = await readSecrets(parts)
    const current = [parts.incidents.rules, previous.receivers, previous.heartbeat]
    changed = JSON.stringify(current) !== JSON.stringify([rules, secrets.receivers, secrets.heartbeat])
    if (!(await store(parts, { rules, secrets, previous, isCurrent }))) return takeRules(parts, kind, text)
  }
  const stored = kind === "replace-rules"
  const all = [...warnings.map(formatRulesError), ...removals]
  return { kind: "ok", body: { receivers, routes: rules.route.length, stored, changed, warnings: all } }
}

export async function takeReceiver(
  parts: RuleParts,
  settings: Readonly<Record<string, unknown>>,
): Promise<AlertAnswer> {
  const { previous, isCurrent } = await readSecrets(parts)
  if (previous === undefined) return undecryptable
  const policy = parts.policy()
  const added = addReceiver({ rules: parts.incidents.rules, receivers: previous.receivers }, settings, policy)
  if (added.kind === "error") return refused("rules-malformed", added.error.join("\n"))
  const { rules, receivers, receiver, change, isRouted } = added.value
  const secrets = { receivers, heartbeat: previous.heartbeat }
  const moved = isRouted ? behindNewRoute : undefined
  if (change !== "unchanged" && !(await store(parts, { rules, secrets, previous, isCurrent, moved })))
    return takeReceiver(parts, settings)
  const warnings = adviceOnReceiver(receiver, policy)
  return {
    kind: "ok",
    body: { name: receiver.name, kind: receiver.kind, change, routed: isRouted, warnings },
  }
}

export async function dropReceiver(parts: RuleParts, name: string): Promise<AlertAnswer> {
  const { previous, isCurrent } = await readSecrets(parts)
  if (previous === undefined) return undecryptable
  const receivers = previous.receivers.filter((each) => each.name !== name)
  const changed = receivers.length < previous.receivers.length
  if (changed) {
    const removal = removeReceiver(parts.incidents.rules, name)
    if (removal.kind === "error") return refused("receiver-needed", removal.error)
    const secrets = { receivers, heartbeat: previous.heartbeat }
    if (!(await store(parts, { ...removal.value, secrets, previous, isCurrent })))
      return dropReceiver(parts, name)
  }
  const warnings = receivers.length === 0 ? ["no receiver is left, so nobody is notified of anything"] : []
  return { kind: "ok", body: { name, changed, receivers: receivers.map((each) => each.name), warnings } }
}

const undecryptable = refused(
  "rules-malformed",
  "the stored receivers cannot be decrypted; restore RECEIVER_KEY, or apply a file with all rules",
)

/** Deletes the secrets of former receivers that have nothing left to deliver. */
export async function forgetFormer(parts: RuleParts): Promise<void> {
  const { finished } = parts.outbox
  if (finished.length === 0) return
  const { previous, isCurrent } = await readSecrets(parts)
  if (previous === undefined) return
  const former = (previous.former ?? []).filter(({ name }) => !finished.includes(name))
  const sealed = await parts.secrets.seal({ ...previous, former })
  if (!isCurrent()) return
  parts.commit(readClock(), () => {
    parts.secrets.store(sealed)
    parts.outbox.forget(finished)
    return []
  })
}

/** `previous` is `undefined` if decryption fails. `isCurrent` is false after another change. */
async function readSecrets({ secrets, tables }: RuleParts) {
  const sealed = tables.setting("secrets")
  const previous = await secrets.read().catch(() => undefined)
  return { previous, isCurrent: (): boolean => tables.setting("secrets") === sealed }
}

interface Change {
  readonly rules: AlertRules
  readonly secrets: AlertSecrets
  readonly previous: AlertSecrets
  readonly isCurrent: () => boolean
  /** Adapts an open group to the new routes. */
  readonly moved?: ((group: Group) => Group) | undefined
}

/** Returns false, and stores nothing, if another change came first. */
async function store(
  parts: RuleParts,
  { rules, secrets, previous, isCurrent, moved }: Change,
): Promise<boolean> {
  const { tables, outbox, incidents } = parts
  const now = readClock()
  const closing = movedAway(previous.receivers, secrets.receivers).filter(({ name }) => outbox.isInUse(name))
  const former = [
    ...(previous.former ?? []).filter(({ name }) => outbox.isInUse(name)),
    ...closing.map((receiver) => ({ ...receiver, name: formerName(receiver.name, now) })),
  ]
  const sealed = await parts.secrets.seal({ ...secrets, former })
  if (!isCurrent()) return false
  parts.commit(now, () => {
    parts.secrets.store(sealed)
    tables.storeSetting("heartbeat_every_ms", String(secrets.heartbeat?.every ?? ""))
    const before = [...previous.receivers, ...(previous.former ?? [])]
    const events = outbox.replaceReceivers([...secrets.receivers, ...former], before, now)
    const closed = closing.flatMap(({ name }) => outbox.close(name, formerName(name, now), now))
    incidents.replaceRules(
      rules,
      (group) => (closed.includes(group) ? undefined : (moved?.(group) ?? group)),
      now,
    )
    const isSameMonitor = JSON.stringify(previous.heartbeat) === JSON.stringify(secrets.heartbeat)
    return isSameMonitor ? events : [...events, ...notePing(tables, undefined, now)]
  })
  parts.stored(secrets.heartbeat?.every)
  return true
}
