/**
 * `quorumbeat qnetd setup`: checks all nodes, registers the cluster, has each node post once, and adds the
 * quorum device last. Corosync is unchanged until then. Progress is not stored: a repeated command finds out
 * from the nodes what is left to do.
 */

import { defaultPaths } from "../../../../protocol/default-paths.ts"
import {
  CommandFailure,
  exitStatus,
  failure,
  print,
  succeeded,
  usageFailure,
  valid,
  warn,
} from "../../../host/output.ts"
import { fetchReach, type Invitation, parseInvitation } from "../../../host/witness/invitation.ts"
import type { CorosyncConfiguration, DeviceSection } from "../../../qnetd/host/corosync-conf.ts"
import { type Enrolment, writeEnrolment, writeToken } from "../../../qnetd/host/enrolment.ts"
import { noteFields } from "../../command-line/outcome.ts"
import { requireWritable } from "../../command-line/system-errors.ts"
import { authorityText, trustAuthority } from "../../witness/authority.ts"
import { redeemed } from "../../witness/redemption.ts"
import {
  isOperator,
  isSameUrl,
  nodeFile,
  readSaved,
  type SavedWitness,
  saveWitness,
} from "../../witness/saved.ts"
import { checkOnline, readCorosync } from "../corosync-edit.ts"
import { corosyncFileOf } from "../corosync-file.ts"
import { secretIn } from "../install.ts"
import { registerHere } from "../register.ts"
import { proxmoxGuests, routeWarnings } from "../route.ts"
import { deviceService } from "../services.ts"
import { type ClusterNode, nodesOf } from "./nodes.ts"
import { addToAll } from "./rollout.ts"
import type { StepAnswer } from "./steps.ts"

type Algorithm = DeviceSection["algorithm"]

interface SetupValues {
  readonly algorithm: Algorithm | undefined
  readonly name: string | undefined
  readonly "no-ssh": boolean
  readonly "witness-ca": string | undefined
}

type CheckedNode = StepAnswer<"check"> & { readonly node: ClusterNode }

export async function setup(word: string | undefined, values: SetupValues): Promise<number> {
  const invitation = word === undefined ? undefined : invitationIn(word)
  requireWritable(defaultPaths.qnetd)
  const { path, isProxmox } = corosyncFileOf(undefined)
  const corosync = readCorosync(path)
  checkOnline(corosync, "set up the device")
  const algorithm = algorithmFor(corosync, values.algorithm)
  const nodes = nodesOf(corosync, isProxmox).filter(({ isLocal }) => isLocal || !values["no-ssh"])
  const checked = await checkNodes(nodes, algorithm)

  trustAuthority(values["witness-ca"])
  const enrolment = checked.some(({ witness }) => witness !== undefined)
    ? enrolmentInUse(checked, invitation)
    : await registered({ path, corosync, checked, invitation, name: values.name })
  const routeWarningCount = await postFromEach(checked, enrolment, authorityText(values["witness-ca"]))
  const warnings = routeWarningCount + checked.flatMap((each) => each.warnings).length

  const { witness } = enrolment
  noteFields({ cluster: enrolment.cluster, witness, warnings })
  if (values["no-ssh"]) {
    noteFields({ token: writeToken(enrolment) })
    if (corosync.device !== undefined)
      for (const node of nodes) await node.run({ step: "start", algorithm, witness })
    print(manualSteps(corosync, enrolment, algorithm, isProxmox))
    return exitStatus.done
  }
  await addToAll(nodes, checked, { kind: "device-on", algorithm, witness }, path)
  print(warnings === 0 ? "done" : "done, but the warnings above can cost the cluster its quorum")
  return exitStatus.done
}

function invitationIn(word: string): Invitation {
  return valid(parseInvitation(secretIn(word)))
}

function algorithmFor({ nodes, device }: CorosyncConfiguration, wanted: Algorithm | undefined): Algorithm {
  if (device !== undefined) return wanted ?? (device.algorithm === "lms" ? "lms" : "ffsplit")
  if (nodes.length === 1)
    throw failure("a single node gains nothing from a quorum device; add the second node first")
  if (wanted === undefined && nodes.length % 2 === 1)
    throw failure(
      `${nodes.length} nodes cannot split into equal halves, and need no quorum device. If a single node should ` +
        "continue alone, add --algorithm lms",
    )
  return wanted ?? "ffsplit"
}

async function checkNodes(
  nodes: readonly ClusterNode[],
  algorithm: Algorithm,
): Promise<readonly CheckedNode[]> {
  const checked: CheckedNode[] = []
  for (const node of nodes) {
    const answer = await node.run({ step: "check", algorithm })
    if (checked.some((other) => !isSameFile(other, answer)))
      throw failure(`${node.name}: corosync.conf has other nodes or another config_version than on this node`)
    for (const warning of answer.warnings) warn(`${node.name}: ${warning}`)
    const fine = answer.warnings.length === 0 ? "options, votes and packages" : "packages"
    print(`${node.name}: online; ${fine} are fine`)
    checked.push({ ...answer, node })
  }
  return checked
}

/** An unfinished setup has raised `config_version` only on the nodes that it has changed. */
function isSameFile(a: StepAnswer<"check">, b: StepAnswer<"check">): boolean {
  const isSameStage = a.witness === b.witness && a.twoNode.inFile === b.twoNode.inFile
  return a.nodelist === b.nodelist && (a.version === b.version || !isSameStage)
}

/** With a device, the nodes keep the registration current, and the witness never changes here (SPEC QD13). */
function enrolmentInUse(checked: readonly CheckedNode[], invitation: Invitation | undefined): Enrolment {
  const named = [...new Set(checked.flatMap(({ witness }) => witness ?? []))]
  const found = checked.find(({ enrolment }) => enrolment?.witness === named[0])?.enrolment
  const advice = "To use another one, run `quorumbeat qnetd device remove` and repeat this command"
  if (found === undefined || named.length > 1)
    throw failure(
      `corosync.conf names the witness ${named.join(" or ")}, which no node has a token for. ${advice}`,
    )
  if (invitation !== undefined && !isSameUrl(invitation.url, found.url))
    throw failure(`the cluster already uses the witness at ${found.url}. ${advice}`)
  return found
}

interface SetupInput {
  readonly path: string
  readonly corosync: CorosyncConfiguration
  readonly checked: readonly CheckedNode[]
  readonly invitation: Invitation | undefined
  readonly name: string | undefined
}

/** No node has a device, so no node gets a vote that a new registration could contradict. */
async function registered({ path, corosync, checked, invitation, name }: SetupInput): Promise<Enrolment> {
  const directory = defaultPaths.qnetd
  const earlier = checked
    .flatMap(({ enrolment }) => enrolment ?? [])
    .toSorted((a, b) => b.version - a.version)[0]
  const access = invitation === undefined ? savedFor(earlier) : await accessBy(invitation, earlier, name)
  if (access === undefined && earlier !== undefined) return earlier
  if (access === undefined)
    throw usageFailure("INVITATION is missing; `quorumbeat witness invite` prints one")
  // An earlier run may have been on another node.
  if (earlier !== undefined) succeeded(writeEnrolment(directory, earlier, checked[0]?.enrolment))
  const reach = isOperator(access) ? undefined : succeeded(await fetchReach(access))
  const enrolment = await registerHere(access, {
    path,
    corosync,
    directory,
    replace: true,
    name: name ?? access.cluster ?? reach?.clusters[0],
    isUnseen: reach?.invitation !== undefined,
  })
  if (!isOperator(access)) saveWitness({ ...access, cluster: enrolment.cluster }, nodeFile())
  print(`registered cluster ${enrolment.cluster} with the witness at ${enrolment.url}`)
  return enrolment
}

/** Undefined if an interrupted run on another node may have used the invitation to register `earlier`. */
async function accessBy(
  invitation: Invitation,
  earlier: Enrolment | undefined,
  name = earlier?.cluster,
): Promise<SavedWitness | undefined> {
  try {
    return await redeemed(invitation, nodeFile())
  } catch (cause) {
    const isRegistered =
      earlier !== undefined && earlier.cluster === name && isSameUrl(earlier.url, invitation.url)
    if (!isRegistered || !(cause instanceof CommandFailure)) throw cause
    warn(`${cause.message}. Continuing with the existing registration of ${name}`)
    return undefined
  }
}

function savedFor(enrolment: Enrolment | undefined): SavedWitness | undefined {
  const saved = [...readSaved(nodeFile()), ...readSaved()]
  if (enrolment === undefined) return saved.find(isOperator)
  return saved.find(
    ({ url, cluster = enrolment.cluster }) => isSameUrl(url, enrolment.url) && cluster === enrolment.cluster,
  )
}

/** Returns the number of warnings. */
async function postFromEach(
  checked: readonly CheckedNode[],
  enrolment: Enrolment,
  authority: string | undefined,
): Promise<number> {
  const nodes = checked.map(({ node, addresses }) => ({ title: `the node ${node.name}`, addresses }))
  const parts = [...nodes, ...proxmoxGuests()]
  let warnings = 0
  for (const { node } of checked) {
    const { milliseconds, hops } = await node.run({ step: "post", enrolment, authority })
    print(`${node.name}: the witness answered in ${milliseconds} ms`)
    for (const warning of routeWarnings(hops, parts)) {
      warn(`${node.name}: ${warning}`)
      warnings += 1
    }
  }
  return warnings
}

function manualSteps(
  { device }: CorosyncConfiguration,
  enrolment: Enrolment,
  algorithm: Algorithm,
  isProxmox: boolean,
): string {
  const install = `\nOn every other node (the token is secret):\n\n  quorumbeat qnetd install ${writeToken(enrolment)}\n`
  if (device !== undefined) return install
  const copy = isProxmox ? "" : "  pcs cluster sync && pcs cluster reload corosync\n"
  return `${install}
When each has reported that the witness answered, on this node:

  quorumbeat qnetd device add --algorithm ${algorithm}
${copy}
Finally, when corosync-quorumtool shows the flag 2Node on no node, on every node:

  systemctl start ${deviceService}
`
}
