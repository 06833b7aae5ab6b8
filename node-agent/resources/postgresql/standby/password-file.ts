/**
 * The file from which a standby reads the replication password (SPEC PG5, PG32).
 *
 * A snapshot or a file copy of a standby has the same `primary_conninfo`, and so the same name at the
 * primary. If it could log in, it would confirm commits that the real standby lacks. The setting therefore
 * names the file through a descriptor that only a server started by the agent inherits. For any other
 * server, it names a temporary file, which a copy deletes when it starts.
 */
import { statSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import { attempt, tryOr } from "../../../../protocol/result.ts"
import { connectionString, parseConnectionString } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import { editOwned, makeOwnedFolder, readOwned, removeOwned } from "../owner.ts"
import { dataDescriptor } from "../server.ts"

/** `pg_basebackup` skips files with this prefix. */
const name = "pgsql_tmp.quorumbeat-pgpass"

/** Releases up to 0.4.0 keep the password here. */
const earlierName = "quorumbeat.pgpass"

const throughDescriptor = `/proc/self/fd/${dataDescriptor}/${name}`

/**
 * A postmaster deletes this file before it starts any other process, and also after a crash. The path is
 * relative to the data directory, in which the server's processes run.
 */
const temporary = `base/pgsql_tmp/${name}`

/** Returns the path for `primary_conninfo`. */
export function storePassword(instance: Instance, password: string): string {
  const passfile = hasDescriptor(instance) ? throughDescriptor : temporary
  if (passfile === temporary) storeEntry(instance, temporary, entryFor(password))
  storeEntry(instance, name, entryFor(password))
  removeOwned(instance.owner, join(instance.data, earlierName))
  return passfile
}

function storeEntry({ owner, data }: Instance, path: string, entry: string): void {
  const file = join(data, path)
  if (path === temporary) makeOwnedFolder(owner, dirname(file))
  if (!isPrivate(file)) removeOwned(owner, file)
  editOwned(owner, file, () => entry, 0o600)
}

/** A primary needs no password file, which would only get into its backups. */
export function removePassfile({ owner, data }: Instance): void {
  for (const each of [name, earlierName]) removeOwned(owner, join(data, each))
  // Its directory may be missing, or belong to another user. The agent has then stored nothing in it.
  attempt(() => removeOwned(owner, join(data, temporary)))
}

export function usesCurrentPassword(instance: Instance): boolean {
  const file = join(instance.data, name)
  return isPrivate(file) && readOwned(file) === entryFor(instance.password)
}

/** Lets a standby without the descriptor find its password, but not its copies. Called with each check. */
export function keepPasswordInReach(instance: Instance): void {
  const connection = parseConnectionString(instance.settings().source)
  const { passfile = "" } = connection
  const stored = basename(passfile)
  if (stored !== name && stored !== earlierName) return
  if (passfile === throughDescriptor && hasDescriptor(instance)) return
  const entry = readOwned(join(instance.data, stored))
  if (entry === undefined || !instance.isRunning) return
  storeEntry(instance, temporary, entry)
  if (passfile === temporary) return
  storeEntry(instance, name, entry)
  instance.write({ source: connectionString({ ...connection, passfile: temporary }) })
  // With the path of an earlier release, the server is streaming, and a reload would interrupt that.
  if (passfile === throughDescriptor) instance.reloads.request()
}

/** The `primary_conninfo` for a restart by the agent, after which the server has the descriptor again. */
export function sourceAfterRestart(instance: Instance): string {
  return instance.settings().source.replace(temporary, throughDescriptor)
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
