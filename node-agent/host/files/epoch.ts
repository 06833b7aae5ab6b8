/**
 * A file, stored next to a shared resource, with the highest epoch that has acted on that resource.
 *
 * A caller with a lower epoch is refused. A node that was frozen and wakes up late therefore cannot change a
 * resource that another node has taken over, provided that it checks here first.
 *
 * The file is read and updated under a lock (flock(2) on `<file>.lock`; a network file system must support
 * that across hosts). A new epoch is on disk before the caller may act.
 */
import { closeSync, readFileSync } from "node:fs"
import { reasonOf, unlessMissing } from "../../../protocol/result.ts"
import { compareActivations, isActivationEpoch } from "../../core/replicated/activation-epoch.ts"
import { takeLock } from "./lock.ts"
import { replaceFileNow } from "./replace.ts"

export type EpochOutcome =
  /** The epoch is recorded, now or by an earlier call. */
  | { readonly kind: "recorded" }
  /** A higher epoch has acted. Nothing was changed. */
  | { readonly kind: "over"; readonly recorded: string }
  /** The highest epoch is not known, so the caller must not act. */
  | { readonly kind: "failed"; readonly reason: string }

/** Time in seconds to wait for other callers. */
const lockSeconds = 10

/**
 * `epoch` has the form of QUORUMBEAT_EPOCH: numbers separated by dots. Blocks until the lock is taken and the
 * file is written.
 */
export function recordEpoch(path: string, epoch: string): EpochOutcome {
  if (!isActivationEpoch(epoch)) return { kind: "failed", reason: `\`${epoch}\` is not an epoch` }
  const lock = takeLock(`${path}.lock`, lockSeconds)
  if (lock.kind === "held") return { kind: "failed", reason: `${path}.lock is held by pid ${lock.holder}` }
  if (lock.kind === "failed") return { kind: "failed", reason: `${path}.lock: ${lock.reason}` }
  try {
    return raise(path, epoch)
  } catch (cause) {
    return { kind: "failed", reason: reasonOf(cause) }
  } finally {
    closeSync(lock.descriptor)
  }
}

function raise(path: string, epoch: string): EpochOutcome {
  const recorded = readRecorded(path)
  if (!isActivationEpoch(recorded)) return { kind: "failed", reason: `${path} does not contain an epoch` }
  const order = compareActivations(epoch, recorded)
  if (order < 0) return { kind: "over", recorded }
  if (order > 0) replaceFileNow(path, `${epoch}\n`, { mode: 0o644, survives: "replacement" })
  return { kind: "recorded" }
}

/** `0` if no epoch has been recorded yet. */
function readRecorded(path: string): string {
  return unlessMissing(() => readFileSync(path, "utf8").trim()) ?? "0"
}
