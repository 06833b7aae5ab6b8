/** `quorumbeat qnetd register` and `install`: register a cluster and start the service on each node. */
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import { witnessUrl } from "../../../protocol/configuration/values.ts"
import type { Result } from "../../../protocol/result.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { type CorosyncConfiguration, readCorosyncConf, witnessKey } from "../../qnetd/host/corosync-conf.ts"
import { corosyncConfAt } from "../../qnetd/host/corosync-files.ts"
import {
  type Enrolment,
  readEnrolments,
  readToken,
  writeEnrolment,
  writeToken,
} from "../../qnetd/host/enrolment.ts"
import { isAhead, lookUp, registerCorosync } from "../../qnetd/host/registration.ts"
import { CommandFailure, exitStatus, print, usageFailure } from "../command.ts"
import { readInput } from "../input.ts"
import { readCredential } from "../witness/client.ts"
import { corosyncFileOf, runningValues } from "./corosync-file.ts"

interface RegisterValues {
  readonly url: string
  readonly "credential-file": string
  readonly replace?: boolean | undefined
  readonly name?: string | undefined
  readonly "corosync-conf"?: string | undefined
  readonly "config-dir": string
  readonly "witness-ca": string | undefined
}

export async function register(values: RegisterValues): Promise<number> {
  const url = urlIn(values.url)
  const credential = readCredential(values)
  const { path } = corosyncFileOf(values["corosync-conf"])
  const read = readCorosyncConf(readInput(path))
  if (read.kind === "error") throw usageFailure(`${path}: ${read.error}`)
  const corosync = read.value
  const directory = values["config-dir"]
  const enrolments = needed(readEnrolments(directory))
  const previous = enrolments.find((each) => each.corosync_cluster === corosync.cluster)
  const api = { url, cluster: values.name ?? previous?.cluster ?? corosync.cluster, credential }
  const current = needed(await lookUp(api))
  const known = enrolments.find((each) => each.cluster === api.cluster && each.witness === current?.witness)
  if (known === undefined) checkReplacement(path, corosync, previous, values)
  if (current !== undefined && isAhead(current, corosync) && !values.replace)
    throw failure(
      `${path} is older than what the witness has (${current.configuration.checksum}); run the command on a ` +
        "node with the current file, or add --replace if this file is correct",
    )
  const version = Math.floor(wallNow() / 1_000)
  const enrolment = needed(await registerCorosync({ api, corosync, version, current, known }))
  needed(writeEnrolment(directory, enrolment, previous))
  const names = corosync.nodes.map(({ name }) => name).join(", ")
  print(`registered cluster ${api.cluster} with the nodes ${names}; the witness's id is ${enrolment.witness}
${deviceStep(corosync, enrolment)}
Start the service on every node, including this one. The token is secret:

  quorumbeat qnetd install ${writeToken(enrolment)}
`)
  return exitStatus.done
}

/** A cluster leaves its witness only on request, and only if all nodes will notice (SPEC QD13). */
function checkReplacement(
  path: string,
  { device }: CorosyncConfiguration,
  previous: Enrolment | undefined,
  { replace }: RegisterValues,
): void {
  const witness = previous === undefined ? device?.witness : `${previous.witness} at ${previous.url}`
  if (witness === undefined) return
  if (!replace)
    throw failure(
      `the cluster already uses the witness ${witness}, and nodes with different witnesses can both be quorate. To ` +
        "move it to another witness, or to one that has lost it, add --replace",
    )
  if (device !== undefined && device.witness === undefined)
    throw failure(`${path} does not name the witness yet; run \`quorumbeat qnetd device update\` first`)
}

function deviceStep({ device }: CorosyncConfiguration, { witness }: Enrolment): string {
  if (device?.witness === witness) return ""
  const [what, action] =
    device === undefined
      ? ["add the quorum device", "add"]
      : ["name this witness in corosync.conf", device.witness === undefined ? "update" : "update --replace"]
  return `\nFirst ${what}, on this node while all nodes are online:\n\n  quorumbeat qnetd device ${action}\n`
}

function urlIn(text: string): string {
  const url = witnessUrl.read(text, { path: [], errors: [] })
  if (url === undefined) throw usageFailure(`--url ${text}: expected ${witnessUrl.expected}`)
  return url
}

const services = ["quorumbeat-qnetd", "corosync-qdevice"]

interface InstallValues {
  readonly "corosync-conf"?: string | undefined
  readonly "config-dir": string
}

export function install(token: string, values: InstallValues): number {
  const read = readToken(token)
  if (read.kind === "error") throw usageFailure(read.error)
  const enrolment = read.value
  const directory = values["config-dir"]
  // This command is also how a damaged file is repaired.
  const enrolments = readEnrolments(directory)
  const previous = (enrolments.kind === "ok" ? enrolments.value : []).find(
    (each) => each.corosync_cluster === enrolment.corosync_cluster,
  )
  checkWitness(corosyncFileOf(values["corosync-conf"]).path, enrolment, previous)
  checkReloaded(enrolment)
  print(`${needed(writeEnrolment(directory, enrolment, previous))}: written`)
  if (previous !== undefined && previous.witness !== enrolment.witness)
    print(`the witness at ${enrolment.url} replaces ${previous.witness} at ${previous.url}`)
  if (!existsSync("/run/systemd/system")) {
    print(`systemd is not running here; start ${services.join(" and ")} manually`)
    return exitStatus.done
  }
  for (const service of services) {
    // A service that is already running must reread the new file, or Corosync's new configuration.
    for (const action of ["enable", "restart"]) {
      const { status, stderr } = spawnSync("systemctl", [action, service], { encoding: "utf8" })
      if (status !== 0)
        throw new CommandFailure(
          exitStatus.failed,
          `systemctl ${action} ${service}: ${stderr.trim()}${adviceFor(service)}`,
        )
    }
    print(`${service}: running`)
  }
  return exitStatus.done
}

/** corosync.conf is authoritative for the cluster's witness, because all nodes share it (SPEC QD13). */
function checkWitness(path: string, enrolment: Enrolment, previous: Enrolment | undefined): void {
  const found = corosyncConfAt(path)
  const corosync = found?.cluster === enrolment.corosync_cluster ? found : undefined
  if (corosync !== undefined && corosync.device === undefined) return
  const named = corosync?.device?.witness
  if ((named ?? previous?.witness ?? enrolment.witness) === enrolment.witness) return
  const holder = named === undefined ? `this node has ${previous?.witness}` : `${path} names ${named}`
  throw failure(
    `the token is for the witness ${enrolment.witness}, but ${holder}. Nothing was changed. To move the cluster, ` +
      "first run `quorumbeat qnetd device update --replace` where the token was created, and copy its " +
      "corosync.conf to all nodes",
  )
}

/** A file that was not reloaded has probably not reached the other nodes, which then use the old witness. */
function checkReloaded({ corosync_cluster: cluster, witness }: Enrolment): void {
  const running = runningValues()
  const named = running.get(`quorum.device.net.${witnessKey}`) ?? witness
  if (running.get("totem.cluster_name") !== cluster || named === witness) return
  throw failure(
    `Corosync still runs with the witness ${named}, and nodes with different witnesses can both be quorate. ` +
      "Nothing was changed. First copy corosync.conf to all nodes and run `corosync-cfgtool -R`; Proxmox does " +
      "both automatically within seconds",
  )
}

function adviceFor(service: string): string {
  return service === "corosync-qdevice"
    ? "; it needs the corosync-qdevice package and the quorum device (`quorumbeat qnetd device add`)"
    : ""
}

function needed<T>(result: Result<T, string>): T {
  if (result.kind === "ok") return result.value
  throw failure(result.error)
}

function failure(message: string): CommandFailure {
  return new CommandFailure(exitStatus.failed, message)
}
