/** `quorumbeat config apply`: changes the configuration of the running cluster (SPEC LC). */

import { dirname } from "node:path"
import { type ConfigChange, configChange } from "../../../protocol/configuration/change/change.ts"
import { changeLines } from "../../../protocol/configuration/change/texts.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { linkThresholdsOf } from "../../../protocol/configuration/profiles.ts"
import { hasScopes, nodesAffected } from "../../../protocol/configuration/scope.ts"
import { isSpareText } from "../../../protocol/configuration/spare-links.ts"
import { dependentsOf } from "../../../protocol/configuration/stop-times.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { type ServiceName, type SiteId, siteId } from "../../../protocol/units.ts"
import { failingStopText } from "../../core/service/plan/failing-stops.ts"
import { tooLongToApply } from "../../host/files/configuration-document.ts"
import {
  formatConfigErrors,
  readConfigText,
  sha256Hex,
  spellingWarnings,
} from "../../host/files/toml-file.ts"
import { exitStatus, failure, print, usageFailure, warn } from "../../host/output.ts"
import { mirrorOf } from "../../resources/directory/mirror-of.ts"
import { kinds } from "../../resources/kinds.ts"
import { clusterFactsIn, clusterModel } from "../../status/preview/cluster-model.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { fetchConfiguration, fetchConfigurationText, fetchStatus, withAgent } from "../agent-client.ts"
import { noteChange, noteFields, noteWarnings } from "../command-line/outcome.ts"
import { readInput } from "../input.ts"
import { mirrorAsker } from "../operator/mirror/ask.ts"
import { refuseAbsentOwners } from "./absent-owners.ts"
import { agentForSteps, makeSteps } from "./apply-steps.ts"
import { changeRiskLines, profileLines } from "./check/profile-lines.ts"
import { refuseMirrorChanges } from "./mirror-changes.ts"
import { readNote } from "./older-agents.ts"
import { nameSitesBehind } from "./other-sites.ts"
import { lowerTokenLines } from "./preview/fencing-tokens.ts"
import { failoverChanges, unrunnable } from "./preview/next-failure.ts"
import { findingLines, type NodeFindings, preflight } from "./preview/preflight.ts"
import { shorterTimingsLines } from "./preview/shorter-timings.ts"
import { firstStartLines, mayRunElsewhere, transferLines } from "./preview/transfers.ts"
import { unfitForFast, withoutRealTime } from "./real-time.ts"
import { atVersion, type Step, stepsAt, stepsLeft, stepsTo, stoppable } from "./steps.ts"
import { withVersion } from "./text/cluster-text.ts"
import { mergedText } from "./text/wanted-text.ts"
import { partialAdvice } from "./this-node.ts"
import { refuseUsedAddresses } from "./used-addresses.ts"
import { newWarnings } from "./warnings.ts"
import { refuseForeignKey } from "./witness-key.ts"
import { refuseMinorities } from "./witness-steps.ts"

export interface Change {
  /** The new configuration, and the file that it comes from. */
  readonly text: string
  readonly file: string
  readonly runtimeDirectory: string
  /** An operator wrote the file, and not a command such as `service remove`. */
  readonly isByHand?: true
  /** It is a success if nothing differs. */
  readonly mayBeSame?: true
  /** It only adds or removes services that never start, so a forecast of their failover would mislead. */
  readonly isTrial?: true
  /** The result of `preflight`, if the command has already asked the nodes. */
  readonly findings?: readonly NodeFindings[]
}

export interface Consent {
  readonly yes: boolean
  /** Sites that the operator confirms as destroyed (SPEC LC21). */
  readonly destroyed?: readonly SiteId[]
  /** Called after the preview and all checks. It rejects to cancel the change. */
  readonly confirm?: ((findings: readonly NodeFindings[]) => Promise<void>) | undefined
  /** See `StepContext`. */
  readonly areReplicasUp?: boolean
  readonly replacesWitness?: boolean
  /** With `--ensure`: also apply a file with a service that no node can run, or with an address in use. */
  readonly force?: boolean
}

export function applyConfiguration(
  file: string,
  runtimeDirectory: string,
  consent: Consent,
): Promise<number> {
  return applyText({ text: readInput(file), file, runtimeDirectory, isByHand: true }, consent)
}

/** `config apply --ensure`. During an unfinished change, the file is merged into that change's goal. */
export async function ensureConfiguration(
  file: string,
  runtimeDirectory: string,
  consent: Consent,
): Promise<number> {
  const wanted = readInput(file)
  const active = await fetchConfiguration(runtimeDirectory)
  const goal = stepsLeft(active).at(-1)?.text ?? (await fetchConfigurationText(runtimeDirectory))
  const merged = mergedText(goal, wanted)
  if (merged.kind === "error") throw usageFailure(formatConfigErrors(file, merged.error).join("\n"))
  for (const warning of merged.value.warnings) warn(`${file}: ${warning}`)
  const [before, after] = [goal, merged.value.text].map((text) => atVersion(text, active.version)?.config)
  const isSame = before && after && configChange(before, after, kinds, []).differences.length === 0
  const text = isSame ? withVersion(goal, active.version) : withVersion(merged.value.text, active.version + 1)
  return applyText({ text, file, runtimeDirectory, isByHand: true, mayBeSame: true }, consent)
}

/**
 * Shows the difference and, with `yes`, applies the change, in several steps if necessary. Services that are
 * removed or changed stop first, and those that remain restart afterwards. Resolves when the change is active
 * or has failed.
 */
export async function applyText(change: Change, consent: Consent): Promise<number> {
  const { runtimeDirectory, file, text } = change
  const read = readConfigText(text, sha256Hex)
  if (read.kind === "error")
    throw usageFailure(
      [...formatConfigErrors(file, read.error), ...partialAdvice(read.error, text)].join("\n"),
    )
  // With `--ensure`, the text is merged and has other lines than the file.
  if (change.isByHand && !change.mayBeSame)
    for (const warning of spellingWarnings(text)) warn(`${file}: ${warning}`)
  const tooLong = tooLongToApply(text)
  if (tooLong !== undefined) throw failure(tooLong)
  const active = await fetchConfiguration(runtimeDirectory)
  let { destroyed = [] } = consent
  const unknown = destroyed.find((site) => !active.sites.some(({ name }) => name === site))
  // A repeated command finds the site removed.
  const isRepeated = read.value.version <= active.version
  if (unknown !== undefined && isRepeated) destroyed = []
  else if (unknown !== undefined) throw usageFailure(`--destroyed ${unknown}: the cluster has no such site`)
  const previous = await fetchConfigurationText(runtimeDirectory)
  const local = await fetchStatus(runtimeDirectory)
  const own = siteId(local.status.node.site)
  if (destroyed.includes(own)) throw usageFailure(`--destroyed ${own}: this node belongs to that site`)
  const plan = (next: ClusterConfig, file: string) =>
    stepsTo(active, next, file, previous, { ...consent, destroyed, own })
  const left = stepsOfRepetition(active, change, read.value, plan)
  if (left !== undefined) destroyed = active.nextStep?.destroyed ?? destroyed
  else if (active.nextStep !== undefined) print("this replaces the remaining steps of an unfinished change")
  const steps = left ?? plan(read.value, text)
  const noted = readNote(runtimeDirectory, read.value.checksum)?.stopped ?? []
  noteChange(false)
  noteWarnings()
  noteConfiguration(active)
  noteFields({ differs: steps.length > 0 || noted.length > 0 })
  if (steps.length === 0) {
    const same = `no differences from the active configuration, version ${active.version}`
    if (noted.length === 0 && !change.mayBeSame) throw failure(same)
    print(same)
    if (noted.length === 0) return exitStatus.done
  }
  const agent = await agentForSteps(steps, local.status, { runtimeDirectory, destroyed })
  const { status } = (await agent?.status()) ?? local
  if (active.witness && read.value.witness && steps.some(({ to }) => to.witness === undefined))
    refuseMinorities(read.value, status)
  const here = stepsAt(steps, siteId(status.node.site))
  const isPossible = steps.length > 0 && steps.every((step) => step.change.refusals.length === 0)
  const next = isPossible ? read.value : active
  await refuseMirrorChanges(active, next, mirrorAsker(runtimeDirectory))
  const findings = change.findings ?? (await preflight({ active, next, text }, runtimeDirectory))
  const outlook = change.isTrial
    ? { losses: [], changes: [] }
    : failoverChanges(active, next, findings, isPossible ? clusterFactsIn(status) : {})
  const dead = unrunnable(next, findings)
  for (const line of outlook.losses) print(line)
  if (steps.length > 1) print(`the change takes ${steps.length} steps, each with its own version`)
  for (const [index, step] of steps.entries()) {
    const facts = { destroyed, dead: [...dead, ...clusterModel(next).outages.keys()], status }
    await withAgent(agent, () => showStep(step, runtimeDirectory, facts))
    if (index >= here.length && step.change.site !== undefined)
      print(`must be applied at site ${step.change.site}`)
    await refuseForeignKey(step, runtimeDirectory)
  }
  for (const line of transferLines(steps, status, destroyed)) print(line)
  if (change.isByHand)
    for (const { name, replicas, resources } of active.services)
      if (replicas === true && !read.value.services.some((each) => each.name === name))
        print({
          warning: mirrorOf({ resources })
            ? `the data of ${name} stays in its images. To get the plain directories back: quorumbeat service remove ${name}`
            : `all instances of ${name} stay replicas. To keep using a database: quorumbeat service remove ${name}`,
        })
  if (isPossible) for (const line of changeRiskLines(active, next)) print(line)
  for (const line of firstStartLines(active, next)) print(line)
  for (const line of lowerTokenLines(active, next, status)) print(line)
  for (const site of destroyed) print(planWithout(site, active))
  for (const line of [...findingLines(findings), ...outlook.changes, ...shorterTimingsLines(active, next)])
    print(line)
  if (outlook.changes.length > 0 && next.witness !== undefined && status.witness?.state === "unreachable")
    print("next failure: this assumes that the witness answers, which it does not now")
  if (dead.length > 0 && change.mayBeSame && !consent.force)
    throw failure(
      `nothing was changed, because no node could run ${dead.join(", ")}. Fix that, or add --force`,
    )
  await withAgent(agent, () => refuseToStart(steps, runtimeDirectory, { destroyed, noted }))
  const stopping = here.flatMap((step) => stoppable(step, destroyed))
  await withAgent(agent, () => refuseAbsentOwners(runtimeDirectory, stopping))
  const duplicates = await refuseUsedAddresses(active, read.value, runtimeDirectory)
  if (duplicates.length > 0 && change.mayBeSame && !consent.force)
    throw failure(
      `nothing was changed, because ${duplicates.join(", and ")}. Choose an unused address, or add --force`,
    )
  if (read.value.profile === "energy" && active.profile !== "energy") await checkRealTime(runtimeDirectory)
  if (read.value.profile === "fast" && active.profile !== "fast")
    await checkFast(read.value, runtimeDirectory)
  if (!consent.yes) {
    if (steps.length > 0) print("not applied yet; repeat the command with --yes to make the change")
    return exitStatus.done
  }
  await consent.confirm?.(findings)
  await withAgent(agent, () =>
    makeSteps(steps, { runtimeDirectory, destroyed, checksum: read.value.checksum }),
  )
  const last = steps.at(-1)?.to
  noteChange()
  noteConfiguration(last ?? active)
  const others = active.sites
    .map(({ name }) => name)
    .filter((name) => name !== status.node.site && !destroyed.includes(name))
  if (last !== undefined && others.length > 0)
    await withAgent(agent, () => nameSitesBehind(runtimeDirectory, others, last.version))
  const added = steps.flatMap((step) => step.change.added?.name ?? [])
  if (added.length > 0)
    print(
      `now copy cluster.toml and ring.key from ${dirname(defaultPaths.config)} here to ${added.join(" and ")}, ` +
        `create ${defaultPaths.state} there, and start its agent`,
    )
  return exitStatus.done
}

/** For `--json`: the configuration with which the command leaves the cluster. */
export function noteConfiguration({ name, version, checksum }: ClusterConfig): void {
  noteFields({ cluster: name, version, checksum })
}

/** `quorumbeat config resume`: applies the remaining steps of a change, or reports what they wait for. */
export async function resumeChange(runtimeDirectory: string): Promise<number> {
  const active = await fetchConfiguration(runtimeDirectory)
  const last = stepsLeft(active).at(-1)
  if (last === undefined) {
    noteChange(false)
    noteConfiguration(active)
    print("there is no unfinished change")
    return exitStatus.done
  }
  const text = withVersion(last.text, active.version)
  return applyText({ text, file: defaultPaths.config, runtimeDirectory }, { yes: true })
}

/** The remaining steps if this command repeats a partly or fully applied one. Undefined for a new change. */
function stepsOfRepetition(
  active: ClusterConfig,
  { text, runtimeDirectory }: Change,
  next: ClusterConfig,
  plan: (next: ClusterConfig, text: string) => readonly Step[],
): readonly Step[] | undefined {
  if (next.version > active.version) return undefined
  const leadsTo = ({ version, checksum }: ClusterConfig) =>
    atVersion(text, version)?.config.checksum === checksum
  const left = stepsLeft(active)
  if (leadsTo(left.at(-1)?.to ?? active)) return left
  // Agents before 0.3.0 do not report the remaining steps.
  if (readNote(runtimeDirectory, next.checksum)?.steps.includes(active.checksum) !== true) return undefined
  const again = atVersion(text, active.version + 1)
  return again && plan(again.config, again.text)
}

function planWithout(site: SiteId, { services, timings }: ClusterConfig): string {
  const replicated = services.filter(({ replicas }) => replicas === true).map(({ name }) => name)
  const loss = replicated.length === 0 ? "" : `; writes to ${replicated.join(", ")} that only it had are lost`
  const seconds = Math.ceil(timings.mandateTtl / 1000)
  return `site ${site} is treated as destroyed: its votes expire ${seconds} s after the command, and then the change is made${loss}`
}

async function checkRealTime(runtimeDirectory: string): Promise<void> {
  const missing = await withoutRealTime(runtimeDirectory)
  if (missing.length === 0) return
  throw failure(
    `the energy profile needs real-time scheduling on every node: ${missing.join("; ")}. ` +
      "Start these agents as root, with the packaged systemd unit, and repeat the command",
  )
}

async function checkFast(next: ClusterConfig, runtimeDirectory: string): Promise<void> {
  for (const line of profileLines(next)) print(line)
  const { status } = await fetchStatus(runtimeDirectory)
  for (const { name, links } of status.peers)
    for (const { link, address, rtt_ms: trip = 0 } of links)
      if (trip >= linkThresholdsOf(next).rtt && !isSpareText(address))
        print({
          warning: `link ${link} to ${name} is too slow for the profile fast: its round trip is ${trip} ms`,
        })
  const missing = await unfitForFast(runtimeDirectory)
  if (missing.length > 0)
    throw failure(
      `nothing was changed, because not every node can run the profile fast: ${missing.join("; ")}`,
    )
}

async function showStep(
  step: Step,
  runtimeDirectory: string,
  {
    destroyed,
    dead,
    status,
  }: { readonly status: NodeStatus; readonly destroyed: readonly SiteId[]; readonly dead: readonly string[] },
): Promise<void> {
  const { from, to, change } = step
  print(`cluster ${from.name}: version ${from.version} -> ${to.version}`)
  for (const line of changeLines(from, to, change)) print(line)
  if (change.refusals.length > 0) throw failure(change.refusals.join("\n"))
  for (const line of newWarnings(from, to)) print(line)
  const stopping = stoppable(step, destroyed)
  for (const name of await wantedOf(runtimeDirectory, stopping)) print(planFor(name, step, dead, status))
  const affected: readonly string[] = stopping.flatMap((name) => [name, ...dependentsOf(from.services, name)])
  for (const { name, owner, impairment } of status.services)
    if (impairment?.cause === "resource-stuck" && owner !== undefined && affected.includes(name))
      print({ warning: failingStopText(name, owner) })
  for (const name of change.reloadedServices)
    print(
      `service ${name} keeps running; quorumbeat status shows if a setting is rejected or needs a restart`,
    )
  for (const line of cloneRestarts(from, to)) print(line)
}

/** Each node restarts a clone whose resources have changed as soon as the change is active (SPEC S29). */
function cloneRestarts(from: ClusterConfig, to: ClusterConfig): readonly string[] {
  return (to.clones ?? []).flatMap((clone) => {
    const { name } = clone
    const old = from.clones?.find((each) => each.name === name)
    const affected = old === undefined ? [] : nodesAffected(to.nodes, old, clone)
    if (old === undefined || affected.length === 0) return []
    const where = [old, clone].some(hasScopes)
      ? affected.map((node) => node.name).join(", ")
      : "all its nodes"
    return [
      `clone ${name} restarts on ${where} at once after the change`,
      ...to.services
        .filter(({ onlyWith }) => onlyWith?.includes(name))
        .map((service) => `service ${service.name} may stop until ${name} is running again (only_with)`),
    ]
  })
}

/** A service that a later step adds again would start, even if an operator had stopped it. */
async function refuseToStart(
  [first, ...others]: readonly Step[],
  runtimeDirectory: string,
  { destroyed, noted }: { readonly destroyed: readonly SiteId[]; readonly noted: readonly ServiceName[] },
): Promise<void> {
  const last = others.at(-1)?.to.services ?? []
  if (first === undefined) return
  const removed = stoppable(first, destroyed).filter((name) => last.some((service) => service.name === name))
  const wanted = await wantedOf(runtimeDirectory, removed)
  const [stopped] = removed.filter((name) => !wanted.includes(name) && !noted.includes(name))
  if (stopped !== undefined)
    throw failure(
      `service ${stopped} is stopped, and the change would start it: start it first, or remove it from the file`,
    )
}

function planFor(
  name: ServiceName,
  { from, to: next }: Step,
  dead: readonly string[],
  status: NodeStatus,
): string {
  const when = mayRunElsewhere(from, name, status)
    ? "when the site that runs it gets the change"
    : "before the change"
  if (dead.includes(name)) return `service ${name} stops ${when}, and CANNOT START again`
  const isLeft = next.services.some((each) => each.name === name)
  const along = dependentsOf(from.services, name).map((each) => `; ${each} needs it, and stops first`)
  return `service ${name} stops ${when}${isLeft ? ", and starts again after it" : ""}${along.join("")}`
}

/** The services that no operator has stopped. */
async function wantedOf(
  runtimeDirectory: string,
  names: ConfigChange["replacedServices"],
): Promise<readonly ServiceName[]> {
  if (names.length === 0) return []
  const { services } = (await fetchStatus(runtimeDirectory)).status
  return names.filter(
    (name) => services.find((each) => each.name === name)?.reason_code !== "stopped-by-operator",
  )
}
