/** `quorumbeat qnetd register`: registers a Corosync cluster with the witness. */
import { witnessUrl } from "../../../protocol/configuration/values.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { exitStatus, failure, print, succeeded, usageFailure, valid, warn } from "../../host/output.ts"
import type { WitnessApi } from "../../host/witness/api.ts"
import { type CorosyncConfiguration, readCorosyncConf } from "../../qnetd/host/corosync-conf.ts"
import {
  type Enrolment,
  forgetPendingSecret,
  pendingSecret,
  readEnrolments,
  writeEnrolment,
  writeToken,
} from "../../qnetd/host/enrolment.ts"
import { isAhead, lookUp, registerCorosync } from "../../qnetd/host/registration.ts"
import { trialPost } from "../../qnetd/host/trial-post.ts"
import { noteChange, noteFields } from "../command-line/outcome.ts"
import { requireWritable } from "../command-line/system-errors.ts"
import { readInput } from "../input.ts"
import { authorityFile } from "../witness/authority.ts"
import { readCredential } from "../witness/client.ts"
import { corosyncFileOf, ownNodeId } from "./corosync-file.ts"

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
  requireWritable(values["config-dir"])
  const url = urlIn(values.url)
  const credential = readCredential(values)
  const { path } = corosyncFileOf(values["corosync-conf"])
  const corosync = valid(readCorosyncConf(readInput(path)), path)
  const { name, replace = false, "config-dir": directory } = values
  const enrolment = await registerHere({ url, credential }, { path, corosync, directory, name, replace })
  noteFields({ cluster: enrolment.cluster, witness: enrolment.witness, token: writeToken(enrolment) })
  const names = corosync.nodes.map(({ name }) => name).join(", ")
  print(`registered cluster ${enrolment.cluster} with the nodes ${names}; the witness's id is ${enrolment.witness}
${deviceStep(corosync, enrolment)}
Start the service on every node, including this one. The token is secret:

  quorumbeat qnetd install ${writeToken(enrolment)}
`)
  return exitStatus.done
}

interface Registering {
  /** That of corosync.conf. */
  readonly path: string
  readonly corosync: CorosyncConfiguration
  readonly directory: string
  /** The name at the witness, if the operator chose one. */
  readonly name: string | undefined
  readonly replace: boolean
  /** The credential is an unused invitation, which can register a cluster but not read one. */
  readonly isUnseen?: boolean
}

/** Registers the cluster and stores its file on this node. It can be interrupted and repeated. */
export async function registerHere(
  witness: Omit<WitnessApi, "cluster">,
  { path, corosync, directory, name, replace, isUnseen }: Registering,
): Promise<Enrolment> {
  const enrolments = succeeded(readEnrolments(directory))
  const previous = enrolments.find((each) => each.corosync_cluster === corosync.cluster)
  const api = { ...witness, cluster: name ?? previous?.cluster ?? corosync.cluster }
  const current = isUnseen ? undefined : succeeded(await lookUp(api))
  const known = enrolments.find((each) => each.cluster === api.cluster && each.witness === current?.witness)
  if (known === undefined) {
    checkReplacement(path, corosync, previous, replace)
    if (corosync.device?.witness !== undefined) await checkRetired(corosync, previous)
  }
  if (current !== undefined && isAhead(current, corosync) && !replace)
    throw failure(
      `${path} is older than what the witness has (${current.configuration.checksum}); run the command on a ` +
        "node with the current file, or add --replace if this file is correct",
    )
  const version = Math.floor(wallNow() / 1_000)
  const secret = known?.secret ?? succeeded(pendingSecret(directory, corosync.cluster))
  const enrolment = succeeded(await registerCorosync({ api, corosync, version, current, secret }))
  succeeded(writeEnrolment(directory, enrolment, previous))
  forgetPendingSecret(directory, corosync.cluster)
  // Each registration has a new version.
  noteChange()
  return enrolment
}

/** A cluster leaves its witness only on request, and only if all nodes will notice (SPEC QD13). */
function checkReplacement(
  path: string,
  { device }: CorosyncConfiguration,
  previous: Enrolment | undefined,
  replace: boolean,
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

/** A node that misses the new corosync.conf keeps the old witness, so that one must have stopped voting. */
async function checkRetired(corosync: CorosyncConfiguration, previous: Enrolment | undefined): Promise<void> {
  const node = ownNodeId(corosync) ?? corosync.nodes[0]?.id ?? 0
  const isNamed = previous !== undefined && previous.witness === corosync.device?.witness
  const posted = isNamed ? await trialPost(previous, node, authorityFile(undefined)) : undefined
  const risk = "A node that misses the move could be quorate beside the others"
  if (posted?.kind === "ok")
    throw failure(
      `the witness at ${previous?.url} still votes for this cluster. ${risk}. Nothing was changed. Delete ` +
        "the cluster there first, or run `quorumbeat qnetd device remove` and then `quorumbeat qnetd setup INVITATION`",
    )
  if (posted?.error !== "refused:unknown-cluster" && posted?.error !== "another-witness")
    warn(`the old witness was not checked. ${risk}, so keep that witness off, or delete the cluster there`)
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
