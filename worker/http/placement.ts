/** Chooses the location of a new cluster's object, and moves the object of an existing cluster. */
import { err, ok, type Result } from "../../protocol/result.ts"
import {
  isJurisdiction,
  isLocation,
  type Jurisdiction,
  type Location,
  locations,
} from "../../protocol/witness/place.ts"
import type { ClusterWitness } from "../cluster/cluster.ts"
import type { Move } from "../cluster/registry.ts"
import type { Environment } from "../common/environment.ts"
import type { RequestReason } from "../common/errors.ts"
import { describePlace, type KnownPlace, type Place } from "../common/place.ts"
import { lookUp, objectAt, registryOf } from "./clusters.ts"

export interface Refusal {
  readonly reason: RequestReason
  readonly detail: string
}

/** The placement that an operator requested. */
interface PlacementRequest {
  readonly location?: string | undefined
  readonly jurisdiction?: string | undefined
}

/**
 * The place for the object of a cluster that is being registered. An object that exists stays where it is.
 * With `jurisdiction` the request is refused if the object is not or would not be there.
 */
export async function placeForRegistration(
  deployment: Environment<ClusterWitness>,
  cluster: string,
  requested: PlacementRequest,
  near: string | undefined,
): Promise<Result<KnownPlace, Refusal>> {
  const wanted = placeWanted(deployment, requested)
  if (wanted.kind === "error") return wanted
  const place: KnownPlace = await registryOf(deployment).assignPlace(cluster, {
    object: cluster,
    ...wanted.value,
    near,
  })
  if (requested.jurisdiction === undefined || requested.jurisdiction === place.jurisdiction) return ok(place)
  const detail = `it is ${describePlace(place) ?? "in none"}; move it with \`quorumbeat witness move --location REGION\``
  return err({ reason: "jurisdiction-differs", detail })
}

/**
 * Moves a cluster to a new object. The old object is sealed before the new one starts, so that two objects
 * never grant leases at the same time (SPEC W18). If an error occurs in between, the cluster has no witness
 * until the move is retried.
 */
export async function moveCluster(
  deployment: Environment<ClusterWitness>,
  cluster: string,
  requested: PlacementRequest,
  near: string | undefined,
): Promise<Result<Place, Refusal>> {
  const wanted = placeWanted(deployment, requested)
  if (wanted.kind === "error") return wanted
  const registry = registryOf(deployment)
  const move: Move | undefined = await registry.beginMove(cluster, { ...wanted.value, near })
  if (move === undefined) return err({ reason: "unknown-cluster", detail: cluster })
  const { from, next } = move
  const handover = await objectAt(deployment, from).seal()
  if (handover === undefined) {
    await registry.endMove(cluster, from.object, from)
    return err({ reason: "unknown-cluster", detail: cluster })
  }
  if (!(await objectAt(deployment, next).adopt(handover))) throw new Error("the new object did not take over")
  if (!(await registry.endMove(cluster, from.object, next)))
    return err({ reason: "unavailable", detail: "another request moved the cluster" })
  await lookUp(deployment, cluster)
  await objectAt(deployment, from)
    .forget(next)
    .catch((error) => {
      // The cluster has moved. The leftover data only costs storage.
      console.error({
        message: "a moved cluster's old object was not cleared",
        cluster,
        error: String(error),
      })
    })
  return ok(next)
}

function placeWanted(
  { JURISDICTION: set = "" }: Environment<ClusterWitness>,
  { location, jurisdiction }: PlacementRequest,
): Result<{ readonly location?: Location; readonly jurisdiction?: Jurisdiction }, Refusal> {
  if (set !== "" && !isJurisdiction(set)) return err({ reason: "jurisdiction-invalid", detail: set })
  if (location !== undefined && !isLocation(location))
    return err({
      reason: "query-malformed",
      detail: `location must be one of ${Object.keys(locations).join(", ")}`,
    })
  if (jurisdiction !== undefined && jurisdiction !== set) {
    const detail = `the deployment creates objects in ${set === "" ? "no jurisdiction" : set}; set JURISDICTION first`
    return err({ reason: "jurisdiction-differs", detail })
  }
  return ok({ ...(location === undefined ? {} : { location }), ...(set === "" ? {} : { jurisdiction: set }) })
}
