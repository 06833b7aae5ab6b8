/**
 * The file from which a standby reads the replication password (SPEC PG5, PG32).
 *
 * A snapshot or a file copy of a standby has the same `primary_conninfo`, and so the same name at the
 * primary. If it could log in, it would confirm commits that the real standby lacks. The setting therefore
 * names the file through a descriptor that only a server started by the agent inherits.
 */
import { statSync } from "node:fs"
import { join } from "node:path"
import { tryOr } from "../../../../protocol/result.ts"
import type { Note } from "../../notes.ts"
import type { Instance } from "../instance.ts"
import { editOwned, readOwned, removeOwned } from "../owner.ts"
import { dataDescriptor } from "../server.ts"

/** `pg_basebackup` skips files with this prefix. */
const name = "pgsql_tmp.quorumbeat-pgpass"

/** Releases up to 0.4.0 keep the password here. */
const earlierName = "quorumbeat.pgpass"

const throughDescriptor = `/proc/self/fd/${dataDescriptor}/${name}`

/** Returns the path for `primary_conninfo`. */
export function storePassword(instance: Instance, password: string): string {
  const { owner, data } = instance
  const file = join(data, name)
  if (!isPrivate(file)) removeOwned(owner, file)
  editOwned(owner, file, () => entryFor(password), 0o600)
  removeOwned(owner, join(data, earlierName))
  // The server's processes run in the data directory, so the plain name is enough.
  return hasDescriptor(instance) ? throughDescriptor : name
}

/** A primary needs no password file, which would only get into its backups. */
export function removePassfile({ owner, data }: Instance): void {
  for (const each of [name, earlierName]) removeOwned(owner, join(data, each))
}

export function usesCurrentPassword(instance: Instance): boolean {
  const file = join(instance.data, name)
  return isPrivate(file) && readOwned(file) === entryFor(instance.password)
}

/** Lets a standby that an operator has started by hand find its password. Called with each check. */
export function keepPasswordInReach(instance: Instance): void {
  const { source } = instance.settings()
  if (source.includes(throughDescriptor) && !hasDescriptor(instance))
    instance.change({ source: source.replace(throughDescriptor, name) })
}

/** No fault, because nothing is at risk until a copy is started. */
export function noteOnExposedPassword(instance: Instance): Note | undefined {
  const { source } = instance.settings()
  const namesFile = [name, earlierName].some((file) => source.includes(file))
  if (!namesFile || source.includes(throughDescriptor)) return undefined
  const { service = "SERVICE", network } = instance.options
  return {
    effect: "info",
    text: "was started by hand or by an older agent, so a snapshot of it could confirm writes in its place",
    fix: `quorumbeat service restart ${service} ${network.node}`,
  }
}

/** The `primary_conninfo` for a restart by the agent, after which the server has the descriptor again. */
export function sourceAfterRestart(instance: Instance): string {
  const { source } = instance.settings()
  return source.includes(throughDescriptor) ? source : source.replace(name, throughDescriptor)
}

/** A server that was started by hand or by an earlier release has none. The agent starts a stopped one. */
function hasDescriptor({ pid, data }: Instance): boolean {
  if (pid === undefined) return true
  return tryOr(() => {
    const held = statSync(`/proc/${pid}/fd/${dataDescriptor}`, { bigint: true })
    const own = statSync(data, { bigint: true })
    return held.dev === own.dev && held.ino === own.ino
  }, false)
}

/** libpq ignores a file that the group can read, as it can after a copy of data with group access. */
function isPrivate(file: string): boolean {
  return ((statSync(file, { throwIfNoEntry: false })?.mode ?? 0) & 0o077) === 0
}

const entryFor = (password: string): string => `*:*:*:*:${password.replace(/[\\:]/g, "\\$&")}\n`
