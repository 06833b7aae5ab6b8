/** How commands find the witness of a cluster, and the credential for it. */
import { existsSync } from "node:fs"
import type { WitnessApi } from "../../host/witness/api.ts"
import { usageFailure } from "../command.ts"
import type { Options, Values } from "../command-line/description.ts"
import { readConfiguration } from "../config/this-node.ts"
import { readSecretInput } from "../input.ts"
import { configOption } from "../paths.ts"
import { corosyncClusterHere } from "../qnetd/corosync-file.ts"
import { authorityOption, trustAuthority } from "./authority.ts"

/** For requests that a per-cluster credential is not allowed to make. */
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
    required: true,
    about: "operator credential for the witness, or a credential for this cluster",
  },
  ...authorityOption,
} as const satisfies Options

/** For commands that read the cluster from a file and need no agent. */
export const witnessOptions = {
  ...configOption,
  url: { value: "URL", about: "address of the witness (default: as configured)" },
  ...credentialOptions,
} as const satisfies Options

type CredentialValues = Values<typeof credentialOptions>

interface Cluster {
  readonly name: string
  readonly witness?: { readonly url: string } | undefined
}

export function findWitness(
  { name, witness }: Cluster,
  values: CredentialValues & { readonly url?: string | undefined },
  credential = readCredential(values),
): WitnessApi {
  const url = values.url ?? witness?.url
  if (url !== undefined) return { url, cluster: name, credential }
  const advice = "url" in values ? "; add a [witness] table or use --url" : ""
  throw usageFailure(`cluster ${name} has no witness${advice}`)
}

/** The witness in `cluster.toml` or, without that file, the witness of this machine's Corosync cluster. */
export function findWitnessHere(values: Values<typeof witnessOptions>): WitnessApi {
  const corosync = existsSync(values.config) ? undefined : corosyncClusterHere()
  const cluster = corosync ? { name: corosync.cluster, witness: corosync } : readConfiguration(values.config)
  return findWitness(cluster, values)
}

/** Also makes this process trust the witness's private CA, if it has one. */
export function readCredential(values: CredentialValues): string {
  trustAuthority(values["witness-ca"])
  return readSecretInput(values["credential-file"])
}
