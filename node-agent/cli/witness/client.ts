/**
 * How commands find the witness of a cluster, and the credential for it. Options come first, then the cluster
 * of this machine, then the saved witnesses (`saved.ts`).
 */

import { existsSync } from "node:fs"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { shellWord } from "../../../protocol/printable.ts"
import { type CommandFailure, failure, usageFailure } from "../../host/output.ts"
import type { WitnessAccess, WitnessApi } from "../../host/witness/api.ts"
import { fetchReach } from "../../host/witness/invitation.ts"
import { packagedWorkerd } from "../../host/witness/workerd.ts"
import type { Options, Values } from "../command-line/description.ts"
import { readConfiguration } from "../config/this-node.ts"
import { readSecretInput } from "../input.ts"
import { configOption } from "../paths.ts"
import { corosyncClusterHere } from "../qnetd/corosync-file.ts"
import { authorityOption, trustAuthority } from "./authority.ts"
import { requireSupportedMachine } from "./own.ts"
import { isOperator, isSameUrl, readAllSaved, type SavedWitness } from "./saved.ts"

export const operatorCredentialOption = {
  "credential-file": {
    value: "FILE",
    required: true,
    about: "operator credential for the witness (quorumbeat keygen --credential)",
  },
} as const satisfies Options

export const credentialOptions = {
  "credential-file": {
    value: "FILE",
    about: "operator credential for the witness, or a credential for this cluster (default: the saved one)",
  },
  ...authorityOption,
} as const satisfies Options

export const clusterOption = {
  cluster: { value: "NAME", about: "the cluster (default: that of this machine, or the only saved one)" },
} as const satisfies Options

/** For commands that need no agent, and are not about a cluster that can be chosen. */
export const accessOptions = {
  ...configOption,
  url: { value: "URL", about: "address of the witness (default: as configured or saved)" },
  ...credentialOptions,
} as const satisfies Options

/** For commands about one cluster that need no agent. */
export const witnessOptions = { ...accessOptions, ...clusterOption } as const satisfies Options

type Wanted = Partial<Values<typeof witnessOptions>>

export interface Cluster {
  readonly name: string
  readonly witness?: { readonly url: string; readonly publicKey?: string } | undefined
}

/** `here` is the cluster of this machine, if it has one. Asks the witness only to find the name. */
export async function findWitness(here: Cluster | undefined, values: Wanted): Promise<WitnessApi> {
  const name = values.cluster ?? here?.name
  const own = here?.name === name ? here : undefined
  if (own !== undefined && own.witness === undefined && values.url === undefined) {
    const advice = "url" in values ? "; add one with `quorumbeat witness add INVITATION`, or use --url" : ""
    throw usageFailure(`cluster ${own.name} has no witness${advice}`)
  }
  const accesses = accessesFor(
    own,
    values,
    ({ cluster }) => [cluster, name].includes(undefined) || cluster === name,
  )
  const [first] = accesses
  if (first === undefined) throw noCredential(name === undefined ? "a witness" : `cluster ${name}`, values)
  if (name !== undefined && accesses.every(({ url }) => isSameUrl(url, first.url)))
    return { ...first, cluster: name }
  return chooseCluster(accesses, name)
}

export function findWitnessHere(values: Wanted): Promise<WitnessApi> {
  return findWitness(clusterHere(values.config), values)
}

/** For requests that only the operator of the witness may make. */
export function findOperator(values: Wanted): WitnessAccess {
  const here = values.url === undefined ? clusterHere(values.config) : undefined
  const [first, ...others] = accessesFor(here, values, isOperator)
  const isLocalMeant = first === undefined ? values.url === undefined : first.localUrl !== undefined
  if (isLocalMeant) requireSupportedMachine(packagedWorkerd())
  if (first === undefined)
    throw usageFailure(
      "this needs the operator credential of the witness; run the command where the witness was set up, or " +
        "pass --url URL and --credential-file FILE. On the witness's own machine, run it as root, once " +
        "`systemctl status quorumbeat-witness` shows that it runs",
    )
  const urls = [first, ...others.filter(({ url }) => !isSameUrl(url, first.url))].map(({ url }) => url)
  if (urls.length > 1)
    throw usageFailure(
      choiceOf(
        "witnesses",
        urls.map((url) => `--url ${shellWord(url)}`),
      ),
    )
  return first
}

/** The cluster in `cluster.toml` or, without that file, this machine's Corosync cluster. */
export function clusterHere(file: string = defaultPaths.config): Cluster | undefined {
  if (existsSync(file)) return readConfiguration(file)
  const corosync = corosyncClusterHere()
  if (corosync !== undefined)
    return { name: corosync.cluster, witness: { url: corosync.url, publicKey: corosync.public_key } }
  return file === defaultPaths.config ? undefined : readConfiguration(file)
}

/** Also makes this process trust the witness's private CA, if it has one. */
export function readCredential(values: Wanted & { readonly "credential-file": string }): string {
  trustAuthority(values["witness-ca"])
  return readSecretInput(values["credential-file"])
}

/** The best comes first. A saved credential is offered only for the URL that it was saved for. */
function accessesFor(
  own: Cluster | undefined,
  values: Wanted,
  fits: (saved: SavedWitness) => boolean,
): readonly SavedWitness[] {
  trustAuthority(values["witness-ca"])
  const { "credential-file": file, url = own?.witness?.url } = values
  const credential = file === undefined ? undefined : readSecretInput(file)
  const configuredKey = own?.witness?.publicKey
  if (credential !== undefined && url !== undefined && configuredKey !== undefined)
    return [{ url, publicKey: configuredKey, credential }]
  const saved = readAllSaved(values.config).filter((each) => url === undefined || isSameUrl(each.url, url))
  if (credential !== undefined && url !== undefined)
    return [{ url, publicKey: saved[0]?.publicKey, credential }]
  if (credential !== undefined) {
    // Any other saved witness may belong to somebody else.
    const same = saved.filter((each) => each.credential === credential)
    if (same.length === 0 && saved.length > 0)
      throw usageFailure(`--credential-file ${file}: add --url URL, to say which witness it is for`)
    return same
  }
  // The configuration follows a rotation of the witness key.
  const keyOf = (each: SavedWitness): string | undefined =>
    (isSameUrl(each.url, own?.witness?.url ?? "") ? configuredKey : undefined) ?? each.publicKey
  // Such a credential may be that of an earlier witness at this URL.
  const hasOtherKey = (each: SavedWitness): boolean => (each.publicKey ?? keyOf(each)) !== keyOf(each)
  const rankOf = (each: SavedWitness): number => (isOperator(each) ? 0 : each.cluster === undefined ? 2 : 1)
  return saved
    .filter(fits)
    .toSorted((a, b) => Number(hasOtherKey(a)) - Number(hasOtherKey(b)) || rankOf(a) - rankOf(b))
    .map((each) => ({ ...each, publicKey: keyOf(each) }))
}

async function chooseCluster(
  accesses: readonly SavedWitness[],
  name: string | undefined,
): Promise<WitnessApi> {
  const reached = await Promise.all(accesses.map(clustersOf))
  const choices = reached
    .flatMap(({ apis }) => apis)
    .filter(({ cluster }) => name === undefined || cluster === name)
    .filter(
      (api, index, all) =>
        all.findIndex((each) => each.cluster === api.cluster && isSameUrl(each.url, api.url)) === index,
    )
  const faults = reached.flatMap(({ fault }) => fault ?? [])
  const [only, ...others] = choices
  // A witness that has not answered may have the cluster that is meant.
  if (only !== undefined && others.length === 0 && faults.length === 0) return only
  const hasOneUrl = accesses.every(({ url }) => isSameUrl(url, only?.url ?? ""))
  const options = choices.map(
    ({ cluster, url }) => `--cluster ${cluster}${hasOneUrl ? "" : ` --url ${shellWord(url)}`}`,
  )
  if (only !== undefined) throw usageFailure([choiceOf("clusters", options), ...faults].join("\n"))
  if (faults.length > 0) throw failure(faults.join("\n"))
  throw failure(
    `the witness has no cluster ${name ?? "yet"} for this credential; \`quorumbeat init INVITATION\` creates one`,
  )
}

async function clustersOf(
  access: SavedWitness,
): Promise<{ readonly apis: readonly WitnessApi[]; readonly fault?: string }> {
  if (access.cluster !== undefined) return { apis: [{ ...access, cluster: access.cluster }] }
  const reach = await fetchReach(access)
  return reach.kind === "ok"
    ? { apis: reach.value.clusters.map((cluster) => ({ ...access, cluster })) }
    : {
        apis: [],
        fault: `cannot list the clusters at ${access.url}, so name one with --cluster: ${reach.error}`,
      }
}

function choiceOf(what: string, options: readonly string[]): string {
  return [`choose one of these ${what}:`, ...[...new Set(options)].map((each) => `  ${each}`)].join("\n")
}

function noCredential(what: string, values: Wanted): CommandFailure {
  if (values["credential-file"] !== undefined)
    return usageFailure(`${defaultPaths.config} does not exist and no witness is saved; pass --url URL`)
  const place = values.url === undefined ? "" : ` at ${values.url}`
  return usageFailure(
    `this user has no saved credential for ${what}${place}; run \`quorumbeat witness login INVITATION\`, or ` +
      "pass --credential-file FILE",
  )
}
