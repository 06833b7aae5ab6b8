/**
 * Registers a cluster with the witness: `PUT /v1/clusters/<name>`. Each call replaces the previous
 * registration. Also moves the cluster's Durable Object, which otherwise stays where it was created.
 */
import * as v from "valibot"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { registrationOf } from "../../../protocol/configuration/registration.ts"
import { parseJson } from "../../../protocol/json.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import {
  askWitness,
  callWitness,
  readWitness,
  refusalOf,
  type WitnessAccess,
  type WitnessApi,
} from "./api.ts"
import { packedOutline } from "./outline.ts"

/** The requested placement of the cluster's Durable Object, in the witness's terms. */
export interface RequestedPlace {
  readonly location?: string | undefined
  readonly jurisdiction?: string | undefined
}

/** Returns the witness's response, or a one-line error. */
export function registerCluster(
  access: WitnessAccess,
  config: ClusterConfig,
  place: RequestedPlace = {},
): Promise<Result<string, string>> {
  const registration = { ...registrationOf(config), simulated: packedOutline(config) }
  return putRegistration({ ...access, cluster: config.name }, registration, place)
}

/** The registration has the form of `registrationOf`. */
export async function putRegistration(
  api: WitnessApi,
  registration: object,
  place: RequestedPlace,
): Promise<Result<string, string>> {
  const call = { method: "PUT", path: queryOf(place), body: { type: "json", value: registration } } as const
  const answer = await askWitness(api, call, "follow")
  if (answer.kind === "error") return answer
  const { url: target, status, isOk, text } = answer.value
  return isOk ? ok(text.trim()) : err(`${target}: refused: ${refusalOf(status, text)}`)
}

const registeredSchema = v.object({
  configuration: v.object({
    version: v.number(),
    checksum: v.string(),
    nodes: v.array(v.object({ public_key: v.optional(v.string()) })),
  }),
})

type Registered = v.InferOutput<typeof registeredSchema>["configuration"]

/** Undefined if the witness does not have the cluster, or does not answer. */
export async function fetchRegistered(access: WitnessAccess): Promise<Registered | undefined> {
  const answer = await readWitness(access, { method: "GET", path: "" }, registeredSchema)
  return answer.kind === "ok" ? answer.value.configuration : undefined
}

/** A later version of the same cluster. Another cluster of that name shares no node key. */
export function isSuccessor({ version, nodes }: Registered, config: ClusterConfig): boolean {
  const isKnown = (key: string | undefined): boolean => config.nodes.some((node) => node.publicKey === key)
  return version > config.version && nodes.some(({ public_key: key }) => isKnown(key))
}

export function moveCluster(api: WitnessApi, place: RequestedPlace): Promise<Result<unknown, string>> {
  return callWitness(api, { method: "POST", path: `/move${queryOf(place)}` })
}

const answerSchema = v.object({
  created: v.boolean(),
  location: v.optional(v.string()),
  jurisdiction: v.optional(v.string()),
  near: v.optional(v.string()),
})

interface PlaceNote {
  /** `failed`: the object is not where it has to be. */
  readonly kind: "failed" | "advice"
  readonly text: string
}

/** Derives a note for the operator about the object's placement from the response to a registration. */
export function placeNote(text: string, requested: RequestedPlace): PlaceNote | undefined {
  const answer = v.safeParse(answerSchema, parseJson(text))
  if (!answer.success) return undefined
  const { created, location, jurisdiction, near } = answer.output
  if (requested.jurisdiction !== undefined && jurisdiction !== requested.jurisdiction)
    return {
      kind: "failed",
      text:
        `registered, but not in the jurisdiction ${requested.jurisdiction}, which this witness is too old to support. ` +
        "Delete the cluster there, redeploy the witness and repeat the command",
    }
  if (requested.location !== undefined && location !== requested.location)
    return advice(
      `the cluster's witness stays where it was created; \`quorumbeat witness move --location ${requested.location}\` moves it`,
    )
  if (created && location === undefined && near !== undefined)
    return advice(
      `the cluster's witness was created near ${near}. If one of the sites is near there too, move the witness ` +
        "to another region, so that they do not fail together: `quorumbeat witness move --location REGION`",
    )
  return undefined
}

function advice(text: string): PlaceNote {
  return { kind: "advice", text }
}

function queryOf(place: RequestedPlace): string {
  const asked = Object.entries(place).filter(([, value]) => value !== undefined)
  return asked.length === 0 ? "" : `?${new URLSearchParams(Object.fromEntries(asked))}`
}
