/**
 * A setting has up to three values: in corosync.conf, in the running Corosync, and in the running
 * corosync-qdevice. The vote rests on the most dangerous one (SPEC QD19). Pure.
 */
import { isDeepStrictEqual } from "node:util"
import type { Millis } from "../../../protocol/units.ts"
import type { Device } from "../session/session.ts"
import { keepsVote, type Partition } from "../vote/partition.ts"
import { heartbeatOf, unheardOf } from "../vote/timing.ts"
import type { CorosyncConfiguration } from "./corosync-conf.ts"
import { hasFewDeviceVotes, isWholeQuorate } from "./device-settings.ts"
import type { LoadedConfiguration } from "./running-corosync.ts"

export interface Sources {
  readonly file: CorosyncConfiguration | undefined
  readonly loaded: LoadedConfiguration | undefined
  readonly device: Pick<Device, "algorithm" | "heartbeat" | "tieBreaker">
  /** This corosync-qdevice may have read `wait_for_all` when it started. It does not tell. */
  readonly deviceWaitsForAll: boolean
}

type Effective = Pick<
  Partition,
  "algorithm" | "needsHalf" | "waitsForAll" | "isKeepingUnlisted" | "isOtherWitness" | "isWholeQuorate"
>

export function effectiveSettings(sources: Sources, witness: string): Effective {
  const { file, loaded, device, deviceWaitsForAll } = sources
  const known = [file, loaded].flatMap((each) => each ?? [])
  const algorithms = [device.algorithm, ...known.map((each) => each.device?.algorithm)]
  const algorithm = (["2nodelms", "lms"] as const).find((each) => algorithms.includes(each)) ?? "ffsplit"
  // Without the file, `wait_for_all` cannot be ruled out.
  const waitsForAll = file === undefined || deviceWaitsForAll || hasWaitForAll(sources)
  const isListed = file === undefined || keepsVote({ ...file, algorithm: file.device?.algorithm ?? "" })
  return {
    algorithm,
    needsHalf: algorithms.includes("ffsplit") || known.some(hasFewDeviceVotes),
    waitsForAll,
    isKeepingUnlisted: keepsVote({ algorithm: device.algorithm, waitsForAll }) && !isListed,
    isOtherWitness: known.some((each) => (each.device?.witness ?? witness) !== witness),
    isWholeQuorate: !waitsForAll && known.every(isWholeQuorate),
  }
}

export function hasWaitForAll({ file, loaded }: Pick<Sources, "file" | "loaded">): boolean {
  return [file?.waitsForAll, loaded?.waitsForAll, loaded?.startedWaitingForAll].includes(true)
}

/** A reload changes `timeout` in Corosync but not in corosync-qdevice, and may come at any time. */
export function effectiveUnheard({ file, loaded, device }: Sources): Millis {
  const configured = [file, loaded].flatMap((each) => (each?.device ? heartbeatOf(each.numbers.timeout) : []))
  return unheardOf(Math.max(device.heartbeat, ...configured))
}

/** The settings whose values differ, by what makes them equal. */
export type Differences = Readonly<
  Record<"corosync-not-reloaded" | "corosync-not-restarted" | "device-settings-stale", readonly string[]>
>

/** `unheard` is the value that the vote uses, which does not fall while corosync-qdevice is connected. */
export function differencesOf(sources: Sources, unheard: Millis): Differences {
  const { file, loaded, device, deviceWaitsForAll } = sources
  const current = loaded?.device === undefined ? file : loaded
  // An operator who forces quorum sets the votes to 0, which is reported on its own.
  const isForced = loaded?.numbers.deviceVotes === 0
  const { tieBreaker } = device
  const inDevice = {
    algorithm: device.algorithm,
    tie_breaker: tieBreaker.kind === "node" ? String(tieBreaker.node) : tieBreaker.kind,
    timeout: unheard > effectiveUnheard(sources) ? undefined : device.heartbeat,
    ...(deviceWaitsForAll && { wait_for_all: true }),
  }
  const wanted = current?.device && { ...valuesOf(current), timeout: heartbeatOf(current.numbers.timeout) }
  const isRestartDue = loaded !== undefined && loaded.startedWaitingForAll !== loaded.waitsForAll
  return {
    "corosync-not-reloaded":
      file?.device && loaded?.device && !isForced ? differing(valuesOf(file), valuesOf(loaded)) : [],
    "corosync-not-restarted": isRestartDue ? ["wait_for_all"] : [],
    "device-settings-stale": wanted ? differing(inDevice, wanted) : [],
  }
}

type Values = Readonly<Record<string, unknown>>

function valuesOf({ nodes, device, numbers, waitsForAll }: CorosyncConfiguration): Values {
  return {
    nodelist: new Set(nodes.map(({ id }) => id)),
    algorithm: device?.algorithm,
    tie_breaker: device?.tieBreaker ?? "lowest",
    timeout: numbers.timeout,
    sync_timeout: numbers.syncTimeout,
    wait_for_all: waitsForAll,
    votes: numbers.deviceVotes,
    expected_votes: numbers.expectedVotes,
    quorum_votes: numbers.nodeVotes.filter((votes) => votes !== 1).sort(),
    quorumbeat_witness: device?.witness,
  }
}

function differing(values: Values, others: Values): readonly string[] {
  return Object.keys(values).filter((key) => !isDeepStrictEqual(values[key], others[key]))
}
