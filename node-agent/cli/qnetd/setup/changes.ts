import * as v from "valibot"
import { ok, type Result } from "../../../../protocol/result.ts"
import { pollUntil } from "../../../host/kernel/waiting/poll.ts"
import { failure, succeeded } from "../../../host/output.ts"
import {
  hasTwoNode,
  readCorosyncConf,
  withDevice,
  withoutDevice,
  withTwoNode,
  withVersion,
  witnessKey,
} from "../../../qnetd/host/corosync-conf.ts"
import { readInput } from "../../input.ts"
import { checkAccepted, editCorosync } from "../corosync-edit.ts"
import { corosyncFile, corosyncFileOf, runningValues } from "../corosync-file.ts"
import { textOf } from "../route.ts"
import { runningCorosync } from "../running.ts"

export const algorithmSchema = v.picklist(["ffsplit", "lms"])

export const changeSchema = v.variant("kind", [
  v.object({ kind: v.picklist(["two-node-off", "two-node-on", "device-off"]) }),
  v.object({ kind: v.literal("device-on"), algorithm: algorithmSchema, witness: v.optional(v.string()) }),
])

export type Change = v.InferOutput<typeof changeSchema>

/** In milliseconds. Corosync reloads at once, whereas a vote or Proxmox's copy can take a while. */
const reloadWaitMax = 10_000
const waitMax = 30_000

/** Returns the same text if it has the change already. */
function applied(text: string, change: Change): Result<string, string> {
  const read = readCorosyncConf(text)
  if (read.kind === "error") return read
  const hasDevice = read.value.device !== undefined
  switch (change.kind) {
    case "two-node-off":
      return ok(withTwoNode(text, false))
    case "two-node-on":
      return ok(hasDevice ? text : withTwoNode(text, true))
    case "device-on":
      return hasDevice ? ok(text) : withDevice(text, { algorithm: change.algorithm, witness: change.witness })
    case "device-off":
      return hasDevice ? withoutDevice(text, { restoresTwoNode: false }) : ok(text)
  }
}

/** Has Corosync test the changed file, and returns its `config_version`. Changes nothing. */
export function planChange(change: Change): { readonly version: string | undefined } {
  const { path } = corosyncFileOf(undefined)
  const changed = succeeded(applied(readInput(path), change), path)
  checkAccepted(path, changed)
  return { version: succeeded(readCorosyncConf(changed)).version?.toString() }
}

/** On Proxmox the first node changes the file for all, and the others only wait for their copies. */
export async function makeChange(change: Change, version: string | undefined): Promise<void> {
  const edit = (text: string): Result<string, string> => {
    const changed = applied(text, change)
    return changed.kind === "ok" && version ? ok(withVersion(changed.value, BigInt(version))) : changed
  }
  await editCorosync(corosyncFileOf(undefined), edit)
  const isCopied = (): boolean => {
    const copy = textOf(corosyncFile)
    const edited = edit(copy)
    return edited.kind === "ok" && edited.value === copy
  }
  if (!(await becomesTrue(isCopied))) throw failure(`${corosyncFile} did not get the change`)
}

/** Throws unless the running Corosync has the change. */
export async function confirmChange(cluster: string, change: Change): Promise<void> {
  if (await becomesTrue(() => differenceFrom(cluster, change) === undefined, reloadWaitMax)) return
  throw failure(
    `Corosync did not reload ${corosyncFile}, and ${differenceFrom(cluster, change) ?? "is slow to answer"}; ` +
      "`journalctl -u corosync` there has the reason",
  )
}

function differenceFrom(cluster: string, change: Change): string | undefined {
  const running = runningCorosync(cluster)
  if (typeof running !== "object") return "does not answer"
  const twoNode = running.two_node ? "still runs with two_node" : undefined
  switch (change.kind) {
    case "two-node-off":
      return twoNode
    case "two-node-on":
      return running.two_node || !hasTwoNode(textOf(corosyncFile)) ? undefined : "runs without two_node"
    case "device-on": {
      const witness = runningValues(cluster).get(`quorum.device.net.${witnessKey}`)
      return running.device === "loaded" && witness === change.witness ? twoNode : "runs without the device"
    }
    case "device-off":
      return running.device === "none" ? undefined : "still runs with the device"
  }
}

export async function becomesTrue(
  condition: () => boolean | Promise<boolean>,
  limit = waitMax,
): Promise<boolean> {
  return pollUntil(condition, Boolean, limit)
}
