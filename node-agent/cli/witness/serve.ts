/**
 * Runs a witness on this machine. `witness serve` keeps its own keys and serves HTTPS. `witness` without an
 * action is given its keys, and serves plain HTTP for a TLS proxy.
 */
import { X509Certificate } from "node:crypto"
import { existsSync } from "node:fs"
import { hostname } from "node:os"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { instant } from "../../../protocol/units.ts"
import { type NodeKey, readNodeKey, witnessSecretOf } from "../../host/files/key.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { ServiceManager } from "../../host/kernel/service-manager.ts"
import { failure, print, succeeded, usageFailure, valid, warn } from "../../host/output.ts"
import { lockStateDirectory, runEmbeddedWitness } from "../../host/witness/embedded.ts"
import {
  formatListener,
  hostOf,
  likelyUrl,
  listenFault,
  localUrl,
  parseListener,
  parsePublicUrl,
} from "../../host/witness/own/address.ts"
import {
  type Certificate,
  type CertificateFiles,
  chainFaultOf,
  ensurePinnedCertificate,
  faultOf,
  readCertificate,
} from "../../host/witness/own/certificate.ts"
import { createSecrets, filesIn } from "../../host/witness/own/directory.ts"
import { CertificateRenewal, pinnedLoader } from "../../host/witness/own/renewal.ts"
import type { KeyPair } from "../../host/witness/supervisor.ts"
import { findWorkerd } from "../../host/witness/workerd.ts"
import { action, type Options, type Values } from "../command-line/description.ts"
import { requireSupportedMachine, storeAddress } from "./own.ts"
import { readCredentialDigest, readReceiverKeys } from "./secrets.ts"

const settingOptions = {
  "allow-private-receivers": { about: "allow sending alerts to private addresses" },
  "posts-per-second": { value: "N", about: "requests per second that one cluster may make (default 40)" },
  "allow-origin": {
    value: "ORIGIN",
    multiple: true,
    about:
      "let web pages from this origin, for example https://status.example.com, call the API. Can be repeated",
  },
} as const satisfies Options

export const plainOptions = {
  listen: {
    value: "HOST:PORT",
    default: "127.0.0.1:8787",
    about: "address to listen on. Plain HTTP; use a proxy for HTTPS",
  },
  "state-dir": { value: "DIR", required: true, about: "data directory, used only by this witness" },
  key: { value: "FILE", required: true, about: "its Ed25519 key (quorumbeat keygen --witness)" },
  "next-key": {
    value: "FILE",
    about: "the key that will replace it, during a rotation (quorumbeat key rotate-witness)",
  },
  "credential-file": {
    value: "FILE",
    required: true,
    about: "operator credential for the witness (quorumbeat keygen --credential)",
  },
  "receiver-key": {
    value: "FILE",
    multiple: true,
    about:
      "key for the secrets of alert receivers (quorumbeat keygen --receivers). Can be repeated, the newest " +
      "first. Without it, a key is derived from the witness's own",
  },
  ...settingOptions,
} as const satisfies Options

const serveOptions = {
  listen: {
    value: "HOST:PORT",
    default: "*:8787",
    about: "IP address to listen on, or * for all, and the port",
  },
  url: {
    value: "URL",
    about:
      "URL under which nodes and browsers reach the witness, for invitations and for links in alerts " +
      "(default: from the address of the interface with the default route)",
  },
  "state-dir": { value: "DIR", default: defaultPaths.ownWitness, about: "directory for its keys and data" },
  "tls-cert": {
    value: "FILE",
    about: "your own certificate with its chain, as PEM, instead of the self-signed one. Needs --url",
  },
  "tls-key": { value: "FILE", about: "key of that certificate, as PEM" },
  ...settingOptions,
} as const satisfies Options

export const serveAction = action({
  summary: "run a witness on this machine, with HTTPS and its own keys",
  about: `Runs a witness on this machine, which should share neither power nor network with the sites. The first start creates its
keys, the operator credential and a certificate that nodes trust without a CA. The package quorumbeat-witness runs this
command as a service, with the options in /etc/default/quorumbeat-witness.`,
  options: serveOptions,
  exitStatus:
    "0 it was stopped; 1 it failed, and may be started again; 2 an option or a key is wrong, or this machine cannot run it.",
  run: ({ values }) => serve(values),
})

export async function servePlain(values: Values<typeof plainOptions>): Promise<number> {
  const keys = readWitnessKeys(values.key, values["next-key"])
  const bindings = {
    ...secretBindings(keys, values["credential-file"], values["receiver-key"]),
    ...settingBindings(values),
  }
  requireSupportedMachine(findWorkerd())
  const stateDirectory = values["state-dir"]
  const lock = succeeded(lockStateDirectory(stateDirectory))
  return succeeded(
    await runEmbeddedWitness({ listen: values.listen, stateDirectory, bindings }, { lock, warn }),
  )
}

async function serve(values: Values<typeof serveOptions>): Promise<number> {
  // systemd does not start the witness again after invalid input, which needs an operator.
  const listener = valid(parseListener(values.listen), `--listen ${values.listen}`)
  const givenUrl = values.url && valid(parsePublicUrl(values.url), `--url ${values.url}`)
  const url = givenUrl || likelyUrl(listener)
  const operatorFiles = operatorFilesIn(values)
  const operatorCertificate = operatorFiles && readOperatorCertificate(operatorFiles, url)
  const settings = { ...settingBindings(values), PUBLIC_URL: url, WORKERS_PLAN: "none" }
  requireSupportedMachine(findWorkerd())

  const stateDirectory = values["state-dir"]
  const lock = succeeded(lockStateDirectory(stateDirectory))
  for (const warning of valid(createSecrets(stateDirectory))) warn(warning)
  const files = filesIn(stateDirectory)
  const keys = readWitnessKeys(files.key, existsSync(files.nextKey) ? files.nextKey : undefined)
  const secrets = secretBindings(keys, files.credential, [files.receiverKey].filter(existsSync))

  const listen = formatListener(listener)
  const fault = await listenFault(listener)
  if (fault !== undefined) throw failure(`cannot listen on ${listen}: ${fault}; see --listen`)
  const ownName = /^[a-z\d][a-z\d.-]*$/i.test(hostname()) ? [hostname()] : []
  const hosts = [hostOf(url), hostOf(localUrl(listener)), ...ownName, "localhost"]
  const ensurePinned = () => ensurePinnedCertificate(files, keys, hosts)
  const tls = operatorCertificate ?? succeeded(ensurePinned())
  storeAddress(stateDirectory, {
    url,
    // A CA vouches only for the public name.
    local_url: operatorCertificate === undefined ? localUrl(listener) : url,
    public_key: (keys[1] ?? keys[0]).publicKey,
  })

  const native = await loadNative()
  const manager = new ServiceManager(native.kind === "ok" ? native.value : undefined, instant(0))
  const onReady = ({ chain }: KeyPair = tls): void => {
    print(
      `serving ${url} on ${listen}; SHA-256 of the certificate: ${new X509Certificate(chain).fingerprint256}`,
    )
    manager.tell(true, `serving ${url}`)
  }
  const witness = { listen, stateDirectory, bindings: { ...secrets, ...settings }, tls }
  const load =
    operatorFiles === undefined ? pinnedLoader(tls, ensurePinned) : () => readCertificate(operatorFiles)
  const renewal = new CertificateRenewal({ first: tls, load, host: hostOf(url), warn })
  return succeeded(await runEmbeddedWitness(witness, { lock, warn, onReady, renewed: () => renewal.check() }))
}

function operatorFilesIn(values: Values<typeof serveOptions>): CertificateFiles | undefined {
  const { "tls-cert": certificate, "tls-key": certificateKey } = values
  if (certificate === undefined && certificateKey === undefined) return undefined
  if (certificate === undefined || certificateKey === undefined || !values.url)
    throw usageFailure("your own certificate needs all of --tls-cert, --tls-key and --url")
  return { certificate, certificateKey }
}

function readOperatorCertificate(files: CertificateFiles, url: string): Certificate {
  const read = valid(readCertificate(files))
  const fault = faultOf(read.leaf, hostOf(url)) ?? chainFaultOf(read)
  if (fault !== undefined) warn(`${files.certificate}: the certificate ${fault}, so nodes will refuse it`)
  return read
}

/** The current key, and during a rotation the next one. */
type WitnessKeys = readonly [NodeKey] | readonly [NodeKey, NodeKey]

function readWitnessKeys(file: string, nextFile: string | undefined): WitnessKeys {
  const key = valid(readNodeKey(file))
  return nextFile === undefined ? [key] : [key, valid(readNodeKey(nextFile))]
}

function secretBindings(
  [key, nextKey]: WitnessKeys,
  credentialFile: string,
  receiverKeyFiles: readonly string[],
): Readonly<Record<string, string>> {
  const receiverKeys = receiverKeyFiles.flatMap(readReceiverKeys).join(" ")
  return {
    WITNESS_KEY: witnessSecretOf(key),
    ...(nextKey === undefined ? {} : { WITNESS_KEY_NEXT: witnessSecretOf(nextKey) }),
    OPERATOR_CREDENTIAL_SHA256: readCredentialDigest(credentialFile),
    ...(receiverKeys === "" ? {} : { RECEIVER_KEY: receiverKeys }),
  }
}

function settingBindings(values: Values<typeof settingOptions>): Readonly<Record<string, string>> {
  const origins = values["allow-origin"].map(originOf).join(" ")
  return {
    ...(origins === "" ? {} : { ALLOWED_ORIGINS: origins }),
    ...(values["allow-private-receivers"] ? { ALLOW_PRIVATE_RECEIVERS: "1" } : {}),
    ...(values["posts-per-second"] === undefined ? {} : { POSTS_PER_SECOND: values["posts-per-second"] }),
  }
}

function originOf(text: string): string {
  const origin = URL.canParse(text) ? new URL(text).origin : undefined
  if (origin === undefined || ![origin, `${origin}/`].includes(text))
    throw usageFailure(`--allow-origin ${text}: expected an origin, for example https://status.example.com`)
  return origin
}
