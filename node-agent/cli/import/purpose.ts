/** Finds the resource that says best what a service is for, so that the service can be named after it. */

const addresses = /^(IP(addr2?|v6addr|srcaddr)|vip)$/i
const storage = /^(drbd(disk|upper)?|LVM(-activate)?|Filesystem|Raid1|mdraid|ZFS|iscsi|crypt|.*\.mount)$/i
/** These prepare, announce or watch another program. */
const accessories =
  /^(Route|SendArp|portblock|symlink|drbdlinks|Delay|MailTo|ClusterMon|nfsnotify|rpcbind|portmap|nfs-?(common|lock)|crond?|aws-?(vip|eip|vpc.*)|azure-lb|gcp-.*|.*\.timer|.*[_-]exporter)(\.service)?$/i

/** The later a pattern, the less its resources say. Any other program says more than all of them. */
const ranks = [storage, addresses, accessories]

/**
 * `resources` are in start order. `typeOf` gives the name of the agent, unit or init script. Of equal ones
 * the first wins, because operators put what matters least at the end.
 */
export function mainResource<Resource>(
  resources: readonly Resource[],
  typeOf: (resource: Resource) => string,
): Resource | undefined {
  const rankOf = (resource: Resource): number => ranks.findIndex((pattern) => pattern.test(typeOf(resource)))
  return resources.toSorted((a, b) => rankOf(a) - rankOf(b))[0]
}
