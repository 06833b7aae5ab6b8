/**
 * Starts the real-time process from `quorumbeat agent`, in two stages.
 *
 * The first stage reads and checks the configuration, writes it to a file in the runtime directory and
 * replaces itself with the second stage via execve. The process id stays the same. The second stage runs with
 * the V8 flags that deadlines need, and without the memory used for parsing TOML.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { needsRealTime, tickObstacle } from "../../protocol/configuration/profiles.ts"
import { reasonOf } from "../../protocol/result.ts"
import type { ControlSetup } from "../control/messages.ts"
import { eagerFlags, fifoFlags, lowMemoryFlags } from "../control/start.ts"
import { replaceConfigFile } from "../host/files/cluster-toml.ts"
import { readDocument } from "../host/files/configuration-document.ts"
import { removeGateRecord } from "../host/files/gate-record.ts"
import { createRuntimeDirectory } from "../host/files/lease.ts"
import { lockFileName, takeLock } from "../host/files/lock.ts"
import { removeQuietly } from "../host/files/replace.ts"
import { readRingKeys, type StoredRingKeys } from "../host/files/ring-keys.ts"
import { loadState, type StateLoad } from "../host/files/state.ts"
import { loadNative, type Native } from "../host/kernel/native.ts"
import { prepareRealtime, type RealtimeReport, trimMemoryPeriodically } from "../host/kernel/realtime.ts"
import { runAgent } from "./agent.ts"
import { ringAddresses } from "./start-guard.ts"

/** Everything the real-time process needs to start. */
export interface Launch extends Omit<ControlSetup, "replicationPasswords"> {
  /** The configuration in `configFile`, or the one that the other nodes use instead. */
  readonly config: ClusterConfig
  /** Use the file even if the node's durable record holds another configuration. */
  readonly takeFile: boolean
  readonly scheduling: "auto" | "none"
  /** The CPUs to run on. Empty means all. */
  readonly processors: readonly number[]
  readonly holdLatency: boolean
  readonly bindToDevice: boolean
  /** Run the profiles `energy` and `fast` even without SCHED_FIFO. */
  readonly allowNoRealtime: boolean
}

export interface AgentOptions extends Omit<Launch, "config" | "document"> {
  /** The machine must have one of these addresses before the node starts (SPEC CP1). */
  readonly ringAddresses: readonly string[]
  readonly ringKeys: StoredRingKeys
  readonly state: LoadedState
  readonly realtime: RealtimeReport
  /** `undefined` if the C library cannot be called. */
  readonly native: Native | undefined
  /** The lock on the state directory, which the control process inherits. */
  readonly lockDescriptor: number
}

/** The agent did not start, and nothing was changed. `message` says what is wrong, where, and what to do. */
export class LaunchFailure extends Error {
  override readonly name = "LaunchFailure"
}

const realtimeSubcommand = "realtime"

const noNative = "the C library cannot be called"
/** The control process of a previous agent holds the lock until it has stopped the services. */
const lockTimeoutSeconds = 15

/**
 * Saving memory makes some collections take 10 ms, so the profiles with short leases only keep the young
 * generation small.
 */
export function realtimeFlags(profile: string): readonly string[] {
  return [
    ...fifoFlags,
    "--disable-warning=ExperimentalWarning",
    ...(needsRealTime(profile) ? ["--max-semi-space-size=2"] : lowMemoryFlags),
    ...(profile === "fast" ? eagerFlags : []),
  ]
}

/** Replaces this process, so it does not return. */
export function becomeRealtime(launch: Launch, environment = process.env): never {
  const path = writeLaunch(launch)
  const [, script = ""] = process.argv
  const flags = realtimeFlags(launch.config.profile)
  const command = [process.execPath, ...flags, script, realtimeSubcommand, path]
  if (process.execve === undefined)
    throw new LaunchFailure("this Node has no process.execve; use Node 26 or newer")
  return process.execve(process.execPath, command, environment)
}

/**
 * Falls back to the state directory if the runtime directory is full. The node cannot run services then, but
 * it can still vote.
 */
function writeLaunch(launch: Launch): string {
  const { runtimeDirectory, stateDirectory } = launch
  const problems: string[] = []
  for (const directory of [runtimeDirectory, stateDirectory]) {
    const path = join(directory, `launch.${process.pid}.json`)
    try {
      if (directory === runtimeDirectory) createRuntimeDirectory(directory)
      writeFileSync(path, JSON.stringify(launch), { mode: 0o600 })
      return path
    } catch (cause) {
      removeQuietly(path)
      problems.push(reasonOf(cause))
    }
  }
  throw new LaunchFailure(`cannot write the launch file: ${problems.join("; ")}`)
}

/**
 * The second stage. Resolves when the node has left the ring. If it left in order to adopt the other nodes'
 * configuration, the process restarts with that configuration (SPEC LC12).
 */
export async function runRealtime(path: string): Promise<void> {
  // Keep a copy, because the agent removes variables that its children must not inherit.
  const environment = { ...process.env }
  const launch: Launch = JSON.parse(readFileSync(path, "utf8"))
  removeQuietly(path)
  const lockDescriptor = lock(launch.stateDirectory)
  const loaded = load(launch)
  const active = await activeConfiguration(launch, loaded)
  const ringKeys = readRingKeys(launch.ringKeyFiles)
  if (ringKeys.kind === "error") throw new LaunchFailure(ringKeys.error)
  const native = await loadNative()
  const realtime = await prepareRealtime(
    launch,
    native.kind === "ok" ? native.value : `${noNative}: ${native.error}`,
  )
  checkScheduling({ ...launch, ...active }, realtime)
  const library = native.kind === "ok" ? native.value : undefined
  if (library !== undefined) trimMemoryPeriodically(library)
  removeGateRecord(launch.runtimeDirectory)
  const next = await runAgent({
    ...launch,
    ...active,
    // If the node's address changed while it was offline, only its file has the new address.
    ringAddresses: [...new Set([active, launch].flatMap(({ config }) => ringAddresses(config, launch.self)))],
    ringKeys: ringKeys.value,
    realtime,
    native: library,
    lockDescriptor,
  })
  if (next !== undefined) becomeRealtime({ ...launch, ...next, takeFile: false }, environment)
}

type LoadedState = Extract<StateLoad, { kind: "ok" | "missing" | "torn" }>

/**
 * Chooses the configuration to run (SPEC LC7): the one in the durable record, if a live change has stored one
 * there.
 *
 * An outdated file is updated. A file with a change that the cluster has not accepted is left alone, and the
 * control process reports the change (`own-file.ts`).
 */
async function activeConfiguration(
  launch: Launch,
  state: LoadedState,
): Promise<{ readonly config: ClusterConfig; readonly document: string; readonly state: LoadedState }> {
  const { config: file, configFile } = launch
  const own = { config: file, document: launch.document }
  if (launch.takeFile) return { ...own, state: withFileAlone(state) }
  const document = state.kind === "ok" ? state.state.configuration?.document : undefined
  if (state.kind !== "ok" || document === undefined || document === null) return { ...own, state }
  const active = readDocument(document)?.config
  if (active === undefined)
    throw new LaunchFailure(
      `${launch.stateDirectory}: the configuration in the durable record cannot be read`,
    )
  if (!active.nodes.some(({ id }) => id === launch.self))
    throw new LaunchFailure(`this node was removed from cluster ${active.name} by version ${active.version}`)
  const isOutdated = file.version < active.version || file.checksum === active.checksum
  if (isOutdated) await replaceConfigFile(configFile, document)
  return { config: active, document, state }
}

/**
 * Drops the stored configurations from the record, but keeps the maximum duration of earlier leases. No node
 * has an ordered configuration afterwards, so this one cannot have forgotten one either (SPEC LC7.1).
 */
function withFileAlone(load: LoadedState): LoadedState {
  if (load.kind !== "ok") return load
  const { longest = null } = load.state.configuration ?? {}
  const configuration = { document: null, prepared: null, longest }
  return { ...load, state: { ...load.state, configuration, configurationForgot: false } }
}

/**
 * The agent never creates the directory. If the disk with the record is merely not mounted, the old record
 * would reappear at a later start, without the promises that the node has made since.
 */
function lock(directory: string): number {
  if (!existsSync(directory))
    throw new LaunchFailure(
      `${directory}: no such directory. If its disk is not mounted, mount it. If the directory is lost, create an ` +
        `empty one: mkdir -m 700 ${directory}. For a node of a new cluster, see docs/how-to/set-up/install.md`,
    )
  const result = takeLock(join(directory, lockFileName), lockTimeoutSeconds)
  if (result.kind === "locked") return result.descriptor
  if (result.kind === "failed") throw new LaunchFailure(`${directory}: cannot be locked: ${result.reason}`)
  throw new LaunchFailure(
    `${directory}: another agent (pid ${result.holder}), or its control process, is still using this directory; stop it first`,
  )
}

function load(launch: Launch): LoadedState {
  const { stateDirectory, config, self } = launch
  const state = loadState(stateDirectory, config.name, self)
  switch (state.kind) {
    case "foreign":
      throw new LaunchFailure(
        `${stateDirectory}: belongs to node ${state.node} of cluster ${state.cluster}, not to node ${self} of ` +
          `${config.name}; give each node its own directory`,
      )
    case "unreadable":
      throw new LaunchFailure(`${stateDirectory}: state cannot be read: ${state.reason}`)
    default:
      return state
  }
}

function checkScheduling(launch: Launch, report: RealtimeReport): void {
  const { profile } = launch.config
  if (launch.allowNoRealtime) return
  const slowTick = profile === "fast" ? tickObstacle(report.tick) : undefined
  if (slowTick !== undefined)
    throw new LaunchFailure(
      `profile fast: ${slowTick}; boot another kernel, use the profile energy, or accept that the gate drops ` +
        "traffic with --allow-no-realtime",
    )
  if (!needsRealTime(profile) || report.got === "fifo") return
  throw new LaunchFailure(
    `profile ${profile} requires SCHED_FIFO, which was denied (${report.reason}); grant CAP_SYS_NICE, use the profile ` +
      "industrial, or accept false alarms with --allow-no-realtime",
  )
}
