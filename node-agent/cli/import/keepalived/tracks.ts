/** Turns what an instance or a sync group tracks into checks: scripts, interfaces, processes and files. */
import { basename, dirname, join } from "node:path"
import { deviceName, deviceShape } from "../../../../protocol/configuration/values.ts"
import { keepalivedUse, namesKeepalived, readScript } from "../../../resources/command/keepalived-scripts.ts"
import { type Table, withoutReview } from "../draft.ts"
import type { Notes } from "./ledger.ts"
import type { NodeFile } from "./node-file.ts"
import { accountOf, programOf, wrapped } from "./programs.ts"
import { unknownKeyword } from "./remarks.ts"
import { linesOf, named, type Statement, setting } from "./syntax.ts"

export interface Track {
  /** The line in the `track_` block. */
  readonly statement: Statement
  /** The block that it names. An interface has none. */
  readonly definition?: Statement
  /** The name that the check would like. */
  readonly name: string
  readonly run: readonly string[]
  /** The other keys of the check. */
  readonly keys: Table
  /** Added to the priority while it passes, or if negative, while it fails. 0 if the check is required. */
  readonly weight: number
}

type Probe = Pick<Track, "run" | "keys">
type ProbeOf = (definition: Statement, file: NodeFile, notes: Notes) => Probe | undefined

/** For what keepalived learns from the kernel at once. */
const polled = { interval_ms: 1_000, fall: 1, rise: 1 }

const definedKinds: Readonly<Record<string, readonly [ProbeOf, ...keywords: string[]]>> = {
  track_script: [scriptProbe, "vrrp_script"],
  track_process: [processProbe, "vrrp_track_process"],
  track_file: [fileProbe, "track_file", "vrrp_track_file"],
}

/** `devices` have an address of the service, so their carrier is watched anyway. */
export function tracksOf(
  block: Statement,
  devices: ReadonlySet<string>,
  file: NodeFile,
  notes: Notes,
): readonly Track[] {
  for (const each of named(block.children, "track_interface", ...Object.keys(definedKinds)))
    if (each.values.length > 0) notes.add(each, "lost", "only the names in { } are tracked")
    else notes.add(each, "kept", "checks of the service")
  for (const each of named(block.children, "track_bfd"))
    notes.refuse(each, "Quorumbeat has no BFD; track a script that pings the neighbour")
  return [
    ...linesOf(block, "track_interface").map((line) => interfaceTrack(line, devices, notes)),
    ...linesOf(block, ...Object.keys(definedKinds)).map((line) => definedTrack(line, file, notes)),
  ].filter((track) => track !== undefined)
}

function interfaceTrack(line: Statement, devices: ReadonlySet<string>, notes: Notes): Track | undefined {
  const device = deviceOf(line, notes, line.keyword)
  if (device === undefined) return undefined
  const { weight = 0, isReversed = false } = weightIn(line, line.values, notes)
  if (devices.has(device) && !isReversed) {
    notes.add(line, weight === 0 ? "kept" : "changed", "needs no check: its address requires a carrier")
    return undefined
  }
  const run = ["/bin/grep", "-qsx", "1", `/sys/class/net/${device}/carrier`]
  return trackOf(line, `${device}-carrier`, { run, keys: polled }, weight, isReversed)
}

export function deviceOf(
  statement: Statement,
  notes: Notes,
  text = statement.values[0] ?? "",
): string | undefined {
  const [device = "", label] = text.split(":")
  if (!deviceShape.test(device)) return notes.refuse(statement, `expected ${deviceName.expected}`)
  if (label !== undefined) notes.add(statement, "changed", `${device}, because an alias is not an interface`)
  return device
}

const knownInTracks =
  /^(script|interval|timeout|weight|fall|rise|user|init_(fail|file)|process|param_match|full_command|quorum(_max)?|(fork_|terminate_)?delay|file)$/

function definedTrack(line: Statement, file: NodeFile, notes: Notes): Track | undefined {
  const [probeOf, ...keywords] = definedKinds[line.parent?.keyword ?? ""] ?? []
  const definition = keywords
    .map((keyword) => file.definitions.get(`${keyword} ${line.keyword}`))
    .find(Boolean)
  if (probeOf === undefined || definition === undefined) {
    const reason = `there is no ${keywords[0]} of this name, so keepalived ignores it too`
    notes.add(line, "lost", `${reason}; make sure that no included file is missing`)
    return undefined
  }
  if (definition.index > line.index) return notes.ignore(line, "it is defined only after this line")
  const given = setting(definition, "weight")
  const usual = given === undefined ? {} : weightIn(given, ["weight", ...given.values], notes)
  const own = weightIn(line, line.values, notes)
  const weight = own.weight ?? usual.weight ?? (probeOf === fileProbe ? 1 : 0)
  const isReversed = own.isReversed ?? usual.isReversed ?? false
  if (probeOf === fileProbe && (weight > 0 || isReversed)) {
    for (const each of [definition, ...definition.children]) notes.add(each, "lost", "its use is refused")
    return notes.refuse(line, "adds the file's number to the priority, but a check only passes or fails")
  }
  const probe = probeOf(definition, file, notes)
  if (probe === undefined) {
    for (const part of [line, definition, ...definition.children])
      notes.add(part, "lost", withoutReview("the check is not imported"))
    return undefined
  }
  for (const each of definition.children)
    if (!knownInTracks.test(each.keyword)) notes.add(each, "lost", unknownKeyword)
  notes.add(definition, "kept", "a check")
  const keys = {
    ...probe.keys,
    keepalived: mayUseKeepalived(probe.run, probeOf === scriptProbe) || undefined,
  }
  return { ...trackOf(line, line.keyword, { ...probe, keys }, weight, isReversed), definition }
}

const plainTools =
  /^(\/usr\/bin\/env |(\/usr)?\/s?bin\/)(true|false|test|\[|curl|wget|nc|ncat|ping|dig|nslookup|grep|pidof|pgrep|pkill|killall|systemctl|service|redis-cli|mysqladmin|pg_isready)( |$)|^\/bin\/bash -c <\S+ sh$/

/** Reading a script proves nothing, because it may call others, or differ between the nodes. */
function mayUseKeepalived(run: readonly string[], isScript: boolean): boolean {
  return namesKeepalived.test(run.join(" ")) || (isScript && !plainTools.test(run.join(" ")))
}

const afterStop = "the node gives up its services as before, but is used again as soon as the script succeeds"

/** Reads a script beside the node's file, or else at its path on this machine. */
export function scriptAt(path: string, file: NodeFile): string | undefined {
  const copy = join(dirname(file.path), path.split("/etc/keepalived/")[1] ?? basename(path))
  return readScript(copy) ?? readScript(path)
}

function scriptDoubts(words: readonly string[], file: NodeFile): readonly string[] {
  if (namesKeepalived.test(words.join(" ")))
    return [`sees a stand-in for keepalived. If it stops that, ${afterStop}`]
  return words.flatMap((path, index) => {
    if (!path.startsWith("/")) return []
    const script = scriptAt(path, file)
    if (script === undefined) {
      const isScript = /\.(sh|py|pl)$/.test(path) || (index === 0 && !/^(\/usr)?\/s?bin\//.test(path))
      return isScript ? `${path} was not found here. If it stops keepalived, ${afterStop}` : []
    }
    if (index === 0 && script !== "" && !script.startsWith("#!"))
      return `${path} has no #! line, and runs in /bin/sh. Debian's keepalived cannot run it, and counts that as a success`
    // An `exit` after the stop hides it from `keepalivedUse`.
    const use = keepalivedUse(path, script.replaceAll("exit", ""))
    return use?.stopsKeepalived ? `${path} stops keepalived, which is now a stand-in: ${afterStop}` : []
  })
}

/** A program that cannot be run (126, 127) still fails. */
const negation = ["/bin/sh", "-c", '"$@"; case $? in 0|126|127) exit 1; esac', "sh"]

function trackOf(
  statement: Statement,
  name: string,
  probe: Probe,
  weight: number,
  isReversed: boolean,
): Track {
  const run = isReversed ? wrapped(negation, probe.run) : probe.run
  return {
    statement,
    name: isReversed ? `not-${name}` : name,
    run,
    keys: probe.keys,
    weight: isReversed ? -weight : weight,
  }
}

function weightIn(
  statement: Statement,
  words: readonly string[],
  notes: Notes,
): { weight?: number | undefined; isReversed?: boolean } {
  const at = words.indexOf("weight")
  const direction = words.find((word) => /^(no_?)?reverse$/.test(word))
  return {
    ...(at !== -1 && { weight: notes.number(statement, -254, 254, words[at + 1] ?? "") }),
    ...(direction !== undefined && { isReversed: direction === "reverse" }),
  }
}

/** In ms. Above it, the settle time of a check (SPEC CK6, CK7) is a noticeable delay. */
const longPeriod = 10_000

function scriptProbe(definition: Statement, file: NodeFile, notes: Notes): Probe | undefined {
  const script = setting(definition, "script")
  if (script === undefined) return notes.ignore(definition, "it has no script")
  const program = programOf(script, file.secrets, notes)
  const user = setting(definition, "user")
  const account = program && accountOf(script, user?.values ?? [], file.globals, notes)
  if (program === undefined || account === undefined) return undefined
  const doubts = [program.change ?? [], scriptDoubts(program.words, file)].flat()
  for (const doubt of doubts) notes.add(script, "changed", doubt)
  if (doubts.length === 0) notes.add(script, "kept", "run")
  if (script.values.length > 1)
    notes.add(script, "lost", "keepalived ignores the words after the first; put the whole command in quotes")
  const number = (
    keyword: string,
    key: string,
    unit: number,
    min: number,
    max: number,
  ): number | undefined => {
    const statement = setting(definition, keyword)
    const wanted = Math.round((notes.number(statement, 0, 2 ** 31) ?? 0) * unit)
    // 0 stands for the default.
    const value = wanted ? Math.min(Math.max(wanted, min), max) : undefined
    notes.add(
      statement,
      !wanted || value === wanted ? "kept" : "changed",
      `${key} = ${value ?? "the default"}`,
    )
    if (key.endsWith("_ms") && wanted > longPeriod)
      notes.add(
        statement,
        "changed",
        "a move or a start may wait this long again, for the results of all nodes",
      )
    return value
  }
  const { user: name, group = name } = account
  if (group === name) notes.add(user, "kept", "user of a check")
  else notes.add(user ?? file.globals.get("script_user"), "changed", "user of a check, with its own group")
  notes.add(
    setting(definition, "init_fail"),
    "changed",
    "the first successful run is enough, whatever rise is",
  )
  const keys = {
    interval_ms: number("interval", "interval_ms", 1_000, 100, 3_600_000) ?? 1_000,
    timeout_ms: number("timeout", "timeout_ms", 1_000, 1, 3_600_000),
    fall: number("fall", "fall", 1, 1, 1_000) ?? 1,
    rise: number("rise", "rise", 1, 1, 1_000) ?? 1,
    user: name === "root" ? undefined : name,
  }
  return { run: program.words, keys }
}

function processProbe(definition: Statement, file: NodeFile, notes: Notes): Probe | undefined {
  const process = setting(definition, "process")
  if (process === undefined || process.values.length === 0)
    return notes.ignore(definition, "it has no process")
  const command = process.values.join(" ")
  if (programOf({ ...process, values: [`/ ${command}`] }, file.secrets, notes) === undefined)
    return notes.refuse(process, "cannot be copied")
  const counts = ["quorum", "quorum_max"].map((keyword) => setting(definition, keyword))
  const [least, most] = counts.map((count) => notes.number(count, 0, 65_535))
  for (const each of named(definition.children, "delay", "fork_delay", "terminate_delay"))
    notes.add(each, "lost", "set fall and rise of the check instead")
  const match = setting(definition, "param_match")
  const full = setting(definition, "full_command")
  for (const each of [process, match, full, ...counts])
    notes.add(each, "changed", "pgrep looks for the process every second")
  const escaped = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&")
  const isExact = process.values.length > 1 ? match?.values[0] === undefined : match !== undefined
  const end = isExact ? "$" : match?.values[0] === "initial" ? "" : "( |$)"
  // The kernel keeps 15 characters of a process's name.
  const pattern =
    process.values.length > 1 || full !== undefined || match !== undefined
      ? ["-f", `^${full === undefined ? "([^ ]*/)?" : ""}${escaped(command)}${end}`]
      : ["-x", "--", escaped(command.slice(0, 15))]
  if ((least ?? 1) === 1 && most === undefined) return { run: ["/usr/bin/pgrep", ...pattern], keys: polled }
  const isEnough = `[ "$n" -ge ${least ?? Math.min(1, most ?? 1)} ]${most === undefined ? "" : ` && [ "$n" -le ${most} ]`}`
  return { run: ["/bin/sh", "-c", `n=$(pgrep -c "$@"); ${isEnough}`, "sh", ...pattern], keys: polled }
}

function fileProbe(definition: Statement, _: NodeFile, notes: Notes): Probe | undefined {
  const file = setting(definition, "file")
  const [path = ""] = file?.values ?? []
  if (!path.startsWith("/")) return notes.refuse(definition, "has no file with an absolute path")
  notes.add(file, "changed", "read every second; the check fails while it has a number other than 0")
  notes.add(setting(definition, "init_file"), "lost", "the file is not written; a missing one counts as 0")
  return { run: ["/bin/sh", "-c", `! grep -Eqs '^[[:space:]]*[-+]?0*[1-9]' "$1"`, "sh", path], keys: polled }
}
