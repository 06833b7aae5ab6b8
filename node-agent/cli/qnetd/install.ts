/** `quorumbeat qnetd install`: stores a cluster's token on this node, starts the services, and posts once. */
import { isSameData } from "../../../protocol/canonical.ts"
import { exitStatus, failure, print, succeeded, valid, warn } from "../../host/output.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { witnessKey } from "../../qnetd/host/corosync-conf.ts"
import { corosyncConfAt } from "../../qnetd/host/corosync-files.ts"
import { type Enrolment, readEnrolments, readToken, writeEnrolment } from "../../qnetd/host/enrolment.ts"
import { type TrialPost, trialPost } from "../../qnetd/host/trial-post.ts"
import { pathAdvice } from "../../status/verdict/advice/path-advice.ts"
import { noteChange } from "../command-line/outcome.ts"
import { requireWritable } from "../command-line/system-errors.ts"
import { readInput } from "../input.ts"
import { authorityFile, trustAuthority } from "../witness/authority.ts"
import { corosyncFileOf, ownNodeId, runningValues } from "./corosync-file.ts"
import { hopsTo, partsOf, routeWarnings } from "./route.ts"
import { deviceService, enableServices, hasSystemd, ownService, systemctl } from "./services.ts"
import { askServiceToPost } from "./status.ts"
import { registerAgain } from "./verdict.ts"

interface InstallValues {
  readonly "corosync-conf"?: string | undefined
  readonly "config-dir": string
}

export async function install(token: string, values: InstallValues): Promise<number> {
  requireWritable(values["config-dir"])
  const enrolment = valid(readToken(secretIn(token)))
  const { path } = corosyncFileOf(values["corosync-conf"])
  const { file, previous } = storeEnrolment(enrolment, path, values["config-dir"])
  print(`${file}: written`)
  if (previous !== undefined && previous.witness !== enrolment.witness)
    print(`the witness at ${enrolment.url} replaces ${previous.witness} at ${previous.url}`)
  const found = corosyncConfAt(path)
  const corosync = found?.cluster === enrolment.corosync_cluster ? found : undefined
  startServices(enrolment.corosync_cluster, corosync === undefined || corosync.device !== undefined)
  const node = corosync && ownNodeId(corosync)
  if (corosync === undefined || node === undefined) {
    trustAuthority(undefined)
    succeeded(await fetchWitnessKeys(enrolment.url, enrolment.public_key))
    warn(
      `the witness answers, but this node's key was not tested, because ${path} does not list this machine`,
    )
    return exitStatus.done
  }
  const { milliseconds, address } = await postOnce(enrolment, node)
  print(`the witness answered a request from node ${node} in ${milliseconds} ms`)
  for (const warning of routeWarnings(await hopsTo(enrolment.url, address), partsOf(corosync))) warn(warning)
  return exitStatus.done
}

/** `-` stands for standard input, which other users of the machine cannot see. */
export function secretIn(word: string): string {
  return word === "-" ? readInput("/dev/stdin").trim() : word
}

function startServices(cluster: string, mayHaveDevice: boolean): void {
  if (!hasSystemd()) {
    print(`systemd is not running here; start ${ownService} and ${deviceService} manually`)
    return
  }
  enableServices()
  // A service that is already running must reread the new file, or Corosync's new configuration.
  systemctl("restart", ownService)
  print(`${ownService}: running`)
  if (!mayHaveDevice) print(`${deviceService}: start it when the quorum device has been added`)
  // Its unit would start a Corosync that was stopped for maintenance.
  else if (runningValues(cluster).size === 0)
    print(`${deviceService}: starts with Corosync, which is not running`)
  else {
    systemctl("restart", deviceService)
    print(`${deviceService}: running`)
  }
}

/** `path` is that of corosync.conf. Returns the written file, and the enrolment that it replaces. */
export function storeEnrolment(
  enrolment: Enrolment,
  path: string,
  directory: string,
): { readonly file: string; readonly previous: Enrolment | undefined } {
  // This is also how a damaged file is repaired.
  const enrolments = readEnrolments(directory)
  const previous = (enrolments.kind === "ok" ? enrolments.value : []).find(
    (each) => each.corosync_cluster === enrolment.corosync_cluster,
  )
  checkWitness(path, enrolment, previous)
  checkReloaded(enrolment)
  noteChange(!isSameData(previous, enrolment))
  return { file: succeeded(writeEnrolment(directory, enrolment, previous)), previous }
}

const adviceByFault: Readonly<Record<string, string>> = {
  "refused:unknown-key":
    "it does not know this node yet. Add the node to the cluster first, or run `quorumbeat qnetd register --url URL --credential-file FILE` on another node",
  "refused:unknown-cluster": `it has lost this cluster. ${registerAgain}`,
  "another-witness": "it has lost the cluster's data, or the token is from an earlier registration",
}

const networkAdvice =
  "check that the witness is running, and this node's name servers, route and firewall; set a proxy in " +
  "/etc/default/quorumbeat if it needs one, and repeat the command"

export async function postOnce(enrolment: Enrolment, node: number): Promise<TrialPost> {
  // The post has to take the service's path, and the service does not get the variables of this shell.
  for (const name of Object.keys(process.env)) if (/^(https?|no)_proxy$/i.test(name)) delete process.env[name]
  const posted = await trialPost(enrolment, node, authorityFile(undefined))
  if (posted.kind === "ok") return posted.value
  await askServiceToPost()
  const advice =
    adviceByFault[posted.error] ??
    Object.entries(pathAdvice).find(([fault]) => fault === posted.error)?.[1].advice ??
    networkAdvice
  throw failure(
    `a request from node ${node} to the witness at ${enrolment.url} failed (${posted.error}); ${advice}`,
  )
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
  const named = runningValues(cluster).get(`quorum.device.net.${witnessKey}`) ?? witness
  if (named === witness) return
  throw failure(
    `Corosync still runs with the witness ${named}, and nodes with different witnesses can both be quorate. ` +
      "Nothing was changed. First copy corosync.conf to all nodes and run `corosync-cfgtool -R`; Proxmox does " +
      "both automatically within seconds",
  )
}
