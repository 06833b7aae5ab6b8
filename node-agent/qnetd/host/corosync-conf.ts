/**
 * Reads what a registration needs from corosync.conf: the cluster's name and its nodes. The file has sections
 * in braces with lines `key: value`; comments begin with #.
 */
import { err, ok, type Result } from "../../../protocol/result.ts"

export interface CorosyncNode {
  readonly id: number
  /** The first address if the node has no name. */
  readonly name: string
}

export interface CorosyncConfiguration {
  readonly cluster: string
  readonly nodes: readonly CorosyncNode[]
}

export function readCorosyncConf(text: string): Result<CorosyncConfiguration, string> {
  const sections: string[] = []
  const nodes: Map<string, string>[] = []
  let cluster: string | undefined
  for (const line of text.split("\n").map((each) => each.trim())) {
    const [, opened] = /^(\w+)\s*\{$/.exec(line) ?? []
    const [, key = "", value = ""] = /^([\w.]+)\s*:\s*(.*)$/.exec(line) ?? []
    const path = sections.join(".")
    if (opened !== undefined) {
      sections.push(opened)
      if (sections.join(".") === "nodelist.node") nodes.push(new Map())
    } else if (line === "}") sections.pop()
    else if (path === "totem" && key === "cluster_name") cluster = value
    else if (path === "nodelist.node") nodes.at(-1)?.set(key, value)
  }
  if (cluster === undefined) return err("totem has no cluster_name, which corosync-qdevice needs")
  if (nodes.length < 2) return err(`found ${nodes.length} nodes in nodelist, expected at least two`)
  const described = nodes.map((node) => ({
    id: Number(node.get("nodeid")),
    name: node.get("name") ?? node.get("ring0_addr") ?? "",
  }))
  const wrong = described.find(({ id }) => !Number.isInteger(id) || id < 1 || id > 65_535)
  if (wrong !== undefined) return err(`node ${wrong.name} needs a nodeid from 1 to 65535`)
  return ok({ cluster, nodes: described })
}

export interface DeviceSection {
  readonly algorithm: "ffsplit" | "lms"
}

/**
 * Adds the quorum device, whose server is `quorumbeat qnetd` on each node, and raises `config_version`.
 * `two_node`, which corosync refuses beside a device, becomes a comment.
 */
export function withDevice(text: string, { algorithm }: DeviceSection): Result<string, string> {
  const quorum = sectionIn(text, "quorum")
  if (quorum === undefined) return err("there is no section quorum")
  if (deviceIn(text) !== undefined) return err("quorum has a device already; remove it first")
  // With lms, one node and the device have a majority, so the device has one vote less than the nodes.
  const votes = algorithm === "ffsplit" ? "    votes: 1\n" : ""
  const net = `    net {\n      host: 127.0.0.1\n      algorithm: ${algorithm}\n      tls: off\n    }\n`
  const lineEnd = text.includes("\r\n") ? "\r\n" : "\n"
  const device = `  device {\n    model: net\n${votes}${net}  }\n`.replaceAll("\n", lineEnd)
  const body = text.slice(quorum.from, quorum.to).replace(/^([ \t]*)(?=two_node:)/gm, "$1# ")
  return ok(raisedVersion(`${text.slice(0, quorum.from)}${body}${device}${text.slice(quorum.to)}`))
}

/** Takes back what `withDevice` has done, and raises `config_version` again. */
export function withoutDevice(text: string): Result<string, string> {
  const device = deviceIn(text)
  if (device === undefined) return err("quorum has no device")
  const rest = text.slice(0, device.from) + text.slice(device.to)
  return ok(raisedVersion(rest.replace(/^([ \t]*)# (?=two_node:)/gm, "$1")))
}

interface Range {
  readonly from: number
  readonly to: number
}

/** The lines between the braces of a section of the top level. */
function sectionIn(text: string, name: string): Range | undefined {
  const opening = new RegExp(`^${name}\\s*\\{.*\\r?\\n`, "m").exec(text)
  if (opening === null) return undefined
  const from = opening.index + opening[0].length
  const to = endOfSection(text, from)
  return to === undefined ? undefined : { from, to }
}

/** The whole section `quorum.device`, with its first and its last line. */
function deviceIn(text: string): Range | undefined {
  const quorum = sectionIn(text, "quorum")
  if (quorum === undefined) return undefined
  const opening = /^[ \t]*device\s*\{.*\r?\n/m.exec(text.slice(quorum.from, quorum.to))
  if (opening === null) return undefined
  const from = quorum.from + opening.index
  const closing = endOfSection(text, from + opening[0].length)
  return closing === undefined ? undefined : { from, to: text.indexOf("\n", closing) + 1 || text.length }
}

/** The beginning of the line that closes the section whose first line is at `from`. */
function endOfSection(text: string, from: number): number | undefined {
  let depth = 1
  for (const line of text.slice(from).matchAll(/^.*$/gm)) {
    if (/^\s*\w+\s*\{/.test(line[0])) depth += 1
    else if (/^\s*\}/.test(line[0])) depth -= 1
    if (depth === 0) return from + line.index
  }
  return undefined
}

function raisedVersion(text: string): string {
  return text.replace(/^(\s*config_version:\s*)(\d+)/m, (_, label: string, version: string) => {
    return `${label}${BigInt(version) + 1n}`
  })
}
