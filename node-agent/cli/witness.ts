/** `quorumbeat witness`: runs a witness, registers a cluster with one, or trusts a new one. */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { locations } from "../../protocol/witness/place.ts"
import { readNodeKey } from "../host/files/key.ts"
import { callWitness, type WitnessApi } from "../host/witness/api.ts"
import { runEmbeddedWitness } from "../host/witness/embedded.ts"
import { fetchKeyUse } from "../host/witness/keys.ts"
import { moveCluster, placeNote, registerCluster } from "../host/witness/registration.ts"
import { agentOption } from "./agent-client.ts"
import { readRulesFile, withFileName } from "./alerts/rules-file.ts"
import {
  type Command,
  CommandFailure,
  exitStatus,
  type Options,
  parseOptions,
  print,
  usageFailure,
} from "./command.ts"
import { readConfiguration } from "./config/this-node.ts"
import { optionTable } from "./help.ts"
import { readSecretInput, required } from "./input.ts"
import { runAction } from "./operator/action.ts"
import { witnessActions } from "./operator/commands.ts"
import { defaultPaths } from "./paths.ts"
import { authorityOption, trustAuthority } from "./witness-authority.ts"
import { readCredentialDigest, readReceiverKeys } from "./witness-secrets.ts"

const credentialOption = {
  "credential-file": {
    type: "string",
    value: "FILE",
    about: "credential of the operator (quorumbeat keygen --credential)",
  },
} as const satisfies Options

const serveOptions = {
  listen: {
    type: "string",
    value: "HOST:PORT",
    default: "127.0.0.1:8787",
    about: "address for the nodes. Plain HTTP; use a proxy for HTTPS",
  },
  "state-dir": { type: "string", value: "DIR", about: "directory for its data, used by this witness only" },
  key: { type: "string", value: "FILE", about: "its Ed25519 key (quorumbeat keygen --witness)" },
  "next-key": {
    type: "string",
    value: "FILE",
    about: "the key that will replace it, while clusters change over (quorumbeat key rotate-witness)",
  },
  ...credentialOption,
  "receiver-key": {
    type: "string",
    value: "FILE",
    multiple: true,
    default: [] as string[],
    about:
      "key for the secrets of alert receivers (quorumbeat keygen --receivers). Can be repeated, the newest " +
      "first. Without it, a key is derived from the witness's own",
  },
  "allow-private-receivers": {
    type: "boolean",
    default: false,
    about: "let alerts go to private addresses",
  },
  "posts-per-second": {
    type: "string",
    value: "N",
    about: "requests per second that one cluster may make (default 40)",
  },
  "allow-origin": {
    type: "string",
    value: "ORIGIN",
    multiple: true,
    default: [] as string[],
    about:
      "let pages of this origin, for example https://status.example.com, use its API in a browser. Can be repeated",
  },
} as const satisfies Options

const moveOptions = {
  config: { type: "string", value: "FILE", default: defaultPaths.config, about: "cluster configuration" },
  url: { type: "string", value: "URL", about: "address of the witness (default: as configured)" },
  ...credentialOption,
  ...authorityOption,
  location: {
    type: "string",
    value: "REGION",
    about:
      `where Cloudflare creates the witness of the cluster (${Object.keys(locations).join(", ")}). Choose a region ` +
      "without a site. Default: near this computer",
  },
  jurisdiction: {
    type: "string",
    value: "NAME",
    about: "fail unless the data of the cluster stays in this jurisdiction, for example eu",
  },
} as const satisfies Options

const keyStatusOptions = {
  config: moveOptions.config,
  url: moveOptions.url,
  ...credentialOption,
  ...authorityOption,
} as const satisfies Options

const registerOptions = {
  ...moveOptions,
  alerts: {
    type: "string",
    value: "FILE",
    about: "also replace the alert rules, as `quorumbeat alerts apply FILE` does",
  },
} as const satisfies Options

const help = `Usage: quorumbeat witness --state-dir DIR --key FILE --credential-file FILE [options]
       quorumbeat witness register --credential-file FILE [options]
       quorumbeat witness move --credential-file FILE [options]
       quorumbeat witness key-status --credential-file FILE [options]
       quorumbeat witness accept [--runtime-dir DIR]
       quorumbeat witness reclaim [--yes] [--runtime-dir DIR]

Without one of these words, the command runs a witness on this machine instead of on Cloudflare. The machine should
share neither power nor network with the sites.

${optionTable(serveOptions)}

register: tells the witness about a new or changed cluster.

${optionTable(registerOptions)}

move: creates the witness of the cluster again in another region, with all it knows. Nothing stops meanwhile.

${optionTable(moveOptions)}

key-status: shows which clusters still need the former key of the witness, while it is being replaced. Exit status 1 if any.

${optionTable(keyStatusOptions)}

accept: makes the cluster trust the present witness after it was restored or set up again. Make sure first that the
previous one no longer runs.

reclaim: makes the witness accept this node again after a copy of its machine has posted. Make sure first that no other
copy runs, and confirm that with --yes.

${optionTable(agentOption)}

Example: quorumbeat witness register --credential-file operator.credential

Exit status: 0 done; 1 failed, with the reason; 2 wrong use; 3 no agent answers.`

export const witness: Command = {
  summary: "run a witness, register or move a cluster, or trust a new witness",
  help,
  options: { ...serveOptions, ...registerOptions, ...agentOption },
  actions: {
    register: "tell the witness about a new or changed cluster",
    move: "create the witness of a cluster again in another region",
    "key-status": "show which clusters still need the former key of the witness",
    accept: "make the cluster trust the present witness after it was restored or set up again",
    reclaim: "make the witness accept this node again after a copy of its machine has posted",
  },
  async run(parameters) {
    const [word, ...rest] = parameters
    if (word === "register") return register(rest)
    if (word === "move") return move(rest)
    if (word === "key-status") return showKeyStatus(parseOptions(rest, keyStatusOptions).values)
    if (word === "accept" || word === "reclaim") return runAction("witness", witnessActions, parameters)
    return serve(parameters)
  },
}

async function serve(parameters: readonly string[]): Promise<number> {
  const { values } = parseOptions(parameters, serveOptions)
  const stateDirectory = required("--state-dir", values["state-dir"])
  const keyFile = required("--key", values.key)
  const credentialDigest = readCredentialDigest(required("--credential-file", values["credential-file"]))
  const nextKeyFile = values["next-key"]
  const receiverKeys = values["receiver-key"].flatMap(readReceiverKeys).join(" ")
  const origins = values["allow-origin"].map(originOf).join(" ")
  const result = await runEmbeddedWitness({
    listen: values.listen,
    stateDirectory,
    bindings: {
      WITNESS_KEY: readWitnessKey(keyFile),
      ...(nextKeyFile === undefined ? {} : { WITNESS_KEY_NEXT: readWitnessKey(nextKeyFile) }),
      OPERATOR_CREDENTIAL_SHA256: credentialDigest,
      ...(receiverKeys === "" ? {} : { RECEIVER_KEY: receiverKeys }),
      ...(origins === "" ? {} : { ALLOWED_ORIGINS: origins }),
      ...(values["allow-private-receivers"] ? { ALLOW_PRIVATE_RECEIVERS: "1" } : {}),
      ...(values["posts-per-second"] === undefined ? {} : { POSTS_PER_SECOND: values["posts-per-second"] }),
    },
  })
  if (result.kind === "error") throw new CommandFailure(exitStatus.failed, result.error)
  return result.value
}

function readWitnessKey(file: string): string {
  const key = readNodeKey(file)
  if (key.kind === "error") throw usageFailure(key.error)
  return JSON.stringify(key.value.privateKey.export({ format: "jwk" }))
}

function originOf(text: string): string {
  const origin = URL.canParse(text) ? new URL(text).origin : undefined
  if (origin === undefined || ![origin, `${origin}/`].includes(text))
    throw usageFailure(`--allow-origin ${text}: expected an origin, for example https://status.example.com`)
  return origin
}

async function register(parameters: readonly string[]): Promise<number> {
  const { values } = parseOptions(parameters, registerOptions)
  trustAuthority(values["witness-ca"])
  const place = { location: values.location, jurisdiction: values.jurisdiction }
  const config = readConfiguration(values.config)
  const credential = readSecretInput(required("--credential-file", values["credential-file"]))
  const rules =
    values.alerts === undefined ? undefined : { path: values.alerts, text: readRulesFile(values.alerts) }
  const result = await registerCluster({ config, url: values.url, credential, place })
  if (result.kind === "error") throw new CommandFailure(exitStatus.failed, result.error)
  const url = values.url ?? config.witness?.url ?? ""
  if (rules !== undefined) await applyRules({ url, cluster: config.name, credential }, rules)
  print(result.value)
  const note = placeNote(result.value, place)
  if (note?.kind === "failed") throw new CommandFailure(exitStatus.failed, note.text)
  if (note !== undefined) process.stderr.write(`${note.text}\n`)
  return exitStatus.done
}

async function move(parameters: readonly string[]): Promise<number> {
  const { values } = parseOptions(parameters, moveOptions)
  trustAuthority(values["witness-ca"])
  const config = readConfiguration(values.config)
  const credential = readSecretInput(required("--credential-file", values["credential-file"]))
  const url = values.url ?? witnessOf(config)
  const place = { location: values.location, jurisdiction: values.jurisdiction }
  const moved = await moveCluster({ url, cluster: config.name, credential }, place)
  if (moved.kind === "error") throw new CommandFailure(exitStatus.failed, moved.error)
  print(JSON.stringify(moved.value))
  return exitStatus.done
}

function witnessOf({ name, witness }: ClusterConfig): string {
  if (witness !== undefined) return witness.url
  throw usageFailure(`cluster ${name} has no witness; add a table [witness] or give --url`)
}

interface KeyStatusValues {
  readonly config: string
  readonly url?: string | undefined
  readonly "credential-file"?: string | undefined
  readonly "witness-ca"?: string | undefined
}

async function showKeyStatus(values: KeyStatusValues): Promise<number> {
  trustAuthority(values["witness-ca"])
  const credential = readSecretInput(required("--credential-file", values["credential-file"]))
  const use = await fetchKeyUse(values.url ?? witnessOf(readConfiguration(values.config)), credential)
  if (use.kind === "error") throw new CommandFailure(exitStatus.failed, use.error)
  const { keys, clusters } = use.value
  const [former, next] = keys
  if (next === undefined) {
    print(`the witness has one key, ${former}`)
    return exitStatus.done
  }
  print(`former key ${former}\nnext key   ${next}`)
  for (const { cluster, nodes, receivers } of clusters) {
    if (nodes.length > 0) print(`${cluster}: the former key is still needed for ${nodes.join(", ")}`)
    if (receivers)
      print(
        `${cluster}: the former key still encrypts the secrets of its alert receivers; set a RECEIVER_KEY`,
      )
  }
  if (clusters.length > 0) {
    print("a node that has the next key may be named for five more minutes")
    return exitStatus.failed
  }
  print("no cluster needs the former key any more: put the next one in its place")
  return exitStatus.done
}

async function applyRules(
  api: WitnessApi,
  { path, text }: { readonly path: string; readonly text: string },
): Promise<void> {
  const applied = await callWitness(api, {
    method: "PUT",
    path: "/alerts/rules",
    body: { type: "toml", text },
  })
  if (applied.kind === "error") {
    throw new CommandFailure(
      exitStatus.failed,
      `registered, but not its alert rules: ${withFileName(applied.error, path)}`,
    )
  }
}
