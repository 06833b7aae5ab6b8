// Shared by the tests of the host: a temporary directory, a small cluster, and waiting for conditions.

import { existsSync, mkdtempSync, readFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { onTestFinished } from "vitest"
import type { ControlEvent } from "../../../node-agent/control/messages.ts"
import { readActivation } from "../../../node-agent/control/services/activation-file.ts"
import { type PointerTimes, pointerTimes } from "../../../node-agent/control/services/pointer-keeper.ts"
import { ServiceRunner } from "../../../node-agent/control/services/service.ts"
import { monotonicNow } from "../../../node-agent/host/kernel/clock.ts"
import type { CommandResource } from "../../../node-agent/resources/command/description.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import type { ClusterConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { parseConfig } from "../../../protocol/configuration/read.ts"
import { clusterTagOf, encodeHeader } from "../../../protocol/frames/datagram.ts"
import {
  type AdjustedInstant,
  after,
  incarnation,
  millis,
  nodeId,
  serviceName,
  siteId,
  ticketName,
} from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"

/**
 * Removed with the folder of the whole run (`run-folder.ts`). Removing it when the test ends would race with
 * writes that are still under way in the background.
 */
export function temporaryDirectory(): string {
  return mkdtempSync(join(tmpdir(), "quorumbeat-"))
}

/** Polls until `look` returns a value. Fails the test after the timeout (in ms). */
export async function eventually<T>(look: () => T | undefined | false, timeout = 20_000): Promise<T> {
  for (let waited = 0; waited < timeout; waited += 5) {
    const found = look()
    if (found !== undefined && found !== false) return found
    await sleep(5)
  }
  throw new Error("it did not happen in time")
}

const quickPointers: PointerTimes = {
  ...pointerTimes,
  ...{ retryMin: 10, retryMax: 40, earlyInterval: 20, wrongAfter: 300, precheckInterval: 20, leasePoll: 5 },
}

export const inMilliseconds = (wait: number): AdjustedInstant => after(monotonicNow(), millis(wait))

/** 32 zero bytes, because these tests verify no signature by it. */
const anyKey = (id: number): string => `${String.fromCharCode(64 + id).repeat(42)}A`

/** One site with three nodes on loopback and, on request, a witness and services. */
export function clusterConfig(more: object = {}): ClusterConfig {
  const config = parseConfig(
    {
      cluster: "lab",
      version: 1,
      site: [{ name: "a" }],
      node: [1, 2, 3].map((id) => {
        return { id, name: `a${id}`, site: "a", links: [`127.0.0.${id}:5405`], public_key: anyKey(id) }
      }),
      ...more,
    },
    kinds,
    () => "0".repeat(64),
  )
  if (config.kind === "error") throw new Error(JSON.stringify(config.error))
  return config.value
}

/** A resource whose programs are shell scripts, with short limits. */
export function shellResource(
  name: string,
  scripts: { readonly start: string; readonly stop?: string; readonly monitor?: string },
  limits: Partial<CommandResource> = {},
): CommandResource {
  const shell = (script: string): readonly string[] => ["/bin/sh", "-c", script]
  return {
    kind: "command",
    name,
    start: shell(scripts.start),
    stop: shell(scripts.stop ?? "exit 0"),
    monitor: scripts.monitor === undefined ? undefined : shell(scripts.monitor),
    startTimeout: millis(3_000),
    stopTimeout: millis(3_000),
    monitorTimeout: millis(3_000),
    monitorInterval: millis(60_000),
    replica: undefined,
    environment: {},
    ...limits,
  }
}

/** A summary of node 1. */
export function summaryOf(counter: number): Summary {
  return {
    cluster: "lab",
    node: nodeId(1),
    incarnation: incarnation(5),
    counter,
    challenge: "",
    site: siteId("a"),
    configuration: { version: 1, checksum: "0".repeat(64) },
    view: undefined,
    state: { voice: "not-held", tickets: [], nodes: [], services: [] },
    events: [],
    highest: [],
    claims: [],
  }
}

export const ledger = serviceName("ledger")

/** A service with these resources, without an agent. Keeps its events and output. */
export function serviceOf(
  resources: (directory: string) => readonly ResourceConfig[],
  more: { readonly replicas?: true; readonly proof?: { readonly kind: "gate" } } = {},
  directory = temporaryDirectory(),
) {
  const events: ControlEvent[] = []
  const printed: string[] = []
  const runner = new ServiceRunner({
    service: {
      name: ledger,
      ticket: ticketName("main"),
      nodes: [nodeId(1)],
      mode: "automatic",
      proof: { kind: "operator" },
      migrationThreshold: undefined,
      failureTimeout: undefined,
      antiAffinity: undefined,
      failbackAfter: undefined,
      resources: resources(directory),
      ...more,
    },
    site: siteId("main"),
    nodes: () => [],
    replicationPasswords: () => [],
    runtimeDirectory: directory,
    stateDirectory: directory,
    environment: {
      QUORUMBEAT_SERVICE: ledger,
      QUORUMBEAT_LEASE_FILE: join(directory, "ledger.lease"),
    },
    printed: (_service, resource, text) => printed.push(`${resource}: ${text}`),
    emit: (event) => events.push(event),
    stoppedIntervalMin: millis(20),
    pointerTimes: quickPointers,
  })
  let ended: Promise<void> | undefined
  const end = runner.shutDown.bind(runner)
  const shutDown = () => (ended ??= end())
  onTestFinished(shutDown)
  const outcome = (operation: number) =>
    eventually(() => events.find((event) => "operation" in event && event.operation === operation), 10_000)
  const notes = (): readonly string[] =>
    existsSync(join(directory, "notes"))
      ? readFileSync(join(directory, "notes"), "utf8").trim().split("\n")
      : []
  return {
    runner: Object.assign(runner, { directory, shutDown }),
    directory,
    events,
    printed,
    outcome,
    notes,
    note: () => readActivation(directory, ledger),
  }
}

/** A datagram from node 2 to node 1 with a body that no key opens. */
export function sealedDatagram({ counter }: { readonly counter: number }): Buffer {
  const header = encodeHeader(
    {
      kind: "sealed",
      keyId: 1,
      sender: nodeId(2),
      receiver: nodeId(1),
      senderIncarnation: incarnation(3),
      receiverIncarnation: incarnation(4),
      counter,
    },
    clusterTagOf("lab"),
  )
  return Buffer.concat([header, Buffer.alloc(60, "sealed")])
}
