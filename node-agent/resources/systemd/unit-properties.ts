/** Reads the properties of a systemd unit and finds what prevents the cluster from running the unit. */

import type { Millis } from "../../../protocol/units.ts"
import type { MachineCheck } from "../resource.ts"
import type { SystemdResource } from "./description.ts"

export type UnitProperties = ReadonlyMap<string, string>

/** The output of `systemctl show` for one unit. */
export function readProperties(printed: string): UnitProperties {
  return new Map(
    printed.split("\n").map((line): [string, string] => {
      const at = line.indexOf("=")
      return [line.slice(0, at), line.slice(at + 1).trim()]
    }),
  )
}

/** These list the units that start this one: with their own start, or on an event (`TriggeredBy`). */
const starterProperties = ["WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy"]

/** Properties that `checkUnit` reads of the unit. */
export const checkedProperties = [
  ...["UnitFileState", "Type", "RemainAfterExit", "TimeoutStopUSec", "ExecStart", "ConsistsOf"],
  ...starterProperties,
]

/** Properties that `checkUnit` reads of the unit's starters. */
export const checkedOfStarters = ["Id", "UnitFileState", "ActiveState"]

/** Units that may start this one. */
export function startersOf(properties: UnitProperties): readonly string[] {
  return starterProperties.flatMap((name) => unitsIn(properties, name))
}

function unitsIn(properties: UnitProperties, name: string): readonly string[] {
  return (properties.get(name) ?? "").split(" ").filter((unit) => unit !== "")
}

export function checkUnit(
  { unit, stopTimeout }: Pick<SystemdResource, "unit" | "stopTimeout">,
  properties: UnitProperties,
  starters: readonly UnitProperties[],
): MachineCheck {
  const of = (name: string): string => properties.get(name) ?? ""
  const state = of("UnitFileState")
  if (unit === "quorumbeat.service")
    return { problems: [`${unit} is the agent itself, which must run on all nodes`], warnings: [] }
  if (state === "")
    return { problems: [`${unit}: systemd has no such unit, or does not run on this machine`], warnings: [] }
  const problems: string[] = []
  const problem = `${unit} is enabled: systemd would start it at boot without asking the cluster; run \`systemctl disable ${unit}\``
  if (state === "enabled") problems.push(problem)
  if (state.startsWith("masked"))
    problems.push(`${unit} is masked, so it cannot be started; run \`systemctl unmask ${unit}\``)
  // systemd generates such units from init scripts and /etc/fstab. `systemctl disable` does not affect them.
  if (state === "generated" && `${of("WantedBy")}${of("RequiredBy")}` !== "")
    problems.push(
      `${unit} is generated, and systemd would start it at boot without asking the cluster; run \`update-rc.d NAME disable\` for an init script, or set noauto in /etc/fstab`,
    )
  if (of("Type") === "oneshot" && of("RemainAfterExit") === "no")
    problems.push(
      `${unit} has Type=oneshot, so it is treated as stopped as soon as its process exits; set RemainAfterExit=yes`,
    )
  const slowStop = slowStopOf(unit, stopTimeout, of("TimeoutStopUSec"))
  const warnings = [
    ...unwatchedParts(unit, properties),
    ...otherStarts(unit, properties, starters),
    ...(slowStop ? [slowStop.warning] : []),
  ]
  return {
    problems,
    warnings,
    ...(state === "enabled" && { enabled: { unit, problem } }),
    ...(slowStop && { slowStop }),
  }
}

/** Debian's postgresql.service runs /bin/true and is only an umbrella for the units of the servers. */
function unwatchedParts(unit: string, properties: UnitProperties): readonly string[] {
  const parts = unitsIn(properties, "ConsistsOf")
  const runsNothing = /\bpath=\S*\/true\s/.test(properties.get("ExecStart") ?? "")
  if (properties.get("Type") !== "oneshot" || (parts.length === 0 && !runsNothing)) return []
  const example = parts.length === 0 ? "for example postgresql@15-main.service" : parts.join(" or ")
  return [
    `${unit} stays active when the processes of its member units exit, and the cluster would not notice; name the unit that runs the service: ${example}`,
  ]
}

function otherStarts(
  unit: string,
  properties: UnitProperties,
  starters: readonly UnitProperties[],
): readonly string[] {
  const acting = starters.filter(startsAutomatically).map((starter) => starter.get("Id") ?? "")
  const triggers = unitsIn(properties, "TriggeredBy").filter((name) => acting.includes(name))
  // Such a unit is already reported as a problem, with different advice.
  const isReported = ["enabled", "generated"].includes(properties.get("UnitFileState") ?? "")
  const parents = isReported ? [] : acting.filter((name) => !triggers.includes(name))
  const [, version, cluster] = /^postgresql@([^-]+)-(.+)\.service$/.exec(unit) ?? []
  const advice =
    version === undefined
      ? "remove that dependency"
      : `write manual to /etc/postgresql/${version}/${cluster}/start.conf and run \`systemctl daemon-reload\``
  return [
    ...triggers.map(
      (name) => `${name} starts ${unit} without asking the cluster; run \`systemctl disable --now ${name}\``,
    ),
    ...parents.map(
      (name) => `systemd starts ${unit} with ${name}, also at boot, without asking the cluster; ${advice}`,
    ),
  ]
}

/** Services that are active and not enabled may be the cluster's own. */
function startsAutomatically(starter: UnitProperties): boolean {
  if (starter.get("UnitFileState")?.startsWith("enabled") === true) return true
  return starter.get("ActiveState") === "active" && starter.get("Id")?.endsWith(".service") === false
}

function slowStopOf(unit: string, stopTimeout: Millis, span: string): MachineCheck["slowStop"] {
  const time = milliseconds(span)
  if (time <= stopTimeout) return undefined
  const limit = time === Number.POSITIVE_INFINITY ? "no limit" : `${time} ms`
  const warning = `${unit} has ${limit} to stop (TimeoutStopSec), but stop_timeout_ms is ${stopTimeout}; a slower stop is treated as failed, so make TimeoutStopSec the shorter one`
  return { time, warning }
}

/** Milliseconds in each unit that systemd prints (systemd.time(7)). */
const spans: Readonly<Record<string, number>> = {
  y: 31_557_600_000,
  month: 2_629_800_000,
  w: 604_800_000,
  d: 86_400_000,
  h: 3_600_000,
  min: 60_000,
  s: 1_000,
  ms: 1,
  us: 0.001,
}

/** Reads a time such as `1min 30s` or `infinity`. Returns 0 for any other text. */
function milliseconds(text: string): number {
  if (text === "infinity") return Number.POSITIVE_INFINITY
  return [...text.matchAll(/(?<![\d.])([\d.]+)([a-z]+)/g)].reduce(
    (sum, [, amount, unit = ""]) => sum + Number(amount) * (spans[unit] ?? 0),
    0,
  )
}
