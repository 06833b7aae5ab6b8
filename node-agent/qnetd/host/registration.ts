/** Registers a Corosync cluster with a witness: its nodes, each with the key derived from the secret. */
import * as v from "valibot"
import { parseJson } from "../../../protocol/json.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { siteId } from "../../../protocol/units.ts"
import {
  checksumSchema,
  configurationVersionSchema,
  nameSchema,
  nodeSchema,
  witnessIdSchema,
} from "../../../protocol/witness/schemas.ts"
import type { Registration } from "../../../protocol/witness/summaries.ts"
import { askWitness, refusalOf, type WitnessApi } from "../../host/witness/api.ts"
import { fetchWitnessKeys, keySchema } from "../../host/witness/keys.ts"
import { putRegistration } from "../../host/witness/registration.ts"
import { checksumOf, nodelistIn, nodelistOf, type Proposal } from "../vote/nodelist.ts"
import { registeredSettings } from "../vote/state.ts"
import type { CorosyncConfiguration, CorosyncNode } from "./corosync-conf.ts"
import { type Enrolment, nodeKeyOf } from "./enrolment.ts"

/** All nodes form one site, because only one partition may have the vote. */
export const site = siteId("main")
/** Maximum clock drift, as for other clusters. */
export const rho = 0.001

export interface CorosyncRegistration {
  readonly api: WitnessApi
  readonly corosync: Pick<CorosyncConfiguration, "cluster" | "nodes" | "version">
  /** Wall time in seconds. It is the lowest version of the registration. */
  readonly version: number
  /** The result of `lookUp`. */
  readonly current: Registered | undefined
  /** A current registration must have been made with it. */
  readonly secret: string
}

/** The id is written into corosync.conf, where a line can name a program. */
const answerSchema = v.object({ witness: witnessIdSchema, public_key: keySchema })

/** The error is one line that says what to do. After an error, nothing is registered. */
export async function registerCorosync(
  registration: CorosyncRegistration,
): Promise<Result<Enrolment, string>> {
  const { api, corosync, current, secret } = registration
  const { cluster, url } = api
  // A registration replaces an earlier one of the same name, so no other cluster may have the name.
  const isOwn = ({ node, public_key: key }: Registered["configuration"]["nodes"][number]): boolean =>
    key === nodeKeyOf({ secret, cluster }, node).publicKey
  if (current !== undefined && !current.configuration.nodes.some(isOwn))
    return err(
      `the witness knows a cluster ${cluster} already. If it is this one, run the command on the node where ` +
        "it was first run; otherwise choose another name with --name, which needs an unused invitation or " +
        "the operator credential",
    )
  const nodes = entriesOf({ secret, cluster }, corosync.nodes)
  const version = Math.max(registration.version, (current?.configuration.version ?? 0) + 1)
  const checksum = checksumOf(nodelistOf(idsOf(corosync), corosync.version))
  const isChanged =
    current !== undefined && (current.configuration.nodelist_changed || differ(current, corosync))
  const settings = { rho, ...registeredSettings, ...(isChanged ? { nodelist_changed: true } : {}) }
  const content = { version, checksum, sites: [site], tickets: [], nodes, ...settings }
  const put = await putRegistration(api, content, {})
  if (put.kind === "error") return put
  const answer = v.safeParse(answerSchema, parseJson(put.value))
  if (!answer.success)
    return err(`${url}: expected the answer of a witness, found ${put.value.slice(0, 100)}`)
  const { witness, public_key: first } = answer.output
  const trusted = api.publicKey ?? first
  const keys = await fetchWitnessKeys(url, trusted)
  const public_key = keys.kind === "ok" ? keys.value.newest : trusted
  const names = { corosync_cluster: corosync.cluster, cluster, url }
  return ok({ format: 1, ...names, public_key, witness, version, checksum, secret })
}

const registeredSchema = v.object({
  witness: witnessIdSchema,
  configuration: v.object({
    version: configurationVersionSchema,
    checksum: checksumSchema,
    nodes: v.array(v.object({ node: nodeSchema, public_key: v.optional(v.string()) })),
    nodelist_changed: v.optional(v.boolean()),
  }),
})

export type Registered = v.InferOutput<typeof registeredSchema>

/** The witness's registration under the cluster's name; undefined if the name is free. */
export async function lookUp(api: WitnessApi): Promise<Result<Registered | undefined, string>> {
  const answer = await askWitness(api, { method: "GET", path: "" })
  if (answer.kind === "error") return answer
  const { status, isOk, text } = answer.value
  if (status === 404) return ok(undefined)
  if (!isOk) return err(`${api.url}: refused: ${refusalOf(status, text)}`)
  const registered = v.safeParse(registeredSchema, parseJson(text))
  return registered.success
    ? ok(registered.output)
    : err(`${api.url}: expected the answer of a witness, found ${text.slice(0, 100)}`)
}

/** Whether the witness has other nodes, from a file with a higher `config_version`. */
export function isAhead(current: Registered, corosync: CorosyncRegistration["corosync"]): boolean {
  const version = nodelistIn(current.configuration.checksum)?.version
  return version !== undefined && version > (corosync.version ?? version) && differ(current, corosync)
}

function differ({ configuration }: Registered, corosync: CorosyncRegistration["corosync"]): boolean {
  return nodelistOf(configuration.nodes.map(({ node }) => node)).ids !== nodelistOf(idsOf(corosync)).ids
}

function idsOf({ nodes }: CorosyncRegistration["corosync"]): readonly number[] {
  return nodes.map(({ id }) => id)
}

/**
 * A node's automatic registration (SPEC QD10). `named` lists the nodes in its corosync.conf, if it has one.
 */
export function registrationFor(
  enrolment: Enrolment,
  { version, checksum, nodes: ids, changesNodes, majorityAlone }: Proposal,
  named: readonly CorosyncNode[] | undefined,
): Registration {
  const listed = ids.map((id) => ({ id, name: named?.find((each) => each.id === id)?.name ?? "" }))
  // The witness keeps whatever a registration omits, so its node names are not lost needlessly.
  const nodes = changesNodes || named !== undefined ? entriesOf(enrolment, listed) : undefined
  const text = JSON.stringify({ version, checksum, nodes, nodelist_changed: changesNodes || undefined })
  return { text, document: "", majorityAlone }
}

function entriesOf(keys: Pick<Enrolment, "secret" | "cluster">, nodes: readonly CorosyncNode[]): object[] {
  return nodes.map(({ id, name }) => ({
    node: id,
    name: nameAtWitness(name),
    site,
    public_key: nodeKeyOf(keys, id).publicKey,
    votes: 1,
  }))
}

/** An IPv6 address is not a valid name at the witness. Alerts then use the node's id. */
export function nameAtWitness(name: string | undefined): string | undefined {
  return v.is(nameSchema, name) ? name : undefined
}
