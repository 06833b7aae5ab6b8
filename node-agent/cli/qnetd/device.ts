/** `quorumbeat qnetd device`: adds the quorum device to Corosync's configuration, updates or removes it. */
import { err, type Result } from "../../../protocol/result.ts"
import { exitStatus, print, succeeded, warn } from "../../host/output.ts"
import {
  type CorosyncConfiguration,
  type DeviceSection,
  hasTwoNode,
  readCorosyncConf,
  withDevice,
  withoutDevice,
  withUpdatedDevice,
} from "../../qnetd/host/corosync-conf.ts"
import { corosyncConfAt } from "../../qnetd/host/corosync-files.ts"
import { timeoutFindings } from "../../qnetd/host/device-settings.ts"
import { readEnrolments } from "../../qnetd/host/enrolment.ts"
import { readInput } from "../input.ts"
import { checkOnline, checkRunningOptions, editCorosync, readCorosync } from "./corosync-edit.ts"
import { absentNodes, type CorosyncFile, corosyncFileOf, runningValues } from "./corosync-file.ts"
import { checkSbd } from "./sbd.ts"
import { deviceService, removalCommand } from "./services.ts"
import { removeEverywhere, reportTwoNode } from "./setup/removal.ts"

interface DeviceValues {
  readonly replace?: boolean | undefined
  readonly "corosync-conf"?: string | undefined
  readonly "config-dir": string
}

export async function addDevice(
  values: DeviceValues,
  algorithm: DeviceSection["algorithm"],
): Promise<number> {
  const file = corosyncFileOf(values["corosync-conf"])
  const running = runningCluster(file)
  if (running !== undefined && running.device === undefined) {
    checkOnline(running, "add the device")
    checkRunningOptions()
    for (const warning of checkSbd()) warn(warning)
  }
  await editCorosync(file, (text) => added(text, algorithm, values["config-dir"]))
  report(file, "added")
  print(
    `then, on every node: quorumbeat qnetd install TOKEN, or if that is done: systemctl start ${deviceService}`,
  )
  return exitStatus.done
}

export async function updateDevice(values: DeviceValues): Promise<number> {
  const file = corosyncFileOf(values["corosync-conf"])
  if (await editCorosync(file, (text) => updated(text, values))) {
    report(file, "updated")
    print(`while all nodes are online, run this on one node at a time: systemctl restart ${deviceService}`)
  } else
    print(
      `${file.path}: quorum device is up to date; \`quorumbeat qnetd status\` on each node shows what is left to do`,
    )
  for (const finding of timeoutFindings(readCorosync(file.path))) warn(finding)
  return exitStatus.done
}

export async function removeDevice(values: DeviceValues & { readonly "no-ssh": boolean }): Promise<number> {
  const file = corosyncFileOf(values["corosync-conf"])
  const running = runningCluster(file)
  if (running !== undefined) checkOnline(running, "remove the device")
  if (running !== undefined && !values["no-ssh"] && values["corosync-conf"] === undefined) {
    if (await removeEverywhere(running, file.isProxmox)) return exitStatus.done
  }
  await editCorosync(file, withoutDevice)
  report(file, "removed")
  print(`then, on every node: ${removalCommand()}`)
  print("and finally, on one node: corosync-cfgtool -R")
  reportTwoNode(readCorosync(file.path), { ...file, isRestored: hasTwoNode(readInput(file.path)) })
  return exitStatus.done
}

/** Undefined if Corosync does not run here for the file's cluster, as when a file is being prepared. */
function runningCluster({ path }: CorosyncFile): CorosyncConfiguration | undefined {
  const corosync = corosyncConfAt(path)
  if (corosync === undefined || runningValues(corosync.cluster).size > 0) return corosync
  warn(`Corosync does not run here for ${corosync.cluster}, so it was not checked that all nodes are online`)
  return undefined
}

function report({ path, isProxmox }: CorosyncFile, outcome: "added" | "updated" | "removed"): void {
  print(`${path}: quorum device ${outcome}`)
  if (!isProxmox) print("copy the file to all other nodes, then run this on one of them: corosync-cfgtool -R")
}

function added(
  text: string,
  algorithm: DeviceSection["algorithm"],
  directory: string,
): Result<string, string> {
  const corosync = readCorosyncConf(text)
  const witness = corosync.kind === "ok" ? witnessOf(corosync.value, directory) : undefined
  const changed = withDevice(text, { algorithm, witness })
  if (changed.kind === "ok" && witness === undefined)
    print("this node has no witness yet; run `quorumbeat qnetd device update` once the cluster is registered")
  return changed
}

function updated(text: string, values: DeviceValues): Result<string, string> {
  const corosync = readCorosyncConf(text)
  if (corosync.kind === "error") return corosync
  const { cluster, device } = corosync.value
  if (device === undefined) return err("no quorum device is configured; run `quorumbeat qnetd device add`")
  const witness = witnessOf(corosync.value, values["config-dir"])
  if (witness === undefined)
    return err(`this node has no witness for ${cluster}; run \`quorumbeat qnetd install TOKEN\` first`)
  if ((device.witness ?? witness) === witness) return withUpdatedDevice(text, device, witness)
  if (!values.replace)
    return err(
      `names the witness ${device.witness}, but this node has ${witness}. To keep the first, run ` +
        "`quorumbeat qnetd install TOKEN` with its token. To move the cluster to the second, add --replace",
    )
  // An absent node would not learn of the new witness, and could get the vote of the old one.
  const absent = absentNodes(corosync.value)
  return absent.length === 0
    ? withUpdatedDevice(text, device, witness)
    : err(`all nodes must be online to change the witness, but Corosync does not report ${absent.join(", ")}`)
}

function witnessOf({ cluster }: CorosyncConfiguration, directory: string): string | undefined {
  return succeeded(readEnrolments(directory)).find((each) => each.corosync_cluster === cluster)?.witness
}
