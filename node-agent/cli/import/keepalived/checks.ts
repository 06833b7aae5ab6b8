/** Joins what the nodes track to the checks of a service, and decides which of them move it. */
import { isSameData } from "../../../../protocol/canonical.ts"
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { shellWord } from "../../../../protocol/printable.ts"
import { type DraftService, type ImportStatus, Names, notNeeded, type Table } from "../draft.ts"
import type { Role } from "./node-file.ts"
import { setting } from "./syntax.ts"
import type { Track } from "./tracks.ts"
import { decisiveSets, isDecisive, mayReorder, preferenceDifference, type Tracked } from "./weights.ts"

/** For a check that follows other checks, which have counted their failures already. */
const derived = { interval_ms: 500, fall: 1, rise: 1 }
/** Leaves room for the two checks about keepalived itself. */
const checksMax = bounds.checks - 2
const scriptMax = 4_096

/** The checks of a draft. Services share a check that has the same name and keys. */
export class Checks {
  readonly #names = new Names()
  readonly #tables = new Map<string, Table>()
  /** By check that moves no service: the nodes that run it all the same. */
  readonly #watchers = new Map<unknown, ReadonlySet<string>>()

  hasRoomFor(name: string, keys: Table): boolean {
    return this.#tables.size < checksMax || this.#tables.has(JSON.stringify([name, keys]))
  }

  /** Returns the name that it gets. */
  add(name: string, keys: Table): string {
    const identity = JSON.stringify([name, keys])
    const table = this.#tables.get(identity) ?? { name: this.#names.take(name), ...keys }
    this.#tables.set(identity, table)
    return String(table.name)
  }

  watch(name: string, nodes: readonly string[]): void {
    this.#watchers.set(name, new Set([...(this.#watchers.get(name) ?? []), ...nodes]))
  }

  get tables(): readonly Table[] {
    return [...this.#tables.values()].map((table) => {
      const nodes = this.#watchers.get(table.name)
      return nodes === undefined ? table : { ...table, watch: true, nodes: [...nodes] }
    })
  }
}

/** A stop of keepalived ended all its instances, whichever tracked the script, and with any weight. */
export function withStopCheck(service: DraftService, checks: Checks): DraftService {
  const scripts = checks.tables.filter(({ keepalived }) => keepalived).map(({ name }) => name)
  if (scripts.every((name) => [service.keys.require].flat().includes(name))) return service
  return requiring(service, checks.add("keepalived-not-stopped", { stopped_by: scripts, ...derived }))
}

export function requiring(service: DraftService, check: string): DraftService {
  return { ...service, keys: { ...service.keys, require: [service.keys.require ?? [], check].flat() } }
}

/** Returns `prefer` and `require`. `roles` are in the order of `nodes`. */
export function checksOf(roles: readonly Role[], nodes: readonly string[], checks: Checks): Table {
  const names = new Map<Tracked, string>()
  for (const check of trackedBy(roles)) {
    const name = addCheck(check, roles, checks)
    if (name !== undefined) names.set(check, name)
  }
  const nameOf = (check: Tracked): string => names.get(check) ?? ""
  const weightOf = (check: Tracked): number =>
    Math.min(...[...check.values()].map(({ weight }) => Math.abs(weight)))
  const required = [...names.keys()].filter((check) => weightOf(check) === 0)
  const weighted = [...names.keys()]
    .filter((check) => weightOf(check) > 0)
    .sort((a, b) => weightOf(b) - weightOf(a))
  const isGuess = nodes.length > roles.length && roles.some(({ preemptDelay }) => preemptDelay !== undefined)
  const heavy = weighted.filter((check) => isGuess || isDecisive(roles, [check]))
  const light = weighted.filter((check) => !heavy.includes(check))
  const difference = isGuess
    ? "the priority of a node without a file is unknown"
    : preferenceDifference(roles, weighted.length)
  for (const check of required)
    if ([...check.values()].every(({ weight }) => weight === 0))
      note(check, "kept", `require ${nameOf(check)}`)
    else note(check, "changed", `require ${nameOf(check)}, because another line gives it no weight`)
  for (const check of heavy) note(check, "changed", `prefer ${nameOf(check)}; ${difference}`)
  const sets = decisiveSets(roles, light)
  const sums = sets.flatMap((set) => {
    const keys = { any_of: set.map(nameOf), ...derived }
    const wanted = keys.any_of.join("-or-")
    const name = checks.hasRoomFor(wanted, keys) ? checks.add(wanted, keys) : undefined
    for (const check of set)
      if (name === undefined) note(check, "refused", tooMany)
      else note(check, "changed", `prefer ${name}, which fails when all its checks do; ${difference}`)
    return name ?? []
  })
  for (const check of light) {
    checks.watch(nameOf(check), nodes)
    if (sets.flat().includes(check)) continue
    const result = `watch ${nameOf(check)}: with these priorities and this preemption, its weight never causes a failover`
    if (mayReorder(roles, light))
      note(check, "changed", `${result}; it no longer affects a failback or the choice of a successor`)
    else note(check, "kept", result)
    roles[0]?.notes.questions.push(
      `check ${nameOf(check)} raises an alert, but its exit status moves nothing, as under keepalived. To change that, add it to prefer.`,
    )
  }
  const listed = (all: readonly string[]): readonly string[] | undefined =>
    all.length === 0 ? undefined : all
  return { prefer: listed([...heavy.map(nameOf), ...sums]), require: listed(required.map(nameOf)) }
}

const tooMany = `a cluster has at most ${bounds.checks} checks; join some in one script`

/** Tracks of different nodes are one check if they have the same name, or else the same command. */
function trackedBy(roles: readonly Role[]): readonly Tracked[] {
  const byName = new Map<string, Map<Role, Track>>()
  const byRun = new Map<string, Map<Role, Track>>()
  for (const role of roles)
    for (const track of role.tracks) {
      const name = `${track.statement.parent?.keyword} ${track.name}`
      const similar = byRun.get(JSON.stringify(track.run))
      const check = byName.get(name) ?? (similar?.has(role) === false ? similar : new Map<Role, Track>())
      const earlier = check.get(role)
      if (earlier === undefined) check.set(role, track)
      else if (earlier.weight === track.weight)
        role.notes.add(track.statement, "lost", notNeeded("another line tracks it"))
      else role.notes.add(track.statement, "changed", "has the weight of the first line that tracks it")
      byName.set(name, check)
      byRun.set(JSON.stringify(track.run), check)
    }
  return [...new Set(byName.values())]
}

/** Returns its name, or undefined if it is refused. The settings of the first node count. */
function addCheck(check: Tracked, roles: readonly Role[], checks: Checks): string | undefined {
  const [first] = check
  if (first === undefined) return undefined
  const [{ node }, { name, run, keys }] = first
  const tracks = [...check.values()]
  const isUniform = check.size === roles.length && tracks.every((track) => isSameData(track.run, run))
  const table = {
    run: isUniform ? run : runByNode(check, roles),
    ...keys,
    keepalived: tracks.some((track) => track.keys.keepalived) || undefined,
  }
  if (table.run.some((word) => word.length > scriptMax))
    return note(check, "refused", "the commands are too long; move them into a script")
  if (!checks.hasRoomFor(name, table)) return note(check, "refused", tooMany)
  for (const [role, track] of check)
    if (JSON.stringify(track.keys) !== JSON.stringify(keys))
      for (const line of [track.statement, ...(track.definition?.children ?? [])])
        role.notes.add(line, "changed", `the check has the interval, limits and user of ${node}`)
  return checks.add(name, table)
}

/** A node whose file does not track it passes. A node without a file is like the first. */
function runByNode(check: Tracked, roles: readonly Role[]): readonly string[] {
  const cases = roles.map((role, index) => {
    const run = check.get(role)?.run ?? ["true"]
    return `${index === 0 ? "*" : shellWord(role.node)}) exec ${run.map(shellWord).join(" ")} ;;`
  })
  return ["/bin/sh", "-c", `case $QUORUMBEAT_NODE in ${cases.toReversed().join(" ")} esac`]
}

function note(check: Tracked, verdict: ImportStatus, reason: string): undefined {
  for (const [{ notes }, { statement, definition }] of check) {
    notes.add(statement, verdict, reason)
    notes.add(definition && setting(definition, "weight"), verdict, reason)
  }
}
