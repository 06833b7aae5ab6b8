/**
 * Corosync's `nodelist` as the configuration that the witness knows (SPEC QD10 to QD12). The checksum of a
 * registration spells out the list and its `config_version`, and each reply carries the checksum. So a node
 * can compare its own list with it, and W14 and W15 do the rest. Pure.
 */
import { sameRing } from "../../../protocol/units.ts"
import { isWhole, type Partition, type PartitionRole, roleOf } from "./partition.ts"
import { ringIdOf, type VoteState } from "./state.ts"

export interface Nodelist {
  /** The ids in ascending order, separated by commas. */
  readonly ids: string
  readonly version: bigint | undefined
}

/** A checksum has 128 characters, and `config_version` up to 20 digits. */
const idsCharactersMax = 80

export function nodelistOf(nodes: readonly number[], version?: bigint): Nodelist {
  const ids = nodes.toSorted((a, b) => a - b).join(",")
  return { ids: ids.length <= idsCharactersMax ? ids : `#${hashOf(ids)}`, version }
}

/** 64-bit FNV-1a. It only has to distinguish the lists of one cluster. */
function hashOf(text: string): string {
  let hash = 0xcbf2_9ce4_8422_2325n
  for (const character of text)
    hash = BigInt.asUintN(64, (hash ^ BigInt(character.charCodeAt(0))) * 0x100_0000_01b3n)
  return hash.toString(16)
}

export function checksumOf({ ids, version }: Nodelist): string {
  return `nodelist ${ids}${version === undefined ? "" : ` config_version ${version}`}`
}

/** Undefined for a registration by 0.2.0 or earlier, whose checksum is a hash. */
export function nodelistIn(checksum: string): Nodelist | undefined {
  const [, ids, version] = /^nodelist (\S+)(?: config_version (\d+))?$/.exec(checksum) ?? []
  return ids === undefined ? undefined : { ids, version: version === undefined ? undefined : BigInt(version) }
}

/** This node's list, compared with the witness's. `unknown`: the witness has none yet. */
export type Age = "same" | "newer" | "older" | "unknown"

export function ageOf(state: VoteState, { configured, version }: Partition): Age {
  const registered = nodelistIn(state.configuration.checksum)
  if (registered === undefined) return "unknown"
  if (registered.ids === nodelistOf(configured).ids) return "same"
  if (version !== undefined && registered.version !== undefined && version !== registered.version)
    return version > registered.version ? "newer" : "older"
  // Without `config_version`, a list is newer only if it has replaced the witness's list on this node.
  return hasAgreed(state) ? "newer" : "older"
}

function hasAgreed({ agreed, configuration }: VoteState): boolean {
  return agreed !== undefined && nodelistOf(agreed).ids === nodelistIn(configuration.checksum)?.ids
}

/** As `roleOf`, but a majority needs the lease while nodes with another list may get it (SPEC QD11). */
export function standingIn(state: VoteState, partition: Partition): PartitionRole {
  if (partition.isOtherWitness) return "minority"
  const standing = roleOf(partition)
  if (standing === "minority") return standing
  if (standing === "majority" && (isWhole(partition) || isJointMajority(state, partition))) return standing
  // Another member's claim would shorten the lease that marks this vote as kept (SPEC QD14).
  return partition.isKeepingUnlisted && partition.members.length > 1 ? "minority" : "rival"
}

/** Whether the partition is a majority by its own list, and by the list that the witness uses. */
function isJointMajority(state: VoteState, partition: Partition): boolean {
  const age = ageOf(state, partition)
  if (roleOf(partition) !== "majority" || age === "older" || state.isUnregistered) return false
  if (state.agreed === undefined) return age === "unknown"
  if (age === "newer" && !hasAgreed(state)) return false
  return roleOf({ ...partition, configured: state.agreed }) === "majority"
}

/** Whether the partition claims the lease: for the vote, or for the right to register its list. */
export function needsLease(state: VoteState, partition: Partition): boolean {
  const standing = standingIn(state, partition)
  if (standing !== "majority") return standing === "rival"
  return ageOf(state, partition) === "newer" && !isJointMajority(state, partition)
}

/** A list to register, as the next version of the witness's configuration. */
export interface Proposal {
  readonly version: number
  readonly checksum: string
  readonly nodes: readonly number[]
  /** The witness is known to have other nodes. */
  readonly changesNodes: boolean
  /** Otherwise the witness accepts the proposal only from the holder of the lease (SPEC W15). */
  readonly majorityAlone: boolean
}

export function proposalOf(state: VoteState): Proposal | undefined {
  const { partition, configuration, seen } = state
  if (partition === undefined || partition.isOtherWitness) return undefined
  const { configured: nodes, version, ring } = partition
  const age = ageOf(state, partition)
  const hasHigherVersion = (version ?? -1n) > (nodelistIn(configuration.checksum)?.version ?? -1n)
  if (age === "older" || (age === "same" && !hasHigherVersion)) return undefined
  const majorityAlone = isJointMajority(state, partition)
  const isHolder = seen?.holder?.kind === "view" && sameRing(seen.holder.ring, ringIdOf(ring))
  if (!majorityAlone && !isHolder) return undefined
  const checksum = checksumOf(nodelistOf(nodes, version))
  return { version: configuration.version + 1, checksum, nodes, changesNodes: age === "newer", majorityAlone }
}

/** After a reply: the list is agreed if the witness has it, and no other partition has the lease. */
export function noteAgreement(state: VoteState): VoteState {
  const { partition, seen } = state
  if (partition === undefined || ageOf(state, partition) !== "same" || hasAgreed(state)) return state
  const holder = seen?.holder?.kind === "view" ? seen.holder : undefined
  const isForeign = holder !== undefined && !holder.members.some((node) => partition.members.includes(node))
  return isForeign && !isWhole(partition) ? state : { ...state, agreed: partition.configured }
}
