/** Disables the units of a new service or a new node at boot, because only the cluster may start them. */
import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../protocol/result.ts"
import { waitingFor } from "../../host/kernel/progress.ts"
import { disableUnit } from "../../resources/systemd/systemctl.ts"
import { fetchStatus } from "../agent-client.ts"
import { CommandFailure, exitStatus, print, usageFailure } from "../command.ts"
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
  if (!isAgreed) print("warning: after a reboot in maintenance mode, two nodes run the unit")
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
        print(
          `warning: ${each.unit} is still enabled (${reasonOf(cause)}): run systemctl disable ${each.unit}`,
        ),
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
