/** Default paths, and the path options that several commands share. */
import type { Options } from "./command-line/description.ts"

export const defaultPaths = {
  config: "/etc/quorumbeat/cluster.toml",
  nodeKey: "/etc/quorumbeat/node.key",
  ringKey: "/etc/quorumbeat/ring.key",
  witnessAuthority: "/etc/quorumbeat/witness-ca.pem",
  alerts: "/etc/quorumbeat/alerts.toml",
  state: "/var/lib/quorumbeat",
  runtime: "/run/quorumbeat",
  ownWitness: "/var/lib/quorumbeat-witness",
  qnetd: "/etc/quorumbeat/qnetd",
  qnetdState: "/var/lib/quorumbeat/qnetd",
  qnetdStatusSocket: "/run/quorumbeat-qnetd/status.sock",
  /** The socket that corosync-qnetd-tool connects to. */
  qnetdSocket: "/run/corosync-qnetd/corosync-qnetd.sock",
} as const

/** Where the packages install docs/. The archives install it, like the program, below /usr/local. */
export const docsDirectory = `${process.execPath.startsWith("/usr/local/lib/quorumbeat/") ? "/usr/local" : "/usr"}/share/doc/quorumbeat/docs`

export const configOption = {
  config: { value: "FILE", default: defaultPaths.config, about: "cluster configuration" },
} as const satisfies Options

export const nodeOption = {
  node: { value: "NAME", about: "name of this node in the configuration (default: the host name)" },
} as const satisfies Options
