/** Guesses from the name of an OCF agent, a unit or a program which storage it writes. */

export type Storage =
  | "none"
  /** Data that another node could use as well, for example a database. */
  | "data"
  /** Such data on a disk, which is corrupted if two nodes use it at once. */
  | "exclusive-disk"

export function storageByName(name: string): Storage {
  const lower = name.toLowerCase()
  const beginsWith = (prefixes: readonly string[]) => prefixes.some((prefix) => lower.startsWith(prefix))
  if (lower.endsWith(".mount") || beginsWith(diskNames)) return "exclusive-disk"
  return beginsWith(dataNames) ? "data" : "none"
}

/** Software that needs exclusive use of a disk. */
const diskNames = [
  "filesystem",
  "mount",
  "lvm",
  "zfs",
  "zpool",
  "raid1",
  "mdraid",
  "drbd",
  "crypt",
  "vdo-vol",
  "virtualdomain",
]

/** Software that exports a disk or runs a database. */
const dataNames = [
  "exportfs",
  "nfs-server",
  "nfs-kernel-server",
  "nfsserver",
  "iscsi",
  "nvmet",
  "smb-share",
  "postgres",
  "pgsql",
  "pg_",
  "mysql",
  "mariadb",
  "galera",
  "mongo",
  "redis",
  "valkey",
  "influx",
  "oracle",
  "db2",
  "sybase",
  "sapdatabase",
  "slapd",
  "etcd",
  "minio",
]
