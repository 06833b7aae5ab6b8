/**
 * Creates a cluster from the operator's answers, with this machine as its first node. The witness learns of
 * the cluster before `cluster.toml` is written, so a cluster that has the file is registered.
 */

import { randomBytes } from "node:crypto"
import { mkdirSync } from "node:fs"
import { dirname } from "node:path"
import * as v from "valibot"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { virtualIpsAt } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { shellWord } from "../../../protocol/printable.ts"
import { wholeSchema } from "../../../protocol/witness/schemas.ts"
import { createFileNow } from "../../host/files/replace.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { ownAddresses } from "../../host/kernel/machine-addresses.ts"
import { CommandFailure, failure, print, succeeded, usageFailure } from "../../host/output.ts"
import { callWitness, type WitnessAccess } from "../../host/witness/api.ts"
import { acceptInvitation, parseInvitation, requestInvitation } from "../../host/witness/invitation.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { registerCluster } from "../../host/witness/registration.ts"
import { kinds } from "../../resources/kinds.ts"
import { newClusterText, withVersion } from "../config/text/cluster-text.ts"
import { readConfiguration, refuseHazards } from "../config/this-node.ts"
import { refuseOwnAddresses } from "../config/used-addresses.ts"
import type { DraftStart } from "../import/first-node.ts"
import { readSecretInput } from "../input.ts"
import { onTerminal } from "../interruption.ts"
import { authorityText, storeAuthority, trustAuthority } from "../witness/authority.ts"
import { warnOfPlace } from "../witness/place.ts"
import { redeemed } from "../witness/redemption.ts"
import { isOperator, isSameUrl, nodeFile, readSaved, savedOnNode, saveWitness } from "../witness/saved.ts"
import { prepareNodeKey } from "./node-files.ts"
import {
  type Answers,
  type Ask,
  askAgain,
  askFor,
  checkGiven,
  type Given,
  type WitnessAnswers,
  withDefaults,
} from "./questions.ts"

export interface FirstNode {
  readonly name: string
  readonly keyFile: string
  readonly configFile: string
  /** The region of the cluster's witness. */
  readonly location: string | undefined
  /** The private CA for a witness that is named at a prompt. */
  readonly authorityFile: string | undefined
  readonly mayAsk: boolean
  /** What `--draft` says besides the answers. */
  readonly draft?: DraftStart | undefined
}

/** Registers a configuration with the witness, if the cluster has one. */
type Register = (config: ClusterConfig) => Promise<void>

/** A failure that other answers about the witness may correct. */
class WitnessFailure extends CommandFailure {}
/** The witness has answered, so the name of the cluster may be the cause. */
class RegistrationFailure extends WitnessFailure {}

/**
 * Writes `cluster.toml`. No answer is lost: after a failure, the questions that may have caused it are asked
 * again, and a command that gives up prints the answers as options.
 */
export async function createCluster(options: Given, node: FirstNode): Promise<Register> {
  const own = ownAddresses()
  checkGiven(options, own)
  const given = await withInvitedName(withSavedWitness(options, node), node.configFile)
  if (!node.mayAsk) return create(withDefaults(given, own), node)
  const first = await onTerminal((ask) => askFor(ask, own, given))
  let answers: Answers = {
    ...first,
    witness: first.witness && { authorityFile: node.authorityFile, ...first.witness },
  }
  try {
    for (;;) {
      try {
        return await create(answers, node)
      } catch (cause) {
        if (!(cause instanceof CommandFailure)) throw cause
        print(`${cause.message}\n\nCorrect the problem or an answer to try again. Press Ctrl-C to cancel.`)
        answers = await onTerminal((ask) => corrected(ask, answers, cause))
      }
    }
  } catch (cause) {
    print(`to continue with these answers: quorumbeat init ${optionsFor(answers, node)}`)
    throw cause
  }
}

/** For a machine that already has `cluster.toml`. Fails if the options describe another cluster. */
export function resumeCluster(given: Given, configFile: string): Register {
  const existing = readConfiguration(configFile)
  const { name, sites, witness } = existing
  const differs = (what: string): CommandFailure =>
    usageFailure(`${configFile} exists, and ${what}; \`quorumbeat init\` changes no existing cluster`)
  if ((given.cluster ?? name) !== name) throw differs(`is that of cluster ${name}`)
  if (given.site !== undefined && sites.every((site) => site.name !== given.site))
    throw differs(`has no site ${given.site}`)
  checkAddresses(given, existing, differs)
  const wanted = given.witness
  if (wanted === undefined) return (config) => registerSaved(config, configFile)
  if (witness === undefined) throw differs("has no witness, which `quorumbeat witness add INVITATION` adds")
  const access = accessOf(wanted)
  if (!isSameUrl(witness.url, access.url)) throw differs(`has the witness ${witness.url}`)
  return async (config) =>
    void succeeded(await registerCluster({ ...(await usable(wanted, configFile)), ...witness }, config))
}

/** Registers with the credential that this node keeps. Without one, the agents do it once they run. */
export async function registerSaved(config: ClusterConfig, configFile: string): Promise<void> {
  const saved = savedOnNode(config, configFile)
  if (saved !== undefined) succeeded(await registerCluster(saved, config))
}

function checkAddresses(
  { link, address }: Given,
  config: ClusterConfig,
  differs: (what: string) => Error,
): void {
  if (link !== undefined && !config.nodes.some(({ links }) => links.some(({ host }) => host === link)))
    throw differs(`has no link ${link}`)
  const ips = config.sites.flatMap(({ name }) => virtualIpsAt(config, name, kinds))
  if (address !== undefined && !ips.some((ip) => ip.address.split("/")[0] === address.split("/")[0]))
    throw differs(`has no virtual IP ${address}`)
}

/** After `witness deploy` here, no invitation has to be pasted. Of several witnesses, none is guessed. */
function withSavedWitness(given: Given, { authorityFile }: FirstNode): Given {
  const [saved, other] = "witness" in given ? [] : readSaved().filter(isOperator)
  if (saved === undefined || other !== undefined) return given
  print(`using the saved witness ${saved.url}`)
  return { ...given, witness: { saved, authorityFile } }
}

/**
 * The node keeps an invitation, never the operator credential. It names the cluster, so that it also opens
 * the one that an interrupted run has registered.
 */
async function invited(witness: WitnessAnswers, cluster: string): Promise<WitnessAnswers> {
  if (!("saved" in witness)) return witness
  const text = succeeded(await requestInvitation(accessOf(witness), cluster, 1))
  return { invitation: succeeded(parseInvitation(text)), authorityFile: witness.authorityFile }
}

/** Checks an invitation before any question is asked. It may already belong to a cluster. */
async function withInvitedName(given: Given, configFile: string): Promise<Given> {
  if (given.witness === undefined || !("invitation" in given.witness)) return given
  const { clusters, invitation } = succeeded(await acceptInvitation(await usable(given.witness, configFile)))
  const cluster = clusters[0] ?? invitation?.cluster
  if (cluster === undefined) return given
  if ((given.cluster ?? cluster) !== cluster)
    throw usageFailure(
      `the invitation belongs to cluster ${cluster}; \`quorumbeat witness invite\` prints another`,
    )
  return { ...given, cluster }
}

async function create(
  { cluster, site, link, address, witness: named }: Answers,
  first: FirstNode,
): Promise<Register> {
  const { name, configFile, location } = first
  const publicKey = prepareNodeKey(first.keyFile)
  const witness = named && (await failingAs(WitnessFailure, () => invited(named, cluster)))
  const access = witness && (await failingAs(WitnessFailure, () => reach(witness, configFile)))
  const node = { name, site, links: first.draft?.links ?? [link], wan: undefined, publicKey }
  const version =
    access === undefined
      ? 1
      : await failingAs(RegistrationFailure, () => freeVersion({ ...access, cluster }, publicKey))
  const profile = first.draft?.profile
  const text = withVersion(
    newClusterText({
      name: cluster,
      node,
      address,
      witness: access,
      profile,
      timings: first.draft?.timings,
      salt: randomBytes(16).toString("hex"),
    }),
    version,
  )
  const config = succeeded(readEditedText(text))
  refuseHazards(config)
  await refuseOwnAddresses(name, virtualIpsAt(config, site, kinds))
  if (access !== undefined)
    warnOfPlace(
      await failingAs(RegistrationFailure, async () =>
        succeeded(await registerCluster(access, config, { location })),
      ),
      {
        location,
      },
    )
  const authority = witness?.authorityFile && authorityText(witness.authorityFile)
  if (authority) storeAuthority(authority)
  if (access !== undefined && witness !== undefined && "invitation" in witness)
    print(`${saveWitness({ ...access, cluster }, nodeFile(configFile))}: written`)
  mkdirSync(dirname(configFile), { recursive: true })
  createFileNow(configFile, text, 0o644)
  print(`${configFile}: written`)
  return async (next) => void (access && succeeded(await registerCluster(access, next)))
}

/** Also makes this process trust the witness's private CA. */
function accessOf(witness: WitnessAnswers): WitnessAccess {
  trustAuthority(witness.authorityFile)
  if ("invitation" in witness) return witness.invitation
  if ("saved" in witness) return witness.saved
  return { url: witness.url, credential: readSecretInput(witness.credentialFile) }
}

/** Uses an invitation up. */
async function usable(witness: WitnessAnswers, configFile: string): Promise<WitnessAccess> {
  const access = accessOf(witness)
  return "invitation" in witness ? redeemed(witness.invitation, configFile) : access
}

async function reach(
  witness: WitnessAnswers,
  configFile: string,
): Promise<WitnessAccess & { readonly publicKey: string }> {
  const access = await usable(witness, configFile)
  return { ...access, publicKey: succeeded(await fetchWitnessKeys(access.url, access.publicKey)).newest }
}

/** The new file gets the next version, and must have room for changes. */
const versionSchema = v.pipe(wholeSchema, v.maxValue(bounds.version / 2))
const registeredSchema = v.object({
  configuration: v.object({ version: versionSchema, nodes: v.array(v.object({ public_key: v.string() })) }),
})

/** An interrupted run may have registered other answers, which only a higher version replaces. */
async function freeVersion(access: WitnessAccess, nodeKey: string): Promise<number> {
  const answer = await callWitness(access, { method: "GET", path: "" })
  const known = v.safeParse(registeredSchema, answer.kind === "ok" ? answer.value : undefined)
  // If the witness does have such a cluster, it refuses version 1.
  if (!known.success) return 1
  const { version, nodes } = known.output.configuration
  if (nodes.every(({ public_key: key }) => key === nodeKey)) return version + 1
  throw failure(
    `the witness already has a cluster of this name, with other nodes; to add this machine to it, run \`quorumbeat invite\` on one of them`,
  )
}

async function failingAs<T>(Failure: typeof WitnessFailure, step: () => Promise<T>): Promise<T> {
  try {
    return await step()
  } catch (cause) {
    throw cause instanceof CommandFailure ? new Failure(cause.status, cause.message) : cause
  }
}

async function corrected(ask: Ask, answers: Answers, cause: CommandFailure): Promise<Answers> {
  const { cluster: _, ...others } = answers
  const { witness } = answers
  if (!(cause instanceof WitnessFailure) || witness === undefined)
    return askFor(ask, ownAddresses(), { witness }, answers)
  const named =
    cause instanceof RegistrationFailure ? await askFor(ask, ownAddresses(), others, answers) : answers
  return named.cluster === answers.cluster ? { ...answers, witness: await askAgain(ask, witness) } : named
}

/** Leaves out the invitation, which is a secret. */
function optionsFor(
  { cluster, site, link, address = "none", witness }: Answers,
  { name, draft }: FirstNode,
): string {
  const source =
    witness === undefined
      ? ["--witness", "none"]
      : "invitation" in witness
        ? ["INVITATION"]
        : "saved" in witness
          ? []
          : ["--witness", witness.url, "--credential-file", witness.credentialFile]
  const authority = witness?.authorityFile === undefined ? [] : ["--witness-ca", witness.authorityFile]
  const others =
    draft === undefined
      ? ["--cluster", cluster, "--site", site, "--link", link, "--ip", address]
      : ["--draft", draft.file, "--node", name]
  return [...source, ...authority, ...others].map(shellWord).join(" ")
}
