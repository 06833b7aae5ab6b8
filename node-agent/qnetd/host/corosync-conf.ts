/**
 * Reads and edits corosync.conf: the cluster's name, its nodes and its quorum device. The file has sections
 * in braces with lines `key: value`; comments begin with #. Corosync merges sections of the same name.
 */
import { err, ok, type Result } from "../../../protocol/result.ts"

/** The port of this service. No corosync-qnetd listens there, so none can answer in its place. */
export const ownPort = 5423
/** The port of corosync-qnetd, which corosync-qdevice uses by default. */
export const stockPort = 5403
/** Names the witness in `quorum.device.net` (SPEC QD13). Corosync ignores keys that it does not know. */
export const witnessKey = "quorumbeat_witness"
/** Records in the device that it has replaced `two_node`. pcs and Proxmox keep keys, but drop comments. */
const replacesKey = "quorumbeat_replaces"
/** Stands for `two_node` during a setup or removal, while the file has neither it nor the device. */
const suspended = "# two_node: 1 (suspended by quorumbeat)"
const suspendedLines = /^[ \t]*# two_node: 1 \(suspended by quorumbeat\)\r?\n/gm

export interface CorosyncNode {
  readonly id: number
  /** The first address if the node has no name. */
  readonly name: string
  /** `ring0_addr`. */
  readonly address?: string | undefined
}

export interface CorosyncConfiguration {
  readonly cluster: string
  readonly nodes: readonly CorosyncNode[]
  /** `totem.config_version`. */
  readonly version: bigint | undefined
  readonly waitsForAll: boolean
  readonly device: ConfiguredDevice | undefined
  /** Undefined where the file leaves the default. */
  readonly numbers: {
    readonly nodeVotes: readonly number[]
    readonly deviceVotes: number | undefined
    readonly expectedVotes: number | undefined
    readonly timeout?: number | undefined
    readonly syncTimeout: number | undefined
  }
}

export interface ConfiguredDevice {
  readonly host: string | undefined
  readonly port: number
  readonly algorithm: string
  readonly tieBreaker?: string | undefined
  readonly witness: string | undefined
}

/** A line that is neither empty nor a comment. */
export type CorosyncLine = {
  /** Starts at 1. */
  readonly line: number
  /** The open sections, joined by dots, including one that this line opens or closes. */
  readonly path: string
} & (
  | { readonly kind: "open" | "close" | "unreadable" }
  | { readonly kind: "setting"; readonly key: string; readonly value: string }
)

export function* corosyncLines(text: string): Generator<CorosyncLine> {
  const paths: string[] = []
  for (const [index, untrimmed] of text.split("\n").entries()) {
    const content = untrimmed.trim()
    if (content === "" || content.startsWith("#")) continue
    const [, opened] = /^(\w+)\s*\{$/.exec(content) ?? []
    const [, key, value = ""] = /^([\w.]+)\s*:\s*(.*)$/s.exec(content) ?? []
    if (opened !== undefined) paths.push(paths.length === 0 ? opened : `${paths.at(-1)}.${opened}`)
    const place = { line: index + 1, path: paths.at(-1) ?? "" }
    if (opened !== undefined) yield { ...place, kind: "open" }
    else if (key !== undefined) yield { ...place, kind: "setting", key, value }
    else yield { ...place, kind: content === "}" && paths.pop() !== undefined ? "close" : "unreadable" }
  }
}

export function readCorosyncConf(text: string): Result<CorosyncConfiguration, string> {
  const nodes: Map<string, string>[] = []
  const values = new Map<string, string>()
  for (const line of corosyncLines(text)) {
    if (line.kind === "open" && line.path === "nodelist.node") nodes.push(new Map())
    if (line.kind !== "setting") continue
    if (line.path === "nodelist.node") nodes.at(-1)?.set(line.key, line.value)
    else values.set(`${line.path}.${line.key}`, line.value)
  }
  return configurationOf(values, nodes)
}

type Values = ReadonlyMap<string, string>

/** `values` has the full path of each key, and `nodes` the keys of each `node` section. */
export function configurationOf(
  values: Values,
  nodes: readonly Values[],
): Result<CorosyncConfiguration, string> {
  const cluster = values.get("totem.cluster_name")
  if (cluster === undefined) return err("totem has no cluster_name, which corosync-qdevice needs")
  if (nodes.length === 0) return err("found no node in nodelist, expected at least one")
  const described = nodes.map((node) => ({
    id: Number(node.get("nodeid")),
    name: node.get("name") ?? node.get("ring0_addr") ?? "",
    address: node.get("ring0_addr"),
  }))
  const wrong = described.find(({ id }) => !Number.isInteger(id) || id < 1 || id > 65_535)
  if (wrong !== undefined) return err(`node ${wrong.name} needs a nodeid from 1 to 65535`)
  const version = values.get("totem.config_version") ?? ""
  const numberAt = (key: string) => (values.has(key) ? Number(values.get(key)) : undefined)
  return ok({
    cluster,
    nodes: described,
    version: /^\d+$/.test(version) ? BigInt(version) : undefined,
    waitsForAll: Number(values.get("quorum.wait_for_all") ?? 0) !== 0,
    device: configuredDevice(values),
    numbers: {
      nodeVotes: nodes.map((node) => Number(node.get("quorum_votes") ?? 1)),
      deviceVotes: numberAt("quorum.device.votes"),
      expectedVotes: numberAt("quorum.expected_votes"),
      timeout: numberAt("quorum.device.timeout"),
      syncTimeout: numberAt("quorum.device.sync_timeout"),
    },
  })
}

function configuredDevice(values: Values): ConfiguredDevice | undefined {
  if (!values.has("quorum.device.model")) return undefined
  const net = (key: string): string | undefined => values.get(`quorum.device.net.${key}`)
  return {
    host: net("host"),
    port: Number(net("port") ?? stockPort),
    algorithm: net("algorithm") ?? "ffsplit",
    tieBreaker: net("tie_breaker"),
    witness: net(witnessKey),
  }
}

export interface DeviceSection {
  readonly algorithm: "ffsplit" | "lms"
  /** Undefined if this node knows no witness yet. */
  readonly witness: string | undefined
}

/**
 * Adds the quorum device, whose server is `quorumbeat qnetd` on each node, and raises `config_version`.
 * `two_node`, which corosync refuses together with a device, is removed and recorded in the device.
 */
export function withDevice(text: string, { algorithm, witness }: DeviceSection): Result<string, string> {
  const [quorum] = quorumSections(text)
  if (quorum === undefined) return err("there is no quorum section")
  if (deviceIn(text) !== undefined) return err("quorum has a device already; remove it first")
  if (!/^\s*provider\s*:\s*corosync_votequorum\s*$/m.test(text))
    return err("a quorum device needs `provider: corosync_votequorum` in the quorum section")
  const [, weight] = /^\s*quorum_votes\s*:[ \t]*(?!0*1\s*$)(\S+)/m.exec(text) ?? []
  if (weight !== undefined)
    return err(
      `a node has quorum_votes: ${weight}, but corosync-qdevice needs one vote per node; while all nodes are ` +
        "online, set quorum_votes: 1 for each",
    )
  const conflict = conflictIn(text, nodeCountOf(text), algorithm)
  if (conflict !== undefined) return err(`${conflict}; remove that line from the quorum section first`)
  // With lms, one node and the device have a majority, so the device has one vote less than the nodes.
  const votes = algorithm === "ffsplit" ? "    votes: 1\n" : ""
  const named = witness === undefined ? [] : [`${witnessKey}: ${witness}`]
  const replaced = twoNodeSuspended(text).includes(suspended) ? [`${replacesKey}: two_node`] : []
  const lines = [
    "host: 127.0.0.1",
    `port: ${ownPort}`,
    `algorithm: ${algorithm}`,
    "tls: off",
    ...named,
    ...replaced,
  ]
  const net = `    net {\n${lines.map((line) => `      ${line}\n`).join("")}    }\n`
  const device = `  device {\n    model: net\n${votes}${net}  }\n`.replaceAll("\n", lineEndOf(text))
  const added = `${text.slice(0, quorum.to)}${device}${text.slice(quorum.to)}`
  return ok(raisedVersion(twoNodeSuspended(added).replace(suspendedLines, "")))
}

function conflictIn(text: string, nodes: number, algorithm: DeviceSection["algorithm"]): string | undefined {
  const isSet = (key: string): boolean => new RegExp(`^\\s*${key}\\s*:\\s*0*[1-9]`, "m").test(text)
  const key = ["auto_tie_breaker", "last_man_standing", "allow_downscale"].find(isSet)
  if (key !== undefined) return `Corosync does not start with both ${key} and a quorum device`
  const expected = Number(/^\s*expected_votes\s*:\s*(\d+)/m.exec(text)?.[1] ?? 0)
  if (expected > 0 && (algorithm === "lms" || expected !== nodes + 1))
    return "expected_votes does not match the votes of the device, and Corosync can calculate it"
  if (algorithm === "lms" && isSet("wait_for_all"))
    return "with lms and wait_for_all, no node takes over the vote from a holder that has failed"
  return undefined
}

/**
 * Makes an existing device safe: it names the witness, moves off the port of corosync-qnetd, and has
 * `ffsplit` instead of `2nodelms`. Everything else stays. `config_version` rises if something changes.
 */
export function withUpdatedDevice(
  text: string,
  { host, port, algorithm }: ConfiguredDevice,
  witness: string,
): Result<string, string> {
  const device = deviceIn(text)
  const opening = device && /^([ \t]*)net\s*\{.*\r?\n/m.exec(text.slice(device.from, device.to))
  if (!device || !opening) return err("quorum has no device of the model net")
  if (port === stockPort && host !== undefined && !/^(127\.[\d.]+|::1|localhost)$/.test(host))
    return err(
      `the device uses the server ${host}. If that is a corosync-qnetd, remove the device and run ` +
        `\`quorumbeat qnetd device add\`. If it is this service, first set port ${ownPort} here and in its --listen`,
    )
  const from = device.from + opening.index + opening[0].length
  const to = endOfSection(text, from) ?? from
  const before = text.slice(from, to)
  const indent = /^[ \t]*(?=\w)/m.exec(before)?.[0] ?? `${opening[1]}  `
  const withLine = (body: string, key: string, value: string | number): string => {
    const line = new RegExp(`^([ \\t]*)${key}[ \\t]*:.*$`, "gm")
    return line.test(body)
      ? body.replace(line, `$1${key}: ${value}`)
      : `${body}${indent}${key}: ${value}${lineEndOf(text)}`
  }
  let body = port === stockPort ? withLine(before, "port", ownPort) : before
  if (algorithm === "2nodelms") body = withLine(body, "algorithm", "ffsplit")
  body = withLine(body, witnessKey, witness)
  if (body === before) return ok(text)
  // ffsplit needs `votes: 1`, which is the default for two nodes.
  const head = text.slice(0, from)
  const needsVotes = algorithm === "2nodelms" && !/^\s*votes\s*:/m.test(text.slice(device.from, device.to))
  const start = device.from + opening.index
  const votes = needsVotes ? `${opening[1]}votes: 1${lineEndOf(text)}` : ""
  return ok(raisedVersion(`${head.slice(0, start)}${votes}${head.slice(start)}${body}${text.slice(to)}`))
}

/** Reverts `withDevice`, and raises `config_version` again. */
export function withoutDevice(text: string, { restoresTwoNode = true } = {}): Result<string, string> {
  const device = deviceIn(text)
  if (device === undefined) return err("quorum has no device")
  const twoNode = hasReplacedTwoNode(text) ? `  ${suspended}${lineEndOf(text)}` : ""
  const rest = text.slice(0, device.from) + twoNode + text.slice(device.to)
  return ok(raisedVersion(restoresTwoNode ? twoNodeRestored(rest) : rest))
}

/** Suspends `two_node`, or restores a suspended one. `config_version` rises if something changes. */
export function withTwoNode(text: string, isOn: boolean): string {
  const changed = isOn ? twoNodeRestored(text) : twoNodeSuspended(text)
  return changed === text ? text : raisedVersion(changed)
}

export function hasTwoNode(text: string): boolean {
  return /^[ \t]*two_node[ \t]*:[ \t]*0*[1-9]/m.test(text)
}

/** Whether the file has `two_node` once the device is removed. */
export function returnsToTwoNode(text: string): boolean {
  return hasReplacedTwoNode(text) || (nodeCountOf(text) === 2 && hasTwoNode(twoNodeRestored(text)))
}

function hasReplacedTwoNode(text: string): boolean {
  return nodeCountOf(text) === 2 && new RegExp(`^\\s*${replacesKey}\\s*:\\s*two_node\\s*$`, "m").test(text)
}

function twoNodeSuspended(text: string): string {
  return text.replace(/^([ \t]*)two_node[ \t]*:[ \t]*0*[1-9].*/gm, `$1${suspended}`)
}

/** `two_node` returns only with two nodes. */
function twoNodeRestored(text: string): string {
  return nodeCountOf(text) === 2 ? text.replaceAll(suspended, "two_node: 1") : text
}

function nodeCountOf(text: string): number {
  return text.match(/^\s*node\s*\{/gm)?.length ?? 0
}

function lineEndOf(text: string): string {
  return text.includes("\r\n") ? "\r\n" : "\n"
}

interface Range {
  readonly from: number
  readonly to: number
}

/** The lines between the braces of each `quorum` section. */
function quorumSections(text: string): readonly Range[] {
  return [...text.matchAll(/^[ \t]*quorum\s*\{.*\r?\n/gm)].flatMap((opening) => {
    const from = opening.index + opening[0].length
    const to = endOfSection(text, from)
    return to === undefined ? [] : { from, to }
  })
}

/** The whole `quorum.device` section, including its first and last lines. */
function deviceIn(text: string): Range | undefined {
  return quorumSections(text).flatMap((quorum) => deviceWithin(text, quorum) ?? [])[0]
}

function deviceWithin(text: string, quorum: Range): Range | undefined {
  const opening = /^[ \t]*device\s*\{.*\r?\n/m.exec(text.slice(quorum.from, quorum.to))
  if (opening === null) return undefined
  const from = quorum.from + opening.index
  const closing = endOfSection(text, from + opening[0].length)
  return closing === undefined ? undefined : { from, to: text.indexOf("\n", closing) + 1 || text.length }
}

/** The start of the line that closes the section whose first line is at `from`. */
function endOfSection(text: string, from: number): number | undefined {
  let depth = 1
  for (const line of text.slice(from).matchAll(/^.*$/gm)) {
    if (/^\s*\w+\s*\{/.test(line[0])) depth += 1
    else if (/^\s*\}/.test(line[0])) depth -= 1
    if (depth === 0) return from + line.index
  }
  return undefined
}

const versionLine = /^(\s*config_version:\s*)(\d+)/m

function raisedVersion(text: string): string {
  return text.replace(versionLine, (_, label: string, version: string) => `${label}${BigInt(version) + 1n}`)
}

/** A file without `config_version` stays without. */
export function withVersion(text: string, version: bigint): string {
  return text.replace(versionLine, (_, label: string) => `${label}${version}`)
}
