/**
 * The steps that `setup` and `device remove` run on each node. Every step can be repeated. Over SSH, the
 * request is JSON on standard input and the answer is JSON on standard output, so that no secret is in a
 * command line.
 */

import { existsSync } from "node:fs"
import { delimiter, join } from "node:path"
import { text as textFrom } from "node:stream/consumers"
import * as v from "valibot"
import { defaultPaths } from "../../../../protocol/default-paths.ts"
import { exitStatus, failure, ignoreFailure, printJson, usageFailure } from "../../../host/output.ts"
import { hasTwoNode, returnsToTwoNode } from "../../../qnetd/host/corosync-conf.ts"
import { drawbacksOf, timeoutFindings } from "../../../qnetd/host/device-settings.ts"
import { type Enrolment, enrolmentSchema, readEnrolments } from "../../../qnetd/host/enrolment.ts"
import type { ClusterReport } from "../../../qnetd/host/report.ts"
import { isChangeNoted } from "../../command-line/outcome.ts"
import { readInput } from "../../input.ts"
import { storeAuthority } from "../../witness/authority.ts"
import { checkOnline, checkRunningOptions, readCorosync } from "../corosync-edit.ts"
import { corosyncFileOf, ownAddresses, ownNodeId, quorumFlags, showsDevice } from "../corosync-file.ts"
import { postOnce, storeEnrolment } from "../install.ts"
import { hopSchema, hopsTo, textOf } from "../route.ts"
import { runningCorosync } from "../running.ts"
import { checkSbd } from "../sbd.ts"
import {
  deviceService,
  enableServices,
  hasSystemd,
  ownService,
  removeServices,
  systemctl,
} from "../services.ts"
import { askService, isHealthy, linesOf } from "../status.ts"
import {
  algorithmSchema as algorithm,
  becomesTrue,
  changeSchema,
  confirmChange,
  makeChange,
  planChange,
} from "./changes.ts"

/** `config_version`, which has 64 bits. */
const versionSchema = v.pipe(v.string(), v.digits())

const requestSchema = v.variant("step", [
  v.object({ step: v.literal("identify") }),
  v.object({ step: v.literal("check"), algorithm }),
  v.object({ step: v.literal("post"), enrolment: enrolmentSchema, authority: v.optional(v.string()) }),
  v.object({ step: v.literal("plan"), change: changeSchema }),
  v.object({ step: v.literal("edit"), change: changeSchema, version: v.optional(versionSchema) }),
  v.object({ step: v.literal("confirm"), change: changeSchema }),
  v.object({ step: v.literal("start"), algorithm, witness: v.string() }),
  v.object({ step: v.literal("stop") }),
])

/** The cluster and node that the caller expects to have reached. */
const targetSchema = v.object({ cluster: v.string(), node: v.number() })

const twoNodeSchema = v.object({ inFile: v.boolean(), running: v.boolean() })

export const answerSchemas = {
  identify: v.object({
    /** Or what an unfinished setup or removal has left. */
    hasDevice: v.boolean(),
    returnsToTwoNode: v.boolean(),
    twoNode: twoNodeSchema,
  }),
  check: v.object({
    nodelist: v.string(),
    version: v.optional(versionSchema),
    twoNode: twoNodeSchema,
    /** The one that the device names; undefined without a device. */
    witness: v.optional(v.string()),
    addresses: v.array(v.string()),
    enrolment: v.optional(enrolmentSchema),
    warnings: v.array(v.string()),
  }),
  post: v.object({ milliseconds: v.number(), hops: v.optional(v.array(hopSchema)) }),
  plan: v.object({ version: v.optional(versionSchema) }),
  edit: v.object({}),
  confirm: v.object({}),
  start: v.object({}),
  stop: v.object({}),
}

export type StepRequest = v.InferOutput<typeof requestSchema>
export type Target = v.InferOutput<typeof targetSchema>
export type StepAnswer<Step extends StepRequest["step"]> = v.InferOutput<(typeof answerSchemas)[Step]>

/** `quorumbeat qnetd step`. */
export async function answerStep(): Promise<number> {
  const input = process.stdin.isTTY ? "" : await textFrom(process.stdin)
  const schema = v.pipe(v.string(), v.parseJson(), v.object({ target: targetSchema, request: requestSchema }))
  const parsed = v.safeParse(schema, input)
  if (!parsed.success) throw usageFailure("expected a request of `quorumbeat qnetd setup` on standard input")
  const answer = await runStep(parsed.output.target, parsed.output.request)
  printJson({ ...answer, changed: isChangeNoted() })
  return exitStatus.done
}

export async function runStep(target: Target, request: StepRequest): Promise<object> {
  const { cluster, node } = target
  const corosync = readCorosync(corosyncFileOf(undefined).path)
  if (corosync.cluster !== cluster || ownNodeId(corosync) !== node)
    throw failure(`the machine at this address is not node ${node} of the cluster ${cluster}`)
  switch (request.step) {
    case "identify":
      return identify(cluster)
    case "check":
      return check(request.algorithm)
    case "post":
      return post(request.enrolment, node, request.authority)
    case "plan":
      return planChange(request.change)
    case "edit":
      await makeChange(request.change, request.version)
      return {}
    case "confirm":
      await confirmChange(cluster, request.change)
      return {}
    case "start":
      await confirmChange(cluster, {
        kind: "device-on",
        algorithm: request.algorithm,
        witness: request.witness,
      })
      return start(cluster)
    case "stop":
      return stop(cluster)
  }
}

async function identify(cluster: string): Promise<StepAnswer<"identify">> {
  const { path } = corosyncFileOf(undefined)
  const running = runningCorosync(cluster)
  const isLoaded = typeof running === "object" && running.device !== "none"
  const isConfigured = readCorosync(path).device !== undefined
  return {
    hasDevice: isConfigured || isLoaded || showsDevice() || (await reportOf(cluster)) !== undefined,
    returnsToTwoNode: returnsToTwoNode(readInput(path)),
    twoNode: twoNodeState(path),
  }
}

function twoNodeState(path: string): v.InferOutput<typeof twoNodeSchema> {
  return { inFile: hasTwoNode(readInput(path)), running: quorumFlags().includes("2Node") }
}

/** Changes nothing. */
function check(wanted: v.InferOutput<typeof algorithm>): StepAnswer<"check"> {
  const { path } = corosyncFileOf(undefined)
  const corosync = readCorosync(path)
  const { cluster, nodes, version, device } = corosync
  checkOnline(corosync, "set up the device")
  planChange({ kind: "device-on", algorithm: wanted })
  if (device !== undefined && device.witness === undefined)
    throw failure(
      "the cluster has a quorum device that names no witness. If it uses corosync-qnetd, remove it first " +
        "(`pvecm qdevice remove` or `pcs quorum device remove`); otherwise run `quorumbeat qnetd device update`",
    )
  if (device !== undefined && device.algorithm !== wanted)
    throw failure(
      `the device has the algorithm ${device.algorithm}; keep it with --algorithm ${device.algorithm}, or first ` +
        "run `quorumbeat qnetd device remove`",
    )
  const [finding] = timeoutFindings(corosync)
  if (finding !== undefined) throw failure(finding)
  checkRunningOptions()
  const folders = [...(process.env.PATH ?? "").split(delimiter), "/usr/sbin"]
  if (!folders.some((folder) => existsSync(join(folder, deviceService))))
    throw failure(`the package ${deviceService} is not installed`)
  if (!hasSystemd())
    throw failure("systemd is not running; use the actions `register`, `install` and `device add`")
  // A damaged file is replaced later.
  const enrolments = readEnrolments(defaultPaths.qnetd)
  // The flag that `two_node` sets goes with it.
  const flags = quorumFlags()
  const waitsForAll = corosync.waitsForAll || (flags.includes("WaitForAll") && !flags.includes("2Node"))
  const ids = nodes.map(({ id }) => id).sort((a, b) => a - b)
  return {
    nodelist: ids.join(),
    version: version?.toString(),
    twoNode: twoNodeState(path),
    witness: device?.witness,
    addresses: [...ownAddresses()],
    enrolment:
      enrolments.kind === "ok"
        ? enrolments.value.find((each) => each.corosync_cluster === cluster)
        : undefined,
    warnings: [...(device ? [] : checkSbd()), ...drawbacksOf(nodes.length, wanted, waitsForAll)],
  }
}

async function post(enrolment: Enrolment, node: number, authority?: string): Promise<StepAnswer<"post">> {
  if (authority !== undefined && authority !== textOf(defaultPaths.witnessAuthority))
    storeAuthority(authority)
  storeEnrolment(enrolment, corosyncFileOf(undefined).path, defaultPaths.qnetd)
  const { milliseconds, address } = await postOnce(enrolment, node)
  const report = await reportOf(enrolment.corosync_cluster)
  enableServices()
  if (!isConnected(report) || report?.witness !== enrolment.witness) systemctl("restart", ownService)
  const hops = await hopsTo(enrolment.url, address)
  return { milliseconds, hops: hops && [...hops] }
}

async function start(cluster: string): Promise<object> {
  let report = await reportOf(cluster)
  if (!isConnected(report)) systemctl("restart", deviceService)
  const hasVote = async (): Promise<boolean> => {
    report = await reportOf(cluster)
    // `check` has warned of wait_for_all, and the vote works without that restart.
    const problems = report?.problems.filter(({ kind }) => kind !== "corosync-not-restarted") ?? []
    return report !== undefined && isHealthy({ ...report, problems }) && quorumFlags().includes("Qdevice")
  }
  if (await becomesTrue(hasVote)) return {}
  const status = report ? linesOf(report).map((line) => line.trim()) : [`${ownService} does not answer`]
  throw failure(`the node has no working vote: ${status.join("; ")}`)
}

async function stop(cluster: string): Promise<object> {
  const enrolments = readEnrolments(defaultPaths.qnetd)
  const servesOthers =
    enrolments.kind === "ok" && enrolments.value.some((each) => each.corosync_cluster !== cluster)
  if (!hasSystemd()) throw failure(`systemd is not running; stop ${deviceService} and ${ownService} manually`)
  removeServices({ servesOthers })
  return {}
}

function isConnected(report: ClusterReport | undefined): boolean {
  return report?.nodes.some(({ vote }) => vote !== "not-connected") ?? false
}

/** Undefined if the service is not running, or does not know the cluster. */
async function reportOf(cluster: string): Promise<ClusterReport | undefined> {
  const reports = await askService(defaultPaths.qnetdStatusSocket).catch(ignoreFailure)
  return reports?.find((each) => each.cluster === cluster)
}
