/**
 * How a kind of resource is described: its keys, and its answer to each question that the parser, the gate
 * and the commands have about a resource. No field has a default, so the compiler asks each question of each
 * kind.
 *
 * `protocol/` and the core know no specific kind. They get the descriptions as an argument, from
 * `node-agent/resources/kinds.ts`. A configuration stays plain data, because it is stored and sent.
 */

import { assert } from "../assert.ts"
import type { Millis } from "../units.ts"
import type { NodeConfig, ResourceConfig, ServiceConfig, TakeoverProof, VirtualIp } from "./cluster.ts"
import { type ConfigPath, isTable } from "./errors.ts"
import type { ServicePort } from "./ports.ts"
import type { DraftOf, Keys, Table, ValidOf } from "./schema.ts"
import type { Storage } from "./storage.ts"

export function describeKind<K extends Keys>(
  description: { readonly keys: K } & Answers<ResourceConfig & ValidOf<K>, DraftOf<K>>,
) {
  return description
}

/** The configuration of a resource of one kind, for example `ConfigOf<typeof ip>`. */
export type ConfigOf<Described extends { readonly keys: Keys }> = ResourceConfig & ValidOf<Described["keys"]>

/** The description of any kind. */
export type Kind = { readonly keys: Keys } & Answers<ResourceConfig, { readonly table: Table }>

/** By the value of the key `kind`, in the order of the reference. */
export type Kinds = Readonly<Record<string, Kind>>

/** Returns undefined if `resource`, which may be unread, names no known kind. */
export function kindNamedBy(resource: unknown, kinds: Kinds): Kind | undefined {
  const name = isTable(resource) ? resource.kind : undefined
  return typeof name === "string" && Object.hasOwn(kinds, name) ? kinds[name] : undefined
}

export function kindsWhere(kinds: Kinds, test: (kind: Kind) => boolean | undefined): readonly string[] {
  return Object.entries(kinds).flatMap(([name, kind]) => (test(kind) ? [name] : []))
}

export function endsWithGate(kind: Kind | undefined): boolean {
  return kind?.endsWith === "gate"
}

/** `resource` may be unread. */
export function isPointer(resource: unknown, kinds: Kinds): boolean {
  if (kindNamedBy(resource, kinds)?.endsWith === "next-owner") return true
  return isTable(resource) && resource.pointer === true
}

/** The resources of a service or clone, followed by its pointers. */
export function withPointers({
  resources,
  pointers = [],
}: Pick<ServiceConfig, "resources" | "pointers">): readonly ResourceConfig[] {
  return [...resources, ...pointers]
}

/** The addresses and ports that the gate closes for a service. */
export function gatedOf({ resources }: Pick<ServiceConfig, "resources">, kinds: Kinds): readonly Gated[] {
  return resources.flatMap((resource) => {
    const kind = kindIn(kinds, resource)
    return kind.endsWith === "gate" ? kind.gated(resource) : []
  })
}

export function kindIn(kinds: Kinds, resource: Pick<ResourceConfig, "kind">): Kind {
  const kind = kinds[resource.kind]
  assert(kind !== undefined, "a configuration is used with the kinds that it was read with")
  return kind
}

/** A `Draft` comes from a file that may have errors: a field that is missing or wrong is `undefined`. */
type Answers<Config, Draft> = Ending<Config, Draft> & {
  /** First protocol version whose agents know the kind. */
  readonly since: number
  /** Whether it is safe to run on all nodes at once, without quorum (SPEC C19). */
  readonly mayBeCloned: boolean
  /** Whether the programs of later resources may appear only once it runs, for example on its disk. */
  readonly providesFiles: boolean
  /** Whether it uses programs or other files that an earlier resource may provide. */
  readonly needsFiles: boolean
  /** Default of `monitor_interval_ms`. */
  readonly monitorInterval: Millis
  /** The longest time that one check may take on any node. `undefined` if nothing checks the resource. */
  checkTime(config: Config): Millis | undefined
  /** `undefined` if it cannot be the first resource of a service with `replicas = true`. */
  readonly replicas: Replicas<Config, Draft> | undefined
  /** The values that no two resources of this kind may share, and where each is in the table. */
  identities(
    draft: Omit<Draft, "table">,
  ): readonly { readonly path: ConfigPath; readonly value: string | undefined }[]
  /**
   * What passes to another service only after this resource has stopped (SPEC LC27), if not `identities`.
   * Values are compared across kinds.
   */
  occupies?(config: Config): readonly string[]
  /** A few words that tell an operator in the status which resource this is. Never a secret. */
  label(config: Config): string
  /** The TCP port at which its replicas reach each other, if the gate does not close it (SPEC C24). */
  peerPort?(draft: Draft): number | undefined
  /** No check can tell whether it runs, so an operator must confirm a failed stop (SPEC H7.1). */
  isUnmonitored?(config: Config): boolean
  /** Where it stores the highest fencing token, for operators. Omitted if it compares none. */
  tokenStore?(config: Config): string
  /** Only for pointers that name addresses. Returns undefined if these are the owner's virtual IPs. */
  fixedAddresses?(config: Config): readonly string[] | undefined
  /** Omitted if the kind starts no software that the operator chooses. */
  software?(config: Config): Software
  /** The storage that it writes, for warnings about services without fencing. */
  storage(config: Config): Storage
  /** Directories whose free space `quorumbeat doctor` checks. */
  dataDirectories(config: Config): readonly string[]
  /** Rules between its keys, and between these and its service. Records errors with `refuse`. */
  check(draft: Draft, service: ServiceContext): void
  /** Settings that are valid but probably not intended, one line each. `nodes` have the resource. */
  warnings(config: Config, nodes: readonly NodeConfig[]): readonly string[]
}

/**
 * How the resource stops on a lost node. The default proof of a service is `gate` only if the gate stops all
 * its resources.
 */
type Ending<Config, Draft> =
  /** It has no effect once the gate is closed (SPEC G). */
  | {
      readonly endsWith: "gate"
      gated(config: Config): readonly Gated[]
      /** The port that the gate closes, for the check that nothing else on a node needs it (SPEC C24). */
      portOf(draft: Draft): ServicePort | undefined
    }
  /** It may act for as long as its node runs, so a failover needs fencing. */
  | { readonly endsWith: "node" }
  /** It is always a pointer (SPEC PT): nothing stops it, and the next owner sets it. */
  | { readonly endsWith: "next-owner" }

/** The software that a resource starts, as far as the configuration shows it (SPEC GB). */
export interface Software {
  /** Names of programs or OCF agents, without a directory. */
  readonly programs: readonly string[]
  readonly units: readonly string[]
}

/** The addresses and ports that the gate closes. */
type Gated =
  | { readonly virtualIp: VirtualIp }
  /** The TCP port of a replicated service's primary (SPEC G9). */
  | { readonly port: number }
  /** SPEC G11. */
  | { readonly servicePort: ServicePort }

/** SPEC C16. */
interface Replicas<Config, Draft> {
  /** Whether it runs only with `replicas = true`. */
  readonly isRequired: boolean
  /** Names of the keys that a resource may have only if it has replicas. */
  readonly ownKeys: readonly string[]
  /** Which resources of the kind can have replicas; `text` follows its name in errors. `undefined`: all. */
  readonly condition: { readonly text: string; holds(draft: Draft): boolean } | undefined
  /** Whether the primary can block writes while too few replicas are in sync (`alone = "wait"`). */
  readonly canBlockWrites: boolean
  /** Whether each in-sync node has every acknowledged write. Otherwise only the most advanced one may. */
  isSynchronous(config: Config): boolean
  /** An offset as its operators know it. */
  offsetText(offset: number): string
  /** Whether it also replicates the data of the later resources of its service. */
  isDisk(config: Config): boolean
  /** Whether another site can take over with all writes (`other_sites = "in-sync"`). */
  otherSites(
    config: Config,
  ):
    | { readonly kind: "supported" }
    | { readonly kind: "conditional"; readonly condition: string }
    | { readonly kind: "unsupported"; readonly reason: string }
}

/** The service that contains a resource, as the rules of a kind see it. */
interface ServiceContext {
  readonly table: Table
  /** Whether the service has `replicas = true` and this is its first resource. */
  readonly isReplicated: boolean
  readonly proof: TakeoverProof["kind"] | undefined
  /** Sites that may hold its ticket. */
  readonly siteCount: number
  /** Nodes that may run it. */
  readonly nodeCount: number
}
