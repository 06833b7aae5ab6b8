/** `quorumbeat node test-watchdog`: empties this node, and lets its watchdog reset it (SPEC WD9). */
import { spawnSync } from "node:child_process"
import { setTimeout as sleep } from "node:timers/promises"
import { stopTimeOf } from "../../../protocol/configuration/stop-times.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { millis, nodeId } from "../../../protocol/units.ts"
import { firesWithin } from "../../../protocol/watchdog.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { failure, print, usageFailure, warn } from "../../host/output.ts"
import type { WatchdogReport } from "../../status/report/host-status.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import {
  agentOption,
  askCore,
  commandAgent,
  fetchConfiguration,
  fetchFreshStatus,
  Refusal,
} from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { confirmation, confirmed } from "./action.ts"

/** All in ms. */
const pollInterval = 500
const moveMargin = 60_000
const resultMargin = 10_000
const syncTimeout = 60_000

export const testWatchdog = action({
  summary: "move all services off this node, and let its watchdog reset the machine",
  about: `Proves that the watchdog resets this machine. Puts the node in standby, waits for its services to leave, and stops feeding
the watchdog. After the boot, the status shows the result, and \`node online\` ends the standby.`,
  notes: "Run it on the node itself. It returns only if the machine is not reset.",
  changes: true,
  words: ["[NODE]"],
  options: {
    force: { about: "test even if the other nodes lose quorum without this one" },
    ...confirmation,
    ...agentOption,
  },
  examples: ["node test-watchdog"],
  async run({ words: [named], values: { "runtime-dir": directory, yes, force } }) {
    const { status, host } = await fetchFreshStatus(directory)
    const { id, name, standby } = status.node
    if (named !== undefined && named !== name && named !== String(id))
      throw usageFailure(`this is ${name}, not ${named}; run the command on the node that you want to reset`)
    const trial = await askCore(directory, { kind: "watchdog-test", isTrial: true, isForced: force })
    if (trial.kind === "refused") throw new Refusal(trial)
    if (
      status.services.some(({ owner, maintenance }) => owner === name && (maintenance || status.maintenance))
    )
      throw failure(`a service on ${name} is in maintenance and would not move; end the maintenance first`)
    if (!yes)
      await confirmed(
        `the services of ${name} will move, or stop if no other node can run them, and ${name} will be reset without a shutdown`,
      )
    if (!standby) print((await commandAgent(directory, { kind: "node-standby", node: nodeId(id) })).message)
    try {
      print(`When ${name} is back, run: quorumbeat node online ${name}`)
      await waitingFor(`the services to leave ${name}`, () => startWhenIdle(directory, force))
      throw failure(
        await waitingFor("the watchdog to reset this machine", () => whyNotReset(directory, host.watchdog)),
      )
    } finally {
      if (!standby)
        await commandAgent(directory, { kind: "node-online", node: nodeId(id) }).catch(() =>
          warn(`${name} is still in standby`),
        )
    }
  },
})

async function startWhenIdle(directory: string, isForced: boolean | undefined): Promise<void> {
  const { services } = await fetchConfiguration(directory)
  const deadline = performance.now() + stopTimeOf(services) + moveMargin
  for (;;) {
    await sleep(pollInterval)
    let obstacle = unsettled((await fetchFreshStatus(directory)).status)
    if (obstacle === undefined) {
      // The reset loses what any program has not written to disk yet.
      spawnSync("sync", { timeout: syncTimeout })
      const result = await askCore(directory, { kind: "watchdog-test", isForced })
      if (result.kind === "done") return print(result.message)
      if (result.reason !== "still-here") throw new Refusal(result)
      obstacle = result.message
    }
    if (performance.now() > deadline) throw failure(`${obstacle}, so the watchdog was not tested`)
  }
}

function unsettled({ node, services, clones = [] }: NodeStatus): string | undefined {
  const active =
    services.find(({ owner, state }) => owner === node.name && state !== "stopped") ??
    clones.find(({ instances }) =>
      instances.some((each) => each.node === node.name && each.state !== "stopped"),
    )
  if (active !== undefined) return `${active.name} has not stopped on ${node.name}`
  const starting = services.find(({ state }) => state === "starting")
  return starting && `${starting.name} is still starting`
}

async function whyNotReset(directory: string, before: WatchdogReport | undefined): Promise<string> {
  const deadline = performance.now() + firesWithin(millis((before?.timeout_s ?? 0) * 1000)) + resultMargin
  for (;;) {
    await sleep(pollInterval)
    // The test continues even if the control process is slow or restarts.
    const { device, test, reason } = await fetchFreshStatus(directory).then(
      ({ host }): Partial<WatchdogReport> => host.watchdog ?? {},
      (cause): Partial<WatchdogReport> => ({ reason: reasonOf(cause) }),
    )
    if (test?.result === "failed" && test.at !== before?.test?.at)
      return `${device} did not reset the machine within ${Math.floor(test.after_ms / 1000)} s, so this node gets no service with proof = "watchdog"; see quorumbeat status`
    if (performance.now() > deadline) return `the watchdog's test has no result${reason ? `: ${reason}` : ""}`
  }
}
