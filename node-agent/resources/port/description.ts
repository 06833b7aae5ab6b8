/** A TCP or UDP port on all addresses of a node, behind the gate (SPEC G11). */
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { transports } from "../../../protocol/configuration/ports.ts"
import { oneOf, required, withDefault } from "../../../protocol/configuration/schema.ts"
import { integer } from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"

export type PortResource = ConfigOf<typeof port>

const sshPort = 22
/** The default of `net.ipv4.ip_local_port_range`, which also applies to IPv6. */
const ephemeral = { from: 32_768, to: 60_999 }

export const port = describeKind({
  keys: {
    port: required(
      "port",
      integer(1, 65_535),
      "Port that is [open only on the owner](../how-to/set-up/clients.md#a-gated-port).",
    ),
    protocol: withDefault("protocol", oneOf(...transports), "tcp", "For both protocols, add two resources."),
  },
  since: 4,
  endsWith: "gate",
  gated: ({ protocol, port }) => [{ servicePort: { protocol, port } }],
  portOf: ({ protocol, port }) =>
    protocol === undefined || port === undefined ? undefined : { protocol, port },
  mayBeCloned: false,
  providesFiles: false,
  needsFiles: false,
  // A check spawns no process.
  monitorInterval: millis(1_000),
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: undefined,
  // Services on different nodes may have the same port.
  identities: () => [],
  occupies: ({ protocol, port }) => [`${protocol}/${port}`],
  label: ({ protocol, port }) => `${protocol.toUpperCase()} port ${port}`,
  storage: () => "none",
  dataDirectories: () => [],
  check: () => undefined,
  warnings({ protocol, port }) {
    if (protocol === "tcp" && port === sshPort)
      return [
        `TCP port ${port} is closed on every node but the owner, also while the agent is stopped. This locks you out unless sshd listens on another port too`,
      ]
    if (port < ephemeral.from || port > ephemeral.to) return []
    return [
      `${protocol.toUpperCase()} port ${port} is an ephemeral port (${ephemeral.from} to ${ephemeral.to}), so the gate would block outgoing connections that happen to get it. Choose another, or add it to net.ipv4.ip_local_reserved_ports`,
    ]
  },
})
