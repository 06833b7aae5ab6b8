/** One or several virtual IPs, behind the gate. */
import { isLinkLocal, zoned } from "../../../protocol/configuration/address.ts"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { has, list, optional, refuse, spread } from "../../../protocol/configuration/schema.ts"
import { deviceName, integer, truth, virtualIp } from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"

export type IpResource = ConfigOf<typeof ip>

export const ip = describeKind({
  keys: {
    address: spread(
      optional(
        "address",
        virtualIp,
        "Virtual IP with its prefix length. Required, unless there is `addresses`.",
      ),
    ),
    addresses: optional(
      "addresses",
      list("addresses with their prefix lengths", { min: 1, max: bounds.addresses }, () => virtualIp),
      "Several virtual IPs that start and stop together, instead of `address`. IPv4 and IPv6 may be mixed.",
    ).with({ since: 4 }),
    device: optional(
      "device",
      deviceName,
      "Interface that gets the address. Required for a link-local address.",
      "the one whose network contains the address",
    ),
    announceRate: optional(
      "announce_rate",
      integer(1, 1_000),
      "Most announcements and probes per second on the interface, in frames. The lowest value among an interface's resources applies to all of them.",
      "no limit",
    ).with({ since: 5, liveSince: 5 }),
    pingDuplicates: optional(
      "ping_duplicates",
      truth,
      "Another machine has the address only if it also answers a ping. For networks that answer ARP from a table.",
      "true if the service has a `command` or `ocf` pointer",
    ).with({ since: 6 }),
  },
  since: 2,
  endsWith: "gate",
  gated: (config) => addressesIn(config).map((virtualIp) => ({ virtualIp })),
  portOf: () => undefined,
  mayBeCloned: false,
  providesFiles: false,
  needsFiles: false,
  // A check spawns no process, and a lost carrier should be noticed quickly.
  monitorInterval: millis(1_000),
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: undefined,
  // The gate opens an address for one service.
  identities: ({ address, addresses = [], device }) => [
    { path: ["address"], value: address && zoned({ ...address, device }) },
    ...addresses.map((each, at) => ({ path: ["addresses", at], value: each && zoned({ ...each, device }) })),
  ],
  occupies: (config) => addressesIn(config).map(({ address }) => address),
  label: (config) =>
    addressesIn(config)
      .map((each) => `${zoned(each)}/${each.prefix}`)
      .join(", "),
  storage: () => "none",
  dataDirectories: () => [],
  check({ table, address, addresses = [] }) {
    if (!has(table, "address") && !has(table, "addresses"))
      refuse(table, "address", `missing, expected ${virtualIp.expected}`)
    if (has(table, "address") && has(table, "addresses"))
      refuse(table, "addresses", "found together with address, expected only one of the two")
    const local = [address, ...addresses].find((each) => each !== undefined && isLinkLocal(each.address))
    if (local !== undefined && !has(table, "device"))
      refuse(table, "device", `missing, expected the interface of the link-local address ${local.address}`)
  },
  warnings(config) {
    const { announceRate } = config
    // Each address needs a probe and an announcement.
    const seconds = announceRate === undefined ? 0 : (2 * addressesIn(config).length) / announceRate
    if (seconds <= 1) return []
    return [
      `announce_rate = ${announceRate} adds about ${Math.ceil(seconds)} s to each failover and switchover, also of other services on that interface`,
    ]
  },
})

type Prefixed = Pick<VirtualIp, "address" | "prefix">

/** The virtual IPs of a resource, whichever key has them. */
export function addressesIn(
  config: Partial<VirtualIp> & { addresses?: readonly Prefixed[] | undefined },
): readonly VirtualIp[] {
  const { address, prefix, addresses = [], device, announceRate } = config
  const all = address === undefined || prefix === undefined ? addresses : [{ address, prefix }]
  return all.map((each) => ({ ...each, device, announceRate }))
}
