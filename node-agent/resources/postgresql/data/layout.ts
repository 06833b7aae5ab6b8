/** The parts of a database that lie outside its data directory: tablespaces, and WAL on another disk. */
import { existsSync, lstatSync, readdirSync, readlinkSync, statfsSync } from "node:fs"
import { dirname, join, resolve } from "node:path"
import { wallNow } from "../../../host/kernel/clock.ts"
import { readOwned } from "../owner.ts"

/** Holds a new copy beside the old data. PostgreSQL leaves names with this prefix out of base backups. */
export const staging = "pgsql_tmp.quorumbeat"

export const timeInName = (): string => new Date(wallNow()).toISOString().replace(/\W/g, "")

/** The existing directories that hold the files of a database. The data directory comes last. */
export function partsOf(data: string): readonly string[] {
  const version = readOwned(join(data, "PG_VERSION")) ?? ""
  const tablespaces = tablespacesOf(data).flatMap(({ location }) => foldersIn(location, version))
  return [...tablespaces, linkedWalOf(data) ?? "", data].filter(existsSync)
}

export interface Tablespace {
  /** Servers of other major versions may have their own subdirectories there. */
  readonly location: string
}

export function tablespacesOf(data: string): readonly Tablespace[] {
  const folder = join(data, "pg_tblspc")
  return entriesOf(folder).flatMap((oid) => {
    const location = targetOf(join(folder, oid))
    return location === undefined ? [] : [{ location }]
  })
}

/** The subdirectories of a tablespace that servers of this major version use, such as `PG_15_202209061`. */
export function foldersIn(location: string, version: string): readonly string[] {
  return entriesOf(location)
    .filter((name) => new RegExp(`^PG_${Number.parseInt(version, 10)}_\\d+$`).test(name))
    .map((name) => join(location, name))
}

/** Undefined if `pg_wal` is no symlink. */
export function linkedWalOf(data: string): string | undefined {
  return targetOf(join(data, "pg_wal"))
}

/** Free space on the file system that holds the path, or would hold it. */
export function freeBytesAt(path: string): number {
  if (!existsSync(path)) return freeBytesAt(dirname(path))
  const { bavail, bsize } = statfsSync(path)
  return bavail * bsize
}

/** In bytes: one WAL segment. A primary that cannot create the next segment shuts down. */
const freeBytesMin = 16 << 20

/** The data directory or the WAL directory, if its disk is full. */
export function fullFolderOf(data: string): string | undefined {
  return [data, linkedWalOf(data) ?? data].find((folder) => freeBytesAt(folder) < freeBytesMin)
}

/** What an operator should know before other nodes copy this data. */
export function layoutWarnings(data: string, walDirectory: string | undefined): readonly string[] {
  const wal = linkedWalOf(data)
  return [
    ...(wal !== undefined && walDirectory === undefined
      ? [
          `the WAL of ${data} is in ${wal}, but a new copy puts it in the data directory; set wal_dir = "${wal}"`,
        ]
      : []),
    ...tablespacesOf(data).map(
      ({ location }) =>
        `the tablespace ${location} must exist on every node and belong to the owner of the data`,
    ),
    ...(existsSync(join(data, "lost+found"))
      ? [
          `${data} has lost+found, so PostgreSQL cannot copy or rewind it; use a directory below the mount point`,
        ]
      : []),
  ]
}

export function entriesOf(folder: string): readonly string[] {
  return existsSync(folder) ? readdirSync(folder) : []
}

/** Throws unless `initdb` and `pg_basebackup` would accept the directory. */
export function assertEmpty(folder: string): void {
  assertNoMountPoint(folder)
  if (entriesOf(folder).length > 0)
    throw new Error(`${folder} is not empty and is not a data directory; move its files away`)
}

export function assertNoMountPoint(folder: string): void {
  if (existsSync(join(folder, "lost+found")))
    throw new Error(
      `PostgreSQL copies nothing into ${folder}, which has lost+found; use a directory below it`,
    )
}

function targetOf(path: string): string | undefined {
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true
  return isLink ? resolve(dirname(path), readlinkSync(path)) : undefined
}
