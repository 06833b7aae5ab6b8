/**
 * Measures how a two-node Corosync cluster reacts to failures. Node n1 has the tie-breaker, so it
 * survives whenever either node could.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { waitFor } from "../cluster/waiting.ts"
import { type QuorumState, quorumHistory, timeIn } from "./history.ts"
import { type CorosyncMachines, third } from "./machines.ts"
import type { ThirdVote } from "./third-vote.ts"

export interface Outcome {
  readonly trial: string
  /** Time from the fault until n1 acts alone, in milliseconds. Undefined if it did so before. */
  readonly takeover: number | undefined
  /** Time in which n1 was not quorate since the fault. */
  readonly withoutQuorum: number
  /** Time in which both nodes were quorate, each with other members. */
  readonly bothQuorate: number
  /** The other node acts in the end. */
  readonly isMoved: boolean
}

const survivor = "n1"
const other = "n2"
/** Corosync waits up to 30 s for a quorum device. */
const timeout = 45_000
/** Corosync counts a vote for at most 10 s after its device was heard. The effects of a restart show within that time. */
const aftermath = 14_000

export async function startCluster(machines: CorosyncMachines, vote: ThirdVote): Promise<void> {
  await machines.turnOn()
  await vote.prepare(machines)
  for (const node of machines.nodes) machines.startCorosync(node)
  for (const node of machines.nodes) vote.startNode(machines, node)
  await together(machines, machines.nodes.length)
  for (const node of machines.nodes) machines.startDevice(node)
  await together(machines, machines.nodes.length + 1)
}

/** Waits until all nodes are in one membership with the given number of votes. */
export async function together(machines: CorosyncMachines, votes: number): Promise<void> {
  const states = (): string => JSON.stringify(machines.nodes.map((node) => machines.quorum(node)))
  const all = machines.nodes.length
  await waitFor({ what: `${votes} votes`, limit: timeout, interval: 200, instead: states }, () => {
    const isTrue = machines.nodes.every((node) => {
      const quorum = machines.quorum(node)
      return quorum?.isQuorate && quorum.members === all && quorum.votes === votes
    })
    return isTrue || undefined
  })
}

export async function runTrials(machines: CorosyncMachines, vote: ThirdVote): Promise<readonly Outcome[]> {
  const { namespaces } = machines
  const outcomes: Outcome[] = []
  const healed = async (): Promise<void> => {
    namespaces.heal()
    await together(machines, 3)
  }

  const cut = [
    { from: survivor, to: other },
    { from: other, to: survivor },
  ]
  outcomes.push(await separated(machines, "the link between the nodes is cut", () => namespaces.drop(cut)))
  const restarted = async (): Promise<void> => {
    await machines.of(third).child("server").kill()
    await vote.startServer(machines)
  }
  outcomes.push(await observed(machines, "the server restarts while the link is cut", restarted))
  const { killOnNode } = vote
  if (killOnNode !== undefined) {
    const killed = async (): Promise<void> => killOnNode(machines, survivor)
    outcomes.push(await observed(machines, "the service on the node is killed while the link is cut", killed))
  }
  await healed()
  outcomes.push(
    await separated(machines, "a node loses its whole network", () => namespaces.cut(other, "both")),
  )
  await healed()
  outcomes.push(await separated(machines, "a node is killed", () => machines.of(other).kill()))
  return outcomes
}

/** Waits until n1 acts alone, and the other node, if it still runs, has no quorum. */
async function separated(
  machines: CorosyncMachines,
  trial: string,
  fault: () => Promise<void> | void,
): Promise<Outcome> {
  const from = Date.now()
  await fault()
  const isAlone = ({ members, isQuorate, at }: QuorumState): boolean =>
    isQuorate && members.length === 1 && at >= from
  const first = await waitFor(
    { what: `${trial}: ${survivor} acts alone`, limit: timeout, interval: 100 },
    () => historyOf(machines, survivor).find(isAlone),
  )
  if (machines.of(other).child("corosync").isRunning)
    await waitFor({ what: `${trial}: ${other} stops`, limit: timeout, interval: 100 }, () =>
      historyOf(machines, other).at(-1)?.isQuorate === false ? true : undefined,
    )
  return outcome(machines, trial, from, first.at - from)
}

/** The effect of a fault on n1, which acts alone. */
async function observed(
  machines: CorosyncMachines,
  trial: string,
  fault: () => Promise<void>,
): Promise<Outcome> {
  const from = Date.now()
  await fault()
  await sleep(aftermath)
  await waitFor({ what: `${trial}: a node acts`, limit: timeout, interval: 100 }, () =>
    [survivor, other].some((node) => historyOf(machines, node).at(-1)?.isQuorate) ? true : undefined,
  )
  return outcome(machines, trial, from, undefined)
}

function outcome(
  machines: CorosyncMachines,
  trial: string,
  from: number,
  takeover: number | undefined,
): Outcome {
  const [own, others] = [historyOf(machines, survivor), historyOf(machines, other)]
  const isOtherAlive = machines.of(other).child("corosync").isRunning
  const areBoth = ([a, b]: readonly QuorumState[]): boolean =>
    a?.isQuorate === true && b?.isQuorate === true && a.members.join() !== b.members.join()
  return {
    trial,
    takeover,
    withoutQuorum: timeIn([own], ([state]) => state?.isQuorate === false, from, Date.now()),
    isMoved: isOtherAlive && others.at(-1)?.isQuorate === true,
    bothQuorate: isOtherAlive ? timeIn([own, others], areBoth, from, Date.now()) : 0,
  }
}

function historyOf(machines: CorosyncMachines, node: string): readonly QuorumState[] {
  return quorumHistory(machines.logOf(node))
}
