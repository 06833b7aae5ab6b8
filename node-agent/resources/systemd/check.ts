/** Finds what prevents the cluster from running a unit on this machine, and what deserves a warning. */

import type { ClusterConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import type { MachineCheck } from "../resource.ts"
import { localDataOf, unaccepted } from "./data/local-data.ts"
import { sharedType } from "./data/paths.ts"
import type { SystemdResource } from "./description.ts"
import {
  agentUnit,
  isOnlyFor,
  isTarget,
  pulledInBy,
  readGroup,
  startersOf,
  type UnitGroup,
  unitNames,
  unitsOf,
} from "./group.ts"
import { listed, milliseconds, type Systemctl, showUnits, type Unit } from "./systemctl.ts"

type Checked = Pick<SystemdResource, "unit" | "startTimeout" | "stopTimeout">

/** `resources` are those of the whole cluster. */
export async function checkUnit(
  run: Systemctl,
  config: Checked,
  resources: readonly ResourceConfig[],
): Promise<MachineCheck> {
  const { unit } = config
  if (unit === agentUnit)
    return { problems: [`${unit} is the agent itself, which must run on all nodes`], warnings: [] }
  const group = await readGroup(run, unit, resources).catch(() => undefined)
  if (group === undefined || ["", "not-found"].includes(group.main.LoadState))
    return { problems: [`${unit}: systemd has no such unit, or does not run on this machine`], warnings: [] }
  const { main } = group
  const managed = [...unitNames(resources), ...unitsOf(group).map(({ Id }) => Id)]
  const others = (names: readonly string[]): Promise<readonly Unit[]> =>
    showUnits(
      run,
      names.filter((name) => !managed.includes(name)),
    )
  const problem = `${unit} is enabled: systemd would start it at boot without asking the cluster; run \`systemctl disable ${unit}\``
  const isEnabled = main.UnitFileState === "enabled" && main.Id === unit
  const slowStart = slowStartOf(config, group)
  const slowStop = slowStopOf(config, group)
  const dangers = (await unmanagedMounts(run, group, resources)).map(
    (mount) =>
      `${unit} pulls in ${mount}, which stays mounted on the old node after a move; make it an earlier resource of the service (--unit ${mount} --unit ${unit})`,
  )
  const warnings = [
    ...dangers,
    ...(main.Id === unit
      ? []
      : [`${unit} is an alias, which \`systemctl disable\` may remove; name ${main.Id} instead`]),
    ...unwatched(group),
    ...(await leftRunning(
      run,
      group,
      await others(pulledInBy(unitsOf(group)).filter((id) => id.endsWith(".service"))),
    )),
    ...otherStarts(group, await others(startersOf(main))),
    ...[slowStart, slowStop].flatMap((each) => each?.warning ?? []),
  ]
  return {
    problems: [...(isEnabled ? [problem] : []), ...problemsOf(main)],
    warnings,
    ...(dangers.length > 0 && { dangers }),
    ...(isEnabled && { enabled: { unit, problem } }),
    ...(slowStart && { slowStart }),
    ...(slowStop && { slowStop }),
  }
}

/** Adds the data that would stay behind. A clone does not move, so it leaves none. */
export async function withLocalData(
  check: MachineCheck,
  unit: string,
  name: string,
  cluster: ClusterConfig,
): Promise<MachineCheck> {
  const service = cluster.services.find((each) => each.name === name)
  if (service === undefined || check.problems.some((text) => text !== check.enabled?.problem)) return check
  const found = await localDataOf(unit, cluster)
  const paths = unaccepted(found.paths, service.localData)
  const warnings = [...check.warnings]
  if (found.error !== undefined) warnings.push(`cannot tell which data ${unit} keeps: ${found.error}`)
  if (paths.length === 0) return { ...check, warnings }
  const warning = `${unit} keeps data in ${paths.join(", ")}, which stays behind in a failover; if it may, list it in local_data of the service`
  return { ...check, warnings: [...warnings, warning], localData: { paths, warning } }
}

function problemsOf({ Id, LoadState, Type, RemainAfterExit, ...unit }: Unit): readonly string[] {
  if (LoadState === "masked")
    return [`${Id} is masked, so it cannot be started; run \`systemctl unmask ${Id}\``]
  if (LoadState !== "loaded")
    return [`systemd cannot load ${Id} (${LoadState}); see \`systemctl status ${Id}\``]
  if (unit.RefuseManualStart === "yes" || unit.RefuseManualStop === "yes")
    return [`${Id} has RefuseManualStart or RefuseManualStop, so the agent cannot control it`]
  return Type === "oneshot" && RemainAfterExit === "no"
    ? [
        `${Id} has Type=oneshot, so it is treated as stopped as soon as its process exits; set RemainAfterExit=yes`,
      ]
    : []
}

function unwatched({ main, members }: UnitGroup): readonly string[] {
  if (members.length > 0 || (main.RemainAfterExit !== "yes" && !isTarget(main))) return []
  const parts = listed([main], "ConsistsOf").join(" or ")
  return [
    `${main.Id} stays active without a process, so the cluster notices a crash only if all processes that its start has left exit; if possible, name the unit that runs the program${parts && `: ${parts}`}`,
  ]
}

/** A dependency that the rest of the machine uses too is meant to stay, unless a target stands for it. */
async function leftRunning(
  run: Systemctl,
  group: UnitGroup,
  dependencies: readonly Unit[],
): Promise<readonly string[]> {
  const { main } = group
  const ofTarget = isTarget(main) ? pulledInBy([main]) : []
  const warnings: string[] = []
  for (const each of dependencies.filter(
    ({ LoadState, Type }) => LoadState === "loaded" && Type !== "oneshot",
  ))
    if (ofTarget.includes(each.Id) || (await isOnlyFor(run, unitsOf(group), each)))
      warnings.push(
        `${main.Id} starts ${each.Id}, which keeps running on the old node after a move; if it must not, give it PartOf=${main.Id}`,
      )
  return warnings
}

/** systemd adds these by itself, or they are interfaces of the kernel. */
const systemMount = /^(-|tmp|(proc|sys|dev)-.*|.*rpc_pipefs)\.mount$/

/** The mounts that a start of the group makes, and that nothing unmounts (SPEC SU8). */
export async function unmanagedMounts(
  run: Systemctl,
  group: UnitGroup,
  resources: readonly ResourceConfig[],
): Promise<readonly string[]> {
  const managed = [...unitNames(resources), ...unitsOf(group).map(({ Id }) => Id)]
  const isOther = (id: string): boolean => !managed.includes(id)
  const names = pulledInBy(unitsOf(group)).filter((id) => id.endsWith(".mount") && !systemMount.test(id))
  const found: string[] = []
  for (const mount of await showUnits(run, names.filter(isOther))) {
    if (mount.LoadState !== "loaded" || sharedType.test(mount.Type)) continue
    const starters = await showUnits(run, listed([mount], "WantedBy", "RequiredBy").filter(isOther))
    if (!starters.some(startsAutomatically)) found.push(mount.Id)
  }
  return found
}

function otherStarts({ main, triggers }: UnitGroup, starters: readonly Unit[]): readonly string[] {
  const { Id: unit, UnitFileState: state } = main
  // An enabled unit is already reported, with different advice.
  const parents = state === "enabled" ? [] : starters.filter(startsAutomatically)
  const [, version, cluster] = /^postgresql@([^-]+)-(.+)\.service$/.exec(unit) ?? []
  let advice = "remove that dependency"
  if (state === "generated")
    advice = "run `update-rc.d NAME disable` for an init script, or set noauto in /etc/fstab"
  if (version !== undefined)
    advice = `write manual to /etc/postgresql/${version}/${cluster}/start.conf and run \`systemctl daemon-reload\``
  return [
    ...triggers
      .filter(({ UnitFileState }) => UnitFileState.startsWith("enabled"))
      .map(({ Id }) => `${Id} starts ${unit} without asking the cluster; run \`systemctl disable ${Id}\``),
    ...parents.map(
      ({ Id }) => `systemd starts ${unit} with ${Id}, also at boot, without asking the cluster; ${advice}`,
    ),
  ]
}

/** A service that is active and not enabled was started by hand. */
function startsAutomatically({ UnitFileState, ActiveState, Id }: Unit): boolean {
  return UnitFileState.startsWith("enabled") || (ActiveState === "active" && !Id.endsWith(".service"))
}

/** In ms. The cluster needs a limit where systemd has none, or a unit that hangs would never fail over. */
const unlimited = 600_000

function slowStartOf(
  { unit, startTimeout }: Checked,
  { main, members }: UnitGroup,
): MachineCheck["slowStart"] {
  const started = [main, ...members.filter(({ TriggeredBy }) => TriggeredBy === "")]
  const limit = Math.max(...started.map(({ TimeoutStartUSec }) => milliseconds(TimeoutStartUSec)))
  const time = Number.isFinite(limit) ? limit : unlimited
  if (time <= startTimeout) return undefined
  const warning = `${unit} has ${limitText(limit)} to start (TimeoutStartSec), but start_timeout_ms is ${startTimeout}; a slower start, such as a crash recovery, is cancelled on every node, so raise start_timeout_ms to ${time}`
  return { time, warning }
}

function slowStopOf({ unit, stopTimeout }: Checked, group: UnitGroup): MachineCheck["slowStop"] {
  const limit = Math.max(...unitsOf(group).map(({ TimeoutStopUSec }) => milliseconds(TimeoutStopUSec)))
  const time = Number.isFinite(limit) ? limit : unlimited
  if (time <= stopTimeout) return undefined
  const warning = `${unit} has ${limitText(limit)} to stop (TimeoutStopSec), but stop_timeout_ms is ${stopTimeout}; a slower stop is treated as failed, so make TimeoutStopSec the shorter one`
  return { time, warning }
}

function limitText(time: number): string {
  return Number.isFinite(time) ? `${time} ms` : "no limit"
}
