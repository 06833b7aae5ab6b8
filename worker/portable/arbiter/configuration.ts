/**
 * What the witness knows about a cluster: the nodes with their keys, the leases, and the timings that
 * arbitration needs. The operator registers it (`PUT /v1/clusters/:cluster`). It has the version of the
 * cluster's own configuration (SPEC W14).
 */
import * as v from "valibot"
import { parseJson } from "../../../protocol/json.ts"
import { listOf } from "../../../protocol/list.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { Millis, NodeId, SiteId } from "../../../protocol/units.ts"
import { millis, ticketName } from "../../../protocol/units.ts"
import {
  configurationDocumentMax,
  nameSchema,
  nodeSchema,
  simulatedCharactersMax,
  siteSchema,
  ticketSchema,
  ttlSchema,
  wholeSchema,
} from "../../../protocol/witness/schemas.ts"
import { isPublicKey } from "./public-key.ts"
import type { ArbiterRules } from "./state.ts"

/** Enough for 64 nodes with their keys. */
export const configurationBytesMax = 65_536

const sitesMax = 16
const nodesMax = 64
const ticketsMax = 32
export const removedNodesMax = 32

/** Rival claims arrive within one round trip (SPEC W10). */
const arbitrationWindowDefault = millis(50)
/** Three keepalives, 30 s apart. Other sites report a silent site within seconds (SPEC A2). */
const deadManDefault = millis(90_000)
const intervalDefault = millis(2_000)
const quorumTtlDefault = millis(10_000)
const ticketTtlDefault = millis(10_000)

const duration = (min: number, max: number) =>
  v.pipe(v.number(), v.minValue(min), v.maxValue(max), v.transform(millis))

const nodeEntrySchema = v.object({
  node: nodeSchema,
  site: siteSchema,
  /** Shown in alerts. */
  name: v.optional(nameSchema),
  public_key: v.pipe(v.string(), v.check(isPublicKey, "not an Ed25519 public key in base64url")),
  votes: v.optional(wholeSchema, 1),
})

const removedNodeSchema = v.object({
  ...v.pick(nodeEntrySchema, ["node", "name", "public_key"]).entries,
  /** The first version without the node. */
  version: wholeSchema,
})

export type RemovedNode = v.InferOutput<typeof removedNodeSchema>

const configurationSchema = v.object({
  version: v.pipe(wholeSchema, v.minValue(1)),
  checksum: v.pipe(v.string(), v.minLength(1), v.maxLength(128)),
  sites: v.pipe(listOf(siteSchema, sitesMax), v.minLength(1)),
  tickets: v.optional(listOf(ticketSchema, ticketsMax), () => [ticketName("main")]),
  nodes: v.pipe(listOf(nodeEntrySchema, nodesMax), v.minLength(1)),
  preferred_nodes: v.optional(listOf(nodeSchema, nodesMax), () => []),
  rho: v.optional(v.pipe(v.number(), v.minValue(0), v.maxValue(0.1)), 0.001),
  voice_ttl_ms: v.optional(ttlSchema, quorumTtlDefault),
  mandate_ttl_ms: v.optional(ttlSchema, ticketTtlDefault),
  interval_ms: v.optional(duration(100, 60_000), intervalDefault),
  arbitration_window_ms: v.optional(duration(0, 1_000), arbitrationWindowDefault),
  dead_man_ms: v.optional(duration(5_000, 3_600_000), deadManDefault),
  /** The `nodelist` of a Corosync cluster has changed since its first registration (SPEC QD12). */
  nodelist_changed: v.optional(v.boolean()),
  /** The complete document of a live change, for nodes that missed the change. */
  document: v.optional(v.pipe(v.string(), v.maxLength(configurationDocumentMax))),
  /** The configuration without commands and secrets, for the What if page. Deflated JSON in base64. */
  simulated: v.optional(v.pipe(v.string(), v.maxLength(simulatedCharactersMax))),
  /** Set by the witness, whatever a registration says (SPEC W33). */
  removed_nodes: v.optional(listOf(removedNodeSchema, removedNodesMax)),
  receivers: v.optional(
    v.never("receivers belong in the alert rules: quorumbeat alerts apply FILE --credential-file FILE"),
  ),
})

/** Uses the field names of the JSON that operators send and the witness stores. */
export type WitnessConfiguration = v.InferOutput<typeof configurationSchema>

/** A configuration error, with a message for the operator. Nothing was stored. */
export interface ConfigurationError {
  readonly kind: "malformed"
  readonly detail: string
}

/** Reads a configuration that an operator sent or that was stored. Never throws. */
export function parseConfiguration(text: string): Result<WitnessConfiguration, ConfigurationError> {
  const value = parseJson(text)
  if (value === undefined) return err({ kind: "malformed", detail: "not valid JSON" })
  const parsed = v.safeParse(configurationSchema, value, { abortEarly: true })
  if (!parsed.success) {
    const [issue] = parsed.issues
    return err({ kind: "malformed", detail: `${v.getDotPath(issue) ?? "configuration"}: ${issue.message}` })
  }
  const contradiction = findContradiction(parsed.output)
  return contradiction === undefined ? ok(parsed.output) : err({ kind: "malformed", detail: contradiction })
}

/** The part that the arbiter needs. */
export function arbiterRules(configuration: WitnessConfiguration): ArbiterRules {
  const { version, checksum, sites, tickets, nodes, rho } = configuration
  return {
    version,
    checksum,
    sites,
    tickets,
    nodes,
    ...(configuration.nodelist_changed ? { isNodelistChanged: true } : {}),
    preferredNodes: configuration.preferred_nodes,
    rho,
    voiceTtl: configuration.voice_ttl_ms,
    mandateTtl: configuration.mandate_ttl_ms,
  }
}

/** The shortest TTL of any lease of the cluster. Nodes post at least three times per TTL. */
export function shortestTtl(configuration: WitnessConfiguration): Millis {
  return millis(Math.min(configuration.voice_ttl_ms, configuration.mandate_ttl_ms))
}

export function siteOf(configuration: WitnessConfiguration, node: NodeId): SiteId | undefined {
  return configuration.nodes.find((entry) => entry.node === node)?.site
}

function findContradiction(configuration: WitnessConfiguration): string | undefined {
  const { sites, tickets, nodes } = configuration
  if (hasDuplicates(sites)) return "sites: two sites have the same name"
  if (hasDuplicates(tickets)) return "tickets: two tickets have the same name"
  if (hasDuplicates(nodes.map(({ node }) => node))) return "nodes: two nodes have the same id"
  if (hasDuplicates(nodes.map((node) => node.public_key))) return "nodes: two nodes have the same key"
  const names = nodes.flatMap(({ name }) => (name === undefined ? [] : [name]))
  if (hasDuplicates(names)) return "nodes: two nodes have the same name"
  const stray = nodes.find(({ site }) => !sites.includes(site))
  if (stray !== undefined) return `nodes: node ${stray.node} is in the unknown site ${stray.site}`
  return undefined
}

function hasDuplicates(values: readonly unknown[]): boolean {
  return new Set(values).size !== values.length
}
