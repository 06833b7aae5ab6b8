/** Checks of a Corosync node that gets its third vote from `quorumbeat qnetd`. */

import { CommandFailure } from "../../../host/output.ts"
import { drawbacksOf } from "../../../qnetd/host/device-settings.ts"
import { Forbidden } from "../../agent-client.ts"
import { deviceService, ownService } from "../../qnetd/services.ts"
import { NoDevice } from "../../qnetd/status.ts"
import { judgeVote } from "../../qnetd/verdict.ts"
import { asRoot, type Check, fail, faultsOr, pass, unknown, warn } from "../check.ts"
import { witnessRouteCheck } from "./witness-route.ts"

const bootLink = `/etc/systemd/system/multi-user.target.wants/${deviceService}.service`
const addWants = `systemctl add-wants corosync.service ${deviceService}`

export const corosyncChecks: readonly Check[] = [
  {
    id: "third-vote",
    why: "Without the witness's vote, half of the nodes lose quorum when the other half fails.",
    find: ({ corosync }) => {
      if (corosync === undefined) return []
      if (corosync instanceof Forbidden) return [unknown("this user may not query the service", asRoot)]
      if (corosync instanceof NoDevice)
        return [fail("Corosync has no quorum device", "quorumbeat qnetd setup")]
      if (corosync instanceof CommandFailure)
        return [fail("cannot reach quorumbeat-qnetd", "systemctl start quorumbeat-qnetd")]
      const { text, faults } = judgeVote(corosync)
      const findings = faults.map(({ text, fix = "quorumbeat status", severe }) =>
        (severe ? fail : warn)(text, fix),
      )
      const drawbacks = corosync
        .flatMap(({ nodes }) => nodes)
        .flatMap(({ configured = [], algorithm = "", wait_for_all: waitsForAll = false }) => [
          ...drawbacksOf(configured.length, algorithm, waitsForAll),
        ])
      return faultsOr(
        [...findings, ...drawbacks.map((each) => warn(each, "see docs/how-to/corosync/quorum-device.md"))],
        text,
      )
    },
  },
  witnessRouteCheck,
  {
    id: "third-vote-at-boot",
    why: "A node that boots alone gets quorum only if both services start with Corosync.",
    find: async ({ corosync, ask, resolve }) => {
      if (corosync === undefined || corosync instanceof NoDevice) return []
      const stateOf = async (unit: string) =>
        (await ask("systemctl", "show", "--property=UnitFileState", "--value", unit))?.trim()
      const findingOf = async (unit: string, fix: string) => {
        const state = await stateOf(unit)
        if (state === undefined)
          return unknown(`systemd does not answer for ${unit}`, `make ${unit} start with Corosync`)
        return state === "enabled"
          ? pass(`${unit} is enabled`)
          : fail(`${unit} is ${state || "not installed"}`, fix)
      }
      const own = await findingOf(ownService, `systemctl enable ${ownService}`)
      if ((await stateOf("corosync")) !== "disabled") return [own, await findingOf(deviceService, addWants)]
      if (resolve(bootLink) === undefined) return [pass("Corosync does not start at boot"), own]
      const text = `Corosync is disabled, but ${deviceService} starts it at boot`
      return [own, warn(text, `systemctl disable ${deviceService} && ${addWants}`)]
    },
  },
]

/** The other checks that matter on a node without an agent. */
export const sharedWithCorosync: readonly string[] = ["time-source", "memory-errors", "disk-space", "journal"]
