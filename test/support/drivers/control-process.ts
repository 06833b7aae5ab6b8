/**
 * A control process without a cluster, for `driver-contract.test.ts`. It calls one action of a driver for each message. A
 * resource with replicas goes through its keeper, so "running" means that it is the primary.
 */
import "../runner/keep-compiled.ts"
import { createKeeper } from "../../../node-agent/control/services/replica/keeper.ts"
import { VerifiedResource } from "../../../node-agent/control/services/sequence/verified-resource.ts"
import { driverOf } from "../../../node-agent/resources/drivers.ts"
import { failedCheck, failureOf, type Resource } from "../../../node-agent/resources/resource.ts"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, serviceName, siteId } from "../../../protocol/units.ts"
import { contextOf, rightOf, signal as uncancelled } from "../driver-context.ts"

export interface Request {
  /** The first request for a service creates its resource. */
  readonly service: string
  readonly config: ResourceConfig
  readonly hasReplicas: boolean
  readonly verb: "start" | "stop" | "monitor" | "obstacle" | "impairment"
  /** Goes through the runner's verification. `skipped` also replaces the driver's verb by a false success. */
  readonly verified?: "real" | "skipped"
  readonly epoch: string
  /** Time in ms until the right expires. */
  readonly right?: number
  /** Time in ms until a start is cancelled. */
  readonly cancelAfter?: number
}

export interface Reply {
  /** `ok`, a finding, or `failed: REASON`. */
  readonly result: string
  /** Log lines and events since the last reply. */
  readonly said: readonly string[]
}

const [runtimeDirectory = "", password = ""] = process.argv.slice(2)
const resources = new Map<string, Resource>()
const said: string[] = []

function create({ service, config, hasReplicas }: Request): Resource {
  const environment = { QUORUMBEAT_NODE: "node", QUORUMBEAT_SERVICE: service }
  const shared = { service: serviceName(service), environment, replicationPasswords: () => [password] }
  const context = contextOf(runtimeDirectory, shared, (text) => said.push(text))
  if (!hasReplicas) return driverOf(config).create(config, context)
  const emit = (event: object) => said.push(JSON.stringify(event))
  const keeper = createKeeper({ site: siteId("a"), emit }, config, context)
  return {
    ...keeper.primary,
    start(right, signal) {
      keeper.follow({ kind: "wait-for", epoch: right.epoch, set: "0.1.1", nodes: [] })
      return keeper.primary.start(right, signal)
    },
  }
}

async function call(resource: Resource, { verb, epoch, right, cancelAfter }: Request): Promise<string> {
  if (verb === "obstacle") return (await resource.obstacle())?.detail ?? "ok"
  if (verb === "impairment") return resource.impairment?.()?.detail ?? "ok"
  if (verb === "monitor") {
    const finding = await resource.monitor(epoch).catch(failedCheck)
    return "reason" in finding ? `${finding.kind}: ${finding.reason}` : finding.kind
  }
  const signal = cancelAfter === undefined ? new AbortController().signal : AbortSignal.timeout(cancelAfter)
  const failure = await failureOf(
    verb === "stop" ? resource.stop(epoch) : resource.start(rightOf(epoch, right), signal),
  )
  return failure === undefined ? "ok" : `failed: ${failure}`
}

async function callVerified(resource: Resource, request: Request): Promise<string> {
  const { service, verb, epoch, hasReplicas: isPrimary } = request
  const limit = millis(200)
  const lying: Resource = {
    config: { ...resource.config, startTimeout: limit, stopTimeout: limit },
    start: async () => undefined,
    stop: async () => undefined,
    monitor: (...parameters) => resource.monitor(...parameters),
    obstacle: () => resource.obstacle(),
    precheck: () => resource.precheck(),
  }
  const context = contextOf(runtimeDirectory, { service: serviceName(service) })
  const verified = new VerifiedResource(request.verified === "real" ? resource : lying, context, {
    isDependent: false,
    isPrimary,
  })
  const failure = await failureOf(
    verb === "stop"
      ? verified.stop(epoch)
      : verified
          .start(rightOf(epoch), uncancelled)
          .then(async () => void (await verified.verifyStart(epoch, uncancelled))),
  )
  return failure === undefined ? "ok" : `failed: ${failure}`
}

process.on("message", async (request: Request) => {
  const resource = resources.get(request.service) ?? create(request)
  resources.set(request.service, resource)
  const result = await (request.verified === undefined ? call : callVerified)(resource, request)
  process.send?.({ result, said: said.splice(0) } satisfies Reply)
})
