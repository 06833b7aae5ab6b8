/**
 * `<runtime dir>/<service>.epoch`: the epoch with which a service was activated, and the phase of the
 * activation. The next control process reads it. If it finds `starting` or `stopping`, the operation was
 * interrupted, and it stops the service.
 */

import { readFileSync, statSync } from "node:fs"
import { uptime } from "node:os"
import { join } from "node:path"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { attempt } from "../../../protocol/result.ts"
import type { NodeId, ServiceName } from "../../../protocol/units.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"

const phases = ["starting", "running", "stopping"] as const
export type ActivationPhase = (typeof phases)[number]

/** The third line. It indicates that the agent marks the addresses that it adds. */
const marked = "marked"

export interface Activation {
  readonly epoch: string
  readonly phase: ActivationPhase
}

/** Returns the reason if the file cannot be written, otherwise `undefined`. */
export function writeActivation(
  directory: string,
  service: ServiceName,
  activation: Activation,
): string | undefined {
  const path = activationPath(directory, service)
  const text = `${activation.epoch}\n${activation.phase}\n${marked}\n`
  return attempt(() => replaceFileNow(path, text, { mode: 0o600, survives: "nothing" }))
}

/** Returns `undefined` if no activation is recorded. */
export function readActivation(directory: string, service: ServiceName): Activation | undefined {
  const text = readOptional(activationPath(directory, service))
  if (text === undefined) return undefined
  const [epoch = "", word] = text.split("\n")
  const phase = phases.find((each) => each === word)
  return phase === undefined ? { epoch, phase: "stopping" } : { epoch, phase }
}

/** Services that were started here and not stopped, although they are now for other nodes only (SPEC GB5). */
export function abandonedServices(
  directory: string,
  config: ClusterConfig,
  self: NodeId,
): readonly ServiceConfig[] {
  const services = config.services
    .filter(({ name, nodes }) => !nodes.includes(self) && readActivation(directory, name) !== undefined)
    .map((service) => ({ ...service, nodes: [...service.nodes, self] }))
  return viewOf({ nodes: config.nodes, services }, self).services
}

/** Whether an agent older than 0.3.0 activated the service since the last boot and has not stopped it. */
export function isUnmarkedActivation(directory: string, service: ServiceName): boolean {
  const path = activationPath(directory, service)
  try {
    const isOfThisBoot = statSync(path).mtimeMs >= wallNow() - 1000 * uptime()
    return isOfThisBoot && readFileSync(path, "utf8").split("\n")[2] !== marked
  } catch {
    // No activation is recorded.
    return false
  }
}

/** If the file cannot be removed, the next control process stops the service once more, which is harmless. */
export function removeActivation(directory: string, service: ServiceName): void {
  removeQuietly(activationPath(directory, service))
}

/** The guards of systemd units test whether it exists (SPEC SU6). */
export function activationPath(directory: string, service: ServiceName): string {
  return join(directory, `${service}.epoch`)
}
