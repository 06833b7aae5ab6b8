/**
 * Refuses a new virtual IP that a node already has as its own address (SPEC C22). The file lists only link
 * addresses, so each node is asked.
 */

import { zoned } from "../../../protocol/configuration/address.ts"
import { virtualIpsAt } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { ok, type Result } from "../../../protocol/result.ts"
import { conflictsHere, type VirtualIp } from "../../host/kernel/machine-addresses.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { failure, print } from "../../host/output.ts"
import { kinds } from "../../resources/kinds.ts"
import { fetchStatus } from "../agent-client.ts"
import { askNode } from "../questions.ts"
import { probeNewAddresses } from "./duplicate-addresses.ts"

/** This many addresses of maximum length, with their devices, fit in one query. */
const addressesPerQuestion = 10

/**
 * A machine outside the cluster only causes a warning, because it may be about to give the address up.
 * Returns a sentence for each such address.
 */
export async function refuseUsedAddresses(
  active: ClusterConfig,
  next: ClusterConfig,
  runtimeDirectory: string,
): Promise<readonly string[]> {
  await refuseNodeAddresses(active, next, runtimeDirectory)
  const { node } = (await fetchStatus(runtimeDirectory)).status
  const { duplicates, unchecked } = await probeNewAddresses(active, next, node.name)
  for (const text of duplicates) print({ warning: `${text}, so its service cannot start until it is free` })
  for (const text of unchecked) print({ warning: text })
  return duplicates
}

/** A node that does not answer only causes a warning, because it may be down for a long time. */
async function refuseNodeAddresses(
  active: ClusterConfig,
  next: ClusterConfig,
  runtimeDirectory: string,
): Promise<void> {
  const newAt = (site: string): readonly VirtualIp[] => {
    const known = new Set(virtualIpsAt(active, site, kinds).map(zoned))
    const added = virtualIpsAt(next, site, kinds).filter((ip) => !known.has(zoned(ip)))
    return added.map(({ address, device }) => ({ address, device }))
  }
  if (active.sites.every(({ name }) => newAt(name).length === 0)) return
  const { node, peers } = (await fetchStatus(runtimeDirectory)).status
  const staying = peers.filter((peer) => next.nodes.some(({ id }) => id === peer.id))
  const answers = await Promise.all([
    conflictsHere(newAt(node.site)),
    ...staying.map((peer) => conflictsOf(peer, newAt(peer.site), runtimeDirectory)),
  ])
  refuseConflicts([node, ...staying].map(({ name }, index) => [name, answers[index] ?? ok([])]))
}

/** For a new service, whose units would be stopped although it cannot start. */
export async function refuseDuplicates(
  service: string,
  active: ClusterConfig,
  next: ClusterConfig,
  runtimeDirectory: string,
): Promise<void> {
  const { node } = (await fetchStatus(runtimeDirectory)).status
  const { duplicates } = await probeNewAddresses(active, next, node.name)
  if (duplicates.length === 0) return
  // The machine may be a node, and then `--force` does not help.
  await refuseNodeAddresses(active, next, runtimeDirectory)
  const verdict = `${service} was not added, because ${duplicates.join(", and ")}`
  const advice =
    "Choose an unused address. To take this one over, add --force, and then remove it from the other machine."
  throw failure(`${verdict}\n${advice}`)
}

/** For a machine that is about to become a node with these virtual IPs. */
export async function refuseOwnAddresses(name: string, ips: readonly VirtualIp[]): Promise<void> {
  refuseConflicts([
    [name, await waitingFor("the check that no other machine has the virtual IPs", () => conflictsHere(ips))],
  ])
}

type Conflicts = Result<readonly string[], string>

async function conflictsOf(
  peer: Parameters<typeof askNode>[1],
  ips: readonly VirtualIp[],
  runtimeDirectory: string,
): Promise<Conflicts> {
  const conflicts: string[] = []
  for (let first = 0; first < ips.length; first += addressesPerQuestion) {
    const question = { kind: "addresses", ips: ips.slice(first, first + addressesPerQuestion) } as const
    const answer = await askNode<readonly string[]>(runtimeDirectory, peer, question)
    if (answer.kind === "error") return conflicts.length > 0 ? ok(conflicts) : answer
    conflicts.push(...answer.value)
  }
  return ok(conflicts)
}

function refuseConflicts(answers: readonly (readonly [node: string, Conflicts])[]): void {
  const refusals: string[] = []
  for (const [node, answer] of answers) {
    if (answer.kind === "ok")
      refusals.push(...answer.value.map((use) => `node ${node}: the virtual IP ${use}`))
    else
      print({
        warning: `could not check whether ${node} has a virtual IP as its own address: ${answer.error}`,
      })
  }
  if (refusals.length === 0) return
  const advice = "a virtual IP must be unused: choose another one, or first remove the address there [C22]"
  throw failure([...refusals, advice].join("\n"))
}
