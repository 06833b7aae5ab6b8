/**
 * Answers to corosync-qnetd-tool, in the original server's format, because scripts parse them. A query is
 * a line of words: `status`, or `list`, optionally followed by `verbose` and `cluster "NAME"`. Pure.
 */
import type { Device } from "./session.ts"

export interface ListedDevice {
  readonly device: Device
  readonly peer: string
  readonly isSecure: boolean
  readonly isCertificateVerified: boolean
}

export interface Listing {
  /** For example `127.0.0.1:5403`. */
  readonly address: string
  readonly tls: "unsupported" | "supported"
  readonly isCertificateRequired: boolean
  readonly messageBytesMax: number
  readonly devices: readonly ListedDevice[]
}

export function answerQuery(query: string, listing: Listing): string {
  const [command = "", ...rest] = query.match(/"(?:[^"\\]|\\.)*"|\S+/g) ?? []
  const isVerbose = rest.includes("verbose")
  const named = rest[rest.indexOf("cluster") + 1]
  const cluster = rest.includes("cluster") && named !== undefined ? unquoted(named) : undefined
  switch (command) {
    case "status":
      return `OK\n${status(listing, isVerbose)}`
    case "list":
      return `OK\n${list(listing.devices, isVerbose, cluster)}`
    case "shutdown":
      return "Error\nThis is quorumbeat-qnetd; stop it with: systemctl stop quorumbeat-qnetd\n"
    default:
      return command === "" ? "Error\nNo command specified\n" : `Error\nUnknown command '${command}'\n`
  }
}

function unquoted(word: string): string {
  return word.startsWith('"') ? word.slice(1, -1).replace(/\\(.)/g, "$1") : word
}

function status(listing: Listing, isVerbose: boolean): string {
  const { address, tls, isCertificateRequired, messageBytesMax, devices } = listing
  const certificate = isCertificateRequired ? " (client certificate required)" : ""
  const clusters = new Set(devices.map(({ device }) => device.cluster))
  return [
    `QNetd address:\t\t\t${address}`,
    `TLS:\t\t\t\t${tls === "supported" ? `Supported${certificate}` : "Unsupported"}`,
    `Connected clients:\t\t${devices.length}`,
    `Connected clusters:\t\t${clusters.size}`,
    ...(isVerbose ? [`Maximum send/receive size:\t${messageBytesMax}/${messageBytesMax} bytes`] : []),
    "",
  ].join("\n")
}

function list(devices: readonly ListedDevice[], isVerbose: boolean, wanted: string | undefined): string {
  const clusters = Map.groupBy(devices, ({ device }) => device.cluster)
  return [...clusters]
    .filter(([name]) => wanted === undefined || name === wanted)
    .map(([name, nodes]) => clusterText(name, nodes, isVerbose))
    .join("")
}

function clusterText(name: string, nodes: readonly ListedDevice[], isVerbose: boolean): string {
  const [first] = nodes
  if (first === undefined) return ""
  const sorted = nodes.toSorted((a, b) => a.device.node - b.device.node)
  return [
    `Cluster "${name}":`,
    `    Algorithm:\t\t${algorithmText(first.device)}`,
    `    Tie-breaker:\t${tieBreakerText(first.device)}`,
    ...sorted.flatMap((node) => nodeLines(node, isVerbose)),
    "",
  ].join("\n")
}

function algorithmText({ algorithm, keepsActivePartition }: Device): string {
  if (algorithm === "lms") return "LMS"
  if (algorithm === "2nodelms") return "2Node LMS"
  return `Fifty-Fifty split${keepsActivePartition ? " (KAP Tie-breaker)" : ""}`
}

function tieBreakerText({ tieBreaker }: Device): string {
  return tieBreaker.kind === "node"
    ? `Node with node ID ${tieBreaker.node}`
    : `Node with ${tieBreaker.kind} node ID`
}

function nodeLines(
  { device, peer, isSecure, isCertificateVerified }: ListedDevice,
  isVerbose: boolean,
): readonly string[] {
  const { node, heartbeat, ring, configured, members = [], heuristics, answered, version } = device
  const verbose = (line: string): readonly string[] => (isVerbose ? [line] : [])
  const result = { pass: "Pass", fail: "Fail", undefined: "Undefined" }[heuristics]
  const hasResult = heuristics !== "undefined"
  const vote = { ack: "ACK", nack: "NACK", none: "No change" }[answered?.vote ?? "none"]
  const secured = isSecure ? `Yes${isCertificateVerified ? " (client certificate verified)" : ""}` : "No"
  return [
    `    Node ID ${node}:`,
    `        Client address:\t\t${peer}`,
    ...verbose(`        HB interval:\t\t${heartbeat}ms`),
    ...(version === undefined ? [] : [`        Configuration version:\t${version}`]),
    `        Configured node list:\t${configured.join(", ")}`,
    ...verbose(`        Ring ID:\t\t${ring.node}.${ring.sequence.toString(16)}`),
    `        Membership node list:\t${members.join(", ")}`,
    ...(isVerbose || hasResult ? [`        Heuristics:\t\t${result}`] : []),
    ...verbose(`        TLS active:\t\t${secured}`),
    `        Vote:\t\t\t${vote}${answered === undefined ? "" : ` (${vote})`}`,
  ]
}
