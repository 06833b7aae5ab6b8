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

export const unitEnvironmentFile = "/etc/default/quorumbeat"
