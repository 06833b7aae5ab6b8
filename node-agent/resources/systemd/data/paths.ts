/** Tells from its path whether a file is data, and whether it would stay behind in a failover (SPEC SU11). */
import { readFile } from "node:fs/promises"

/** Network and cluster file systems, which several nodes may mount at once. */
export const sharedType =
  /^(fuse\.)?(nfs4?|cifs|smb3|ceph(-fuse)?|glusterfs|gfs2|ocfs2|lustre|gpfs|beegfs|afs|9p|virtiofs|sshfs|davfs|s3fs|rclone)$/

const notData = [
  /^\/(proc|sys|dev|run|var\/run|var\/lock)(\/|$)/,
  /\/(\.?|[^/]*[-_])(logs?|caches?|te?mp)(\/|$)/,
  /\.(log([.-][\d.-]+)?(\.gz)?|out|err|pid|lock|lck|te?mp|cache)$/,
  // Request buffers, a chroot and caches, which their packages keep outside /var/cache.
  /^\/var\/(lib\/(nginx|haproxy|varnish)|spool\/squid)(\/|$)/,
]

/** False for logs, caches, pid files, locks and temporary files. */
export function mayBeData(path: string): boolean {
  return path.startsWith("/") && !notData.some((pattern) => pattern.test(path))
}

export function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(directory.replace(/\/*$/, "/"))
}

/** Sorted, and without those that are inside another. */
export function outermost(paths: readonly string[]): readonly string[] {
  const all = [...new Set(paths)].sort()
  return all.filter((path) => !all.some((other) => other !== path && isWithin(path, other)))
}

/** The mount points whose files another node can get. A root file system belongs to one node. */
export async function sharedMounts(table = "/proc/self/mounts"): Promise<readonly string[]> {
  return (await readFile(table, "utf8")).split("\n").flatMap((line) => {
    const [source = "", point = "", type = ""] = line.split(" ")
    if (point === "/" || !(sharedType.test(type) || source.startsWith("/dev/drbd"))) return []
    return point.replaceAll(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)))
  })
}

/** systemd.unit(5): `srv-my\x2ddata.mount` mounts /srv/my-data. */
export function mountPointOf(unit: string): string {
  const bytes = `/${unit.replace(/\.\w+$/, "")}`
    .replaceAll("-", "/")
    .replaceAll(/\\x([0-9a-f]{2})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)))
  return Buffer.from(bytes, "latin1").toString()
}
