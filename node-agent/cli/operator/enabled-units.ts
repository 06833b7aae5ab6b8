/** Only the cluster may start its units: disables them at boot, and awaits their release for maintenance. */

import { setTimeout as sleep } from "node:timers/promises"
import { ok, reasonOf } from "../../../protocol/result.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { CommandFailure, exitStatus, print, usageFailure, warn } from "../../host/output.ts"
import { unitNames } from "../../resources/systemd/group.ts"
import { disableUnit } from "../../resources/systemd/systemctl.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { fetchConfiguration, fetchFreshStatus, fetchStatus } from "../agent-client.ts"
import { noteChange } from "../command-line/outcome.ts"
import { filterFindings, type NodeFindings } from "../config/preview/preflight.ts"
import { onTerminal } from "../interruption.ts"
import { askNode } from "../questions.ts"
import { hasTerminal } from "./action.ts"

export interface EnabledUnit {
  readonly node: string
  readonly unit: string
}

export function enabledUnits(findings: readonly NodeFindings[]): readonly EnabledUnit[] {
  return findings.flatMap(({ node, answer }) =>
    (answer.kind === "ok" ? answer.value : []).flatMap(({ enabledUnit: unit }) =>
      unit === undefined ? [] : [{ node: node.name, unit }],
    ),
  )
}

/** The other findings. */
export function withoutEnabled(findings: readonly NodeFindings[]): readonly NodeFindings[] {
  return filterFindings(findings, ({ enabledUnit }) => enabledUnit === undefined)
}

function listed(enabled: readonly EnabledUnit[]): string {
  return [...Map.groupBy(enabled, ({ unit }) => unit)]
    .map(([unit, same]) => `${unit} on ${same.map(({ node }) => node).join(", ")}`)
    .join("; ")
}

export async function mayDisable(enabled: readonly EnabledUnit[], yes: boolean): Promise<boolean> {
  if (enabled.length === 0 || yes) return enabled.length > 0
  const fact = `systemd starts ${listed(enabled)} at boot, without asking the cluster`
  if (!hasTerminal()) throw usageFailure(`${fact}; add --yes to disable that`)
  const isAgreed = /^(y|yes|)$/i.test(await onTerminal((ask) => ask(`${fact}. Disable that? [Y/n] `)))
  if (!isAgreed)
    print({
      warning:
        "two nodes can run the unit if one reboots while `quorumbeat maintenance on` is in effect. " +
        "To disable the unit at boot, repeat this command",
    })
  return isAgreed
}

/** A node of another site may get the new configuration a moment later. */
const attempts = 10

/** A node does this only for a unit of its active configuration. */
export async function disableAtBoot(
  enabled: readonly EnabledUnit[],
  runtimeDirectory: string,
): Promise<void> {
  const failures: string[] = []
  for (const { node, unit } of enabled) {
    let failure = await disableOn(node, unit, runtimeDirectory)
    for (let attempt = 1; failure !== undefined && attempt < attempts; attempt += 1) {
      await sleep(500)
      failure = await disableOn(node, unit, runtimeDirectory)
    }
    if (failure !== undefined) failures.push(`${unit} is still enabled on ${node} (${failure})`)
  }
  if (failures.length > 0)
    throw new CommandFailure(
      exitStatus.failed,
      `the service was added, but ${failures.join("; ")}. Repeat the command, or run systemctl disable there`,
    )
  noteChange()
  print(`disabled at boot: ${listed(enabled)}`)
}

/** For a machine that has joined, so a failure is only a warning. */
export async function disableHere(enabled: readonly EnabledUnit[]): Promise<void> {
  for (const each of enabled)
    await waitingFor(`systemd to disable ${each.unit}`, () => disableUnit(each.unit)).then(
      () => print(`disabled at boot: ${listed([each])}`),
      (cause) =>
        print({
          warning: `${each.unit} is still enabled (${reasonOf(cause)}): run systemctl disable ${each.unit}`,
        }),
    )
}

/** Returns the reason of a failure. */
async function disableOn(node: string, unit: string, runtimeDirectory: string): Promise<string | undefined> {
  const peer = (await fetchStatus(runtimeDirectory)).status.peers.find(({ name }) => name === node)
  if (peer === undefined)
    return waitingFor(`systemd to disable ${unit}`, () => disableUnit(unit)).then(() => undefined, reasonOf)
  const answer = await askNode(runtimeDirectory, peer, { kind: "disable-unit", unit })
  return answer.kind === "error" ? answer.error : undefined
}

/** In ms. `systemctl daemon-reload` may take many seconds. */
const unguardTimeout = 20_000

/** Waits until each member can start the units by hand (SPEC SU6.5). Maintenance is on in any case. */
export async function awaitUnguarded(only: string | undefined, runtimeDirectory: string): Promise<void> {
  const deadline = performance.now() + unguardTimeout
  const doubt = (cause: unknown): void => warn(`systemd may still skip a start by hand: ${reasonOf(cause)}`)
  const awaitOn = async (name: string, { peers }: StatusAnswer["status"]): Promise<void> => {
    const peer = peers.find((each) => each.name === name)
    for (; performance.now() < deadline; await sleep(100)) {
      const answer = await (peer === undefined
        ? fetchStatus(runtimeDirectory, "often").then(ok)
        : askNode<StatusAnswer>(runtimeDirectory, peer, { kind: "status" }))
      if (answer.kind === "error") throw new Error(answer.error)
      const { status, drop_ins_pending } = answer.value
      if (!drop_ins_pending && status.services.filter(isMeant).every((each) => each.maintenance)) return
    }
    throw new Error(`${name} has not removed its drop-ins`)
  }
  const isMeant = ({ name }: { readonly name: string }): boolean => name === (only ?? name)
  await waitingFor("systemd to reload its units", async () => {
    const { services } = await fetchConfiguration(runtimeDirectory)
    if (!services.some((each) => isMeant(each) && unitNames(each.resources).length > 0)) return
    const { status } = await fetchFreshStatus(runtimeDirectory, exitStatus.failed)
    const isCovered = (site: string): boolean =>
      only !== undefined || (status.orders ?? []).some((each) => each.site === site)
    const remote = status.peers.filter(
      ({ site, state }) => site !== status.node.site && state === "alive" && isCovered(site),
    )
    const members = [...(status.ring?.members ?? [status.node.name]), ...remote.map(({ name }) => name)]
    await Promise.all(members.map((name) => awaitOn(name, status).catch(doubt)))
  }).catch(doubt)
}
