/** A virtual IP, behind the gate. */
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { optional, required, spread } from "../../../protocol/configuration/schema.ts"
import { deviceName, virtualIp } from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"

export type IpResource = ConfigOf<typeof ip>

export const ip = describeKind({
  keys: {
    address: spread(required("address", virtualIp, "Virtual IP with its prefix length.")),
    device: optional(
      "device",
      deviceName,
      "Interface that gets the address.",
      "the one whose network contains the address",
    ),
  },
  since: 2,
  endsWith: "gate",
  gated: ({ address, prefix, device }) => ({ virtualIp: { address, prefix, device } }),
  portOf: () => undefined,
  mayBeCloned: false,
  providesFiles: false,
  needsFiles: false,
  // A check spawns no process, and a lost carrier should be noticed quickly.
  monitorInterval: millis(1_000),
  replicas: undefined,
  // The gate opens an address for one service.
  identity: ({ address }) => ({ key: "address", value: address?.address }),
  label: ({ address, prefix }) => `${address}/${prefix}`,
  storage: () => "none",
  dataDirectories: () => [],
  check: () => undefined,
  warnings: () => [],
})
