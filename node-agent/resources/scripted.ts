/**
 * Finds the guests, units and containers that the scripts of a resource start (SPEC GB8.3). The text of a
 * script does not prove that a command runs, so a finding must never stop a service.
 */
import { basename } from "node:path"
import { guestIn } from "../../protocol/configuration/checks/guests.ts"
import { softwareIn } from "../../protocol/configuration/checks/software.ts"
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { readStat } from "../host/programs/processes.ts"
import { type ScriptCommand, scriptCommands } from "./command/script-commands.ts"
import type { Delegates } from "./delegates.ts"
import { type KnownResource, kindOf } from "./kinds.ts"
import { containerPidsOf } from "./systemd/data/volumes.ts"
import { readGroup, unitsOf } from "./systemd/group.ts"
import { systemctl } from "./systemd/systemctl.ts"

export interface Scripted {
  /** The program, OCF agent or unit that starts a virtual machine or a system container. */
  readonly guest: string | undefined
  readonly units: readonly string[]
  /** The commands that start containers. */
  readonly containers: readonly ScriptCommand[]
}

/** Only reads files. */
export function scriptedBy(resource: ResourceConfig): Scripted {
  const known = resource as KnownResource
  const software = kindOf(resource).software?.(resource)
  const guest = software && guestIn(software)
  if (known.kind !== "command") return { guest, units: [], containers: [] }
  const scripted = scriptedIn(scriptCommands(known.start), scriptCommands(known.stop ?? []))
  return { ...scripted, guest: guest ?? scripted.guest }
}

/** Rejects if systemd does not answer. */
export async function scriptedByUnit(unit: string): Promise<Scripted> {
  const text = await systemctl(
    "show",
    "--property=ExecStart,ExecStop,ExecStopPost,WorkingDirectory",
    "--",
    unit,
  )
  const directory = /^WorkingDirectory=\W?(\/.*)/m.exec(text)?.[1]
  const commandsOf = (key: string): readonly ScriptCommand[] =>
    [...text.matchAll(new RegExp(`^${key}\\w*=.*? argv\\[\\]=(.*?) ; ignore_errors=`, "gm"))].flatMap(
      // systemd prints the script of `sh -c` without its quotes.
      ([, line = ""]) => scriptCommands(["sh", "-c", line.replace(/^\S*sh -\w*c /, "")], directory),
    )
  const start = commandsOf("ExecStart")
  // A container in the foreground ends with the unit, without a command that stops it.
  return { ...scriptedIn(start, commandsOf("ExecStop")), containers: ofEngine(start, /^(run|up|start)$/) }
}

/** For a unit that a script starts, which may be an alias or have members. */
export async function scriptedWithMembers(unit: string): Promise<Scripted> {
  const scripted = await scriptedByUnit(unit)
  const group = unitsOf(await readGroup(systemctl, unit, []))
  return { ...scripted, units: [...scripted.units, ...group.map(({ Id }) => Id)] }
}

/** A unit or container that `stop` does not stop, such as a shared proxy, is not the resource's own. */
function scriptedIn(start: readonly ScriptCommand[], stop: readonly ScriptCommand[]): Scripted {
  const software = softwareIn(start.map(wordsOf), stop.map(wordsOf))
  const stopped = ofEngine(stop, /^(stop|kill|rm|down)$/).flatMap(wordsOf)
  const isStopped = ({ words }: ScriptCommand): boolean =>
    words.some((word) => /^run$|compose$/.test(word))
      ? stopped.length > 0
      : stopped.includes(namesIn(words)[0] ?? "")
  return {
    guest: guestIn(software),
    units: software.units.filter((unit) => /^\w[\w:.@-]*$/.test(unit)),
    containers: ofEngine(start, /^(run|up|(re)?start)$/).filter(isStopped),
  }
}

function ofEngine(commands: readonly ScriptCommand[], verb: RegExp): readonly ScriptCommand[] {
  return commands.filter(
    ({ words: [program = "", ...rest] }) =>
      /^(docker|podman|nerdctl)(-compose)?$/.test(basename(program)) &&
      !rest.includes("exec") &&
      rest.some((word) => verb.test(word)),
  )
}

const wordsOf = ({ words }: ScriptCommand): readonly string[] => words
const namesIn = (words: readonly string[]): readonly string[] =>
  words.slice(1).filter((word) => !/^(container|(re)?start|-.*|\d+)$/.test(word))

/** Asks the container engine. Never rejects. */
export async function delegatesIn(scripted: readonly Scripted[]): Promise<Delegates> {
  const results = await Promise.allSettled(
    scripted
      .flatMap(({ containers }) => containers)
      .map(({ words, directory }) =>
        containerPidsOf({ unit: "", words: words.flatMap((word) => word.split("=")), directory, pids: [] }),
      ),
  )
  const pids = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []))
  return {
    units: scripted.flatMap(({ units }) => units),
    roots: pids.flatMap((pid) => readStat(pid) ?? []),
    isComplete: results.every(({ status }) => status === "fulfilled"),
  }
}
