// What Debian's corosync shows while the witness is away, and how the vote moves between this release and 0.2.0.

import { expect, it, onTestFinished } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { type QuorumState, quorumHistory, timeIn } from "../../support/corosync/history.ts"
import { CorosyncMachines, thirdAddress } from "../../support/corosync/machines.ts"
import { witnessVote } from "../../support/corosync/third-vote.ts"
import { startCluster, together } from "../../support/corosync/trials.ts"
import { useRelease } from "../upgrades/release.ts"

const release = useRelease("0.2.0")

async function started(older?: string) {
  const workplace = await createWorkplace("qnetd-outage")
  const { directory, program } = workplace
  const vote = witnessVote(program)
  const machines = new CorosyncMachines({
    name: "office",
    nodes: 2,
    algorithm: "ffsplit",
    host: vote.host,
    directory,
  })
  onTestFinished(async () => {
    await machines.close()
    removeWorkplace(workplace)
  })
  await startCluster(machines, {
    ...vote,
    startNode: (_, node) => (node === older ? witnessVote(release) : vote).startNode(machines, node),
  })
  const route = (action: "add" | "del", node: string) =>
    machines.of(node).run("ip", "route", action, "unreachable", thirdAddress)
  const history = (node: string) => quorumHistory(machines.logOf(node))
  const alone = (node: string, isQuorate: boolean) =>
    waitFor({ what: `${node} alone, quorate: ${isQuorate}`, limit: 90_000, interval: 200 }, () => {
      const last = history(node).at(-1)
      return (last?.members.length === 1 && last.isQuorate === isQuorate) || undefined
    })
  /** The output, and the exit status in the last line. */
  const quorumbeat = (words: string) =>
    machines.of("n1").run("sh", "-c", `"$0" "$1" ${words} 2>&1; echo "exit $?"`, process.execPath, program)
  return { machines, route, history, alone, quorumbeat }
}

it("[QD17] the third vote goes and returns with the witness, and neither costs quorum", async () => {
  const { machines, route, history, alone, quorumbeat } = await started()
  await waitFor({ what: "an answer of the witness", limit: 60_000, interval: 500 }, () =>
    /answered \d+ s ago/.test(quorumbeat("status")) ? true : undefined,
  )
  const from = Date.now()
  const withdrawn = () =>
    waitFor(
      { what: "two votes", limit: 150_000, interval: 500 },
      () => machines.quorum("n1")?.votes === 2 || undefined,
    )
  route("add", "n1")
  await withdrawn()
  expect(quorumbeat("status")).toMatch(/^degraded.*the witness does not answer.*has no third vote.*exit 1/s)
  expect(quorumbeat("check")).toMatch(/^QUORUMBEAT WARNING .*'vote'=0.*exit 1/s)
  expect(quorumbeat("doctor --only third-vote")).toMatch(
    /FAIL +third-vote +the witness does not answer.*exit 1/s,
  )
  route("del", "n1")
  await together(machines, 3)

  route("add", "n1")
  await withdrawn()
  await machines.of("n2").kill()
  route("del", "n1")
  await alone("n1", true)
  expect(timeIn([history("n1")], ([state]) => state?.isQuorate === false, from, Date.now())).toBe(0)
}, 480_000)

it("[QD16] the vote moves to a node with 0.2.0 and back, and the two are never both quorate", async () => {
  const { machines, route, history, alone } = await started("n2")
  const from = Date.now()
  machines.namespaces.drop([
    { from: "n1", to: "n2" },
    { from: "n2", to: "n1" },
  ])
  await alone("n1", true)
  await alone("n2", false)
  route("add", "n1")
  await alone("n2", true)
  route("del", "n1")
  route("add", "n2")
  await alone("n1", true)
  const areBoth = (states: readonly QuorumState[]) =>
    states.every(({ isQuorate, members }) => isQuorate && members.length === 1)
  expect(timeIn([history("n1"), history("n2")], areBoth, from, Date.now())).toBe(0)
}, 360_000)
