/** What one node's `keepalived.conf` says: a role for each sync group, and for each other instance. */
import { inputFailure, type Table } from "../draft.ts"
import { type Election, electionOf, priorityOf } from "./election.ts"
import { Notes } from "./ledger.ts"
import { type Expanded, expand, type ReadFile } from "./lines.ts"
import { commandsOf } from "./notify.ts"
import { type Address, addressesOf, routesOf } from "./resources.ts"
import { linesOf, named, parse, type Statement, setting } from "./syntax.ts"
import { type Track, tracksOf } from "./tracks.ts"

export interface NodeFile extends Expanded {
  readonly node: string
  readonly path: string
  readonly statements: readonly Statement[]
  /** The blocks that have a name, by keyword and name, for example `vrrp_script proxy`. */
  readonly definitions: ReadonlyMap<string, Statement>
  /** The last line of `global_defs` with each keyword. */
  readonly globals: ReadonlyMap<string, Statement>
}

/** One node's part in a service. */
export interface Role extends Election {
  readonly node: string
  readonly name: string
  /** The sync group, or the only instance. */
  readonly block: Statement
  readonly instances: readonly Statement[]
  readonly addresses: readonly Address[]
  /** Resources, whose names may repeat. */
  readonly routes: readonly Table[]
  readonly commands: readonly Table[]
  readonly tracks: readonly Track[]
  readonly notes: Notes
}

const definedBlocks = [
  "vrrp_instance",
  "vrrp_sync_group",
  "vrrp_script",
  "vrrp_track_process",
  "track_file",
  "vrrp_track_file",
]
/** Far more than a cluster can hold. It bounds the time for comparing them. */
const blocksMax = 1_024

export function readNodeFile(node: string, path: string, read: ReadFile, notes: Notes): NodeFile {
  const { lines, entries, skipped, hosts, secrets } = expand(path, node, read)
  const { statements, mistakes } = parse(lines)
  const definitions = new Map<string, Statement>()
  for (const block of named(statements, ...definedBlocks)) {
    const {
      keyword,
      values: [name],
    } = block
    const earlier = definitions.get(`${keyword} ${name}`)
    if (name === undefined || earlier !== undefined)
      for (const part of descendants(block))
        notes.ignore(
          part,
          `the ${keyword} has ${earlier ? "has the same name as an earlier block" : "no name"}`,
        )
    else if (definitions.set(`${keyword} ${name}`, block).size > blocksMax)
      throw inputFailure(block, `more than ${blocksMax} instances, groups and scripts`)
  }
  const globals = new Map(
    named(statements, "global_defs").flatMap(({ children }) =>
      children.map((line) => [line.keyword, line] as const),
    ),
  )
  return {
    node,
    path,
    lines,
    entries: [...entries, ...mistakes],
    skipped,
    hosts,
    secrets,
    statements,
    definitions,
    globals,
  }
}

export function rolesOf(file: NodeFile, notes: Notes): readonly Role[] {
  const blocks = [...file.definitions.values()]
  const groups = new Map<Statement, Statement>()
  for (const group of named(blocks, "vrrp_sync_group"))
    for (const line of linesOf(group, "group"))
      for (const name of [line.keyword, ...line.values]) {
        const instance = file.definitions.get(`vrrp_instance ${name}`)
        if (instance !== undefined && !groups.has(instance)) groups.set(instance, group)
        else notes.add(line, "changed", `without ${name}, which is not an instance or is in another group`)
      }
  const byBlock = Map.groupBy(named(blocks, "vrrp_instance"), (each) => groups.get(each) ?? each)
  return [...byBlock].map(([block, instances]) => roleOf(block, instances, file))
}

function roleOf(block: Statement, instances: readonly Statement[], file: NodeFile): Role {
  const notes = new Notes()
  const blocks = [...new Set([...instances, block])]
  const addresses = instances.flatMap((instance) => addressesOf(instance, notes))
  const devices = new Set(addresses.flatMap(({ device }) => device ?? []))
  const routes = instances.flatMap((instance) => routesOf(instance, notes))
  // keepalived gives the script of a group the priority 0.
  const commands = blocks.flatMap((each) =>
    commandsOf(each, instances.includes(each) ? priorityOf(each, notes) : 0, file, notes),
  )
  const hasWeights = setting(block, "sync_group_tracking_weight") ?? setting(block, "global_tracking")
  const tracks = blocks
    .flatMap((each) => tracksOf(each, devices, file, notes))
    .filter(({ statement, weight }) => {
      const isIgnored = weight !== 0 && statement.parent?.parent !== block && hasWeights === undefined
      if (isIgnored) notes.ignore(statement, "it has a weight, and its instance is in a sync group")
      return !isIgnored
    })
  if (tracks.some(({ weight }) => weight !== 0))
    for (const each of instances)
      notes.add(setting(each, "notify"), "changed", "its last argument is the priority without any weights")
  for (const each of [...named(block.children, "group"), ...linesOf(block, "group")])
    notes.add(each, "kept", "the instances are one service")
  const everything = blocks.flatMap(descendants)
  for (const each of [...named(file.statements, "net_namespace"), ...named(everything, "vrf")])
    notes.refuse(each, "the agent adds addresses only in its own network namespace, and knows no VRF")
  for (const each of everything.filter(isTemplate)) notes.refuse(each, templateAdvice)
  return {
    node: file.node,
    name: block.values[0] ?? "",
    block,
    instances,
    ...electionOf(instances, file.globals, notes),
    addresses,
    routes,
    commands,
    tracks,
    notes,
  }
}

export const templateAdvice = "sequences and lists are not expanded; write out the lines"

export function isTemplate({ keyword }: Statement): boolean {
  return /^~(SEQ|LST)/.test(keyword)
}

export function descendants(statement: Statement): readonly Statement[] {
  return [statement, ...statement.children.flatMap(descendants)]
}
