/** `quorumbeat join TOKEN`: checks that this machine can be a node of the cluster, and joins it. */

import { existsSync, mkdirSync } from "node:fs"
import { hostname } from "node:os"
import { dirname, resolve } from "node:path"
import { text as textFrom } from "node:stream/consumers"
import packageJson from "../../../package.json" with { type: "json" }
import { urlAt } from "../../../protocol/configuration/change/change.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { siteId } from "../../../protocol/units.ts"
import { commonVersion, protocolVersions } from "../../../protocol/version.ts"
import { receiversFileName } from "../../control/receivers/store.ts"
import { fileWithKey } from "../../host/files/node-key-files.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { ringKeyCompanions } from "../../host/files/ring-keys.ts"
import { stateFileName } from "../../host/files/state.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { Caller } from "../../host/joining/client.ts"
import type { NewNode } from "../../host/joining/new-node.ts"
import type { Admission, JoinPlan, Welcome } from "../../host/joining/server.ts"
import { type Invitation, readToken } from "../../host/joining/token.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import {
  exitStatus,
  failure,
  print,
  printProgress,
  succeeded,
  usageFailure,
  valid,
  withHeadlines,
} from "../../host/output.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { requireWritable } from "../command-line/system-errors.ts"
import { findSelf, findSelfInSetup, readConfiguration } from "../config/this-node.ts"
import { refuseOwnAddresses } from "../config/used-addresses.ts"
import { disableHere } from "../operator/enabled-units.ts"
import { authorityFile, storeAuthority, trustAuthority, trustCertificates } from "../witness/authority.ts"
import { nodeFile, saveWitness } from "../witness/saved.ts"
import { beInvited } from "./be-invited.ts"
import { agreeTo, type Fitness, fitnessFor } from "./fitness.ts"
import { suggestMetro } from "./metro-suggestion.ts"
import { noteNode, prepareNodeKey, prepareState } from "./node-files.ts"
import { testedAddresses } from "./reachability.ts"
import { stopRunningUnits } from "./running-units.ts"
import { nextSteps } from "./site-checks.ts"
import { startAgent } from "./start-agent.ts"

/** In ms. A larger difference between two clocks makes logs and alerts hard to read. */
const clockDifferenceMax = 1_000
/** In ms. */
const clockBehindMax = 60_000

export const join = command("join", {
  summary: "join this machine to a cluster",
  changes: true,
  about: `Joins this machine to the cluster that invited it. \`quorumbeat invite\` on a node of the cluster prints the token. With - as
TOKEN, it is read from standard input.

Without TOKEN, the command shows a code to type on a node of the cluster, and finds that node on the local network. Until
then, \`quorumbeat discover\` finds this machine.

Before anything changes, the command checks versions, names and clocks, that this machine has the addresses of --link and
none of the cluster's virtual IPs, and that full-size datagrams arrive in both directions, over each link and between this
machine and each node of other sites. It refuses to join if the inviting node reaches the witness and this machine does not.
It warns if this machine cannot run the cluster's services, watchdog or fence agents, or if a service would lose its failover.
If the cluster is not ready for another node, for example just after a join, the command waits for up to a minute.
The witness's private CA and the cluster's credential are copied from the inviting node. Units of the cluster's services
that run on this machine are stopped. On a terminal, the command then starts the agent, which gets the alert receivers from
the other nodes.`,
  words: ["[TOKEN]"],
  options: {
    node: { value: "NAME", about: "name of this node (default: the host name)" },
    site: { value: "SITE", about: "site of this node, to check that the invitation is for it" },
    link: {
      value: "ADDRESS",
      multiple: true,
      about:
        "address of this node for the ring. Can be repeated, in the order of the other nodes' links (default: the " +
        "address from which this node reaches the inviting one)",
    },
    wan: {
      value: "ADDRESS",
      about:
        "address at which other sites reach this node, which may be that of a NAT (default: as for --link)",
    },
    config: { value: "FILE", default: defaultPaths.config, about: "cluster configuration to write" },
    key: { value: "FILE", default: defaultPaths.nodeKey, about: "key of this node" },
    "ring-key": { value: "FILE", default: defaultPaths.ringKey, about: "ring key to write" },
    "witness-ca": {
      value: "FILE",
      default: defaultPaths.witnessAuthority,
      about: "private CA of the witness to write, if the inviting node has one and the file is missing",
    },
    "state-dir": { value: "DIR", default: defaultPaths.state, about: "state directory" },
    "ignore-witness": { about: "join even if only this machine cannot reach the witness" },
    yes: { about: "do not ask about warnings, and accept a watchdog if a service needs one" },
    ensure: { about: "succeed, and change nothing, if this machine has already joined the token's cluster" },
    code: { about: "without TOKEN: show a code and wait, even without a terminal" },
    "show-name": { about: "without TOKEN: let `quorumbeat discover` show the name of this machine" },
  },
  exitStatus: "0 joined; 1 refused or unreachable, with the reason, and nothing has changed; 2 usage error.",
  async run({ words: [word], values }) {
    requireWritable(dirname(values.config), values["state-dir"])
    const token = word === "-" ? (await textFrom(process.stdin)).trim() : word
    if (values.ensure && hasJoined(token, values)) return exitStatus.done
    const invitation = token ? invitationOf(token) : undefined
    const stateFile = resolve(values["state-dir"], stateFileName)
    const ringKeys = ["", ...ringKeyCompanions.map((name) => `.${name}`)].map(
      (end) => `${values["ring-key"]}${end}`,
    )
    const oldFiles = [values.config, ...ringKeys, stateFile]
    // The configuration is written last. Other files may be from an interrupted join, as the key shows.
    if (existsSync(values.config) || !existsSync(values.key)) refuseOldFiles(oldFiles)
    const isWatched = process.stdin.isTTY || process.stdout.isTTY || values.code || values["show-name"]
    if (invitation === undefined && (token === "" || !isWatched))
      throw usageFailure(
        "TOKEN is missing or empty; `quorumbeat invite` prints one. To wait with a code instead, use --code",
      )
    // An unusable file is reported before anything changes.
    if (existsSync(values["witness-ca"])) authorityFile(values["witness-ca"])
    const name = values.node ?? hostname().split(".")[0] ?? ""
    const caller =
      invitation === undefined
        ? await beInvited(values["show-name"] ? name : undefined)
        : new Caller(invitation)
    const welcome = succeeded(await caller.welcome())
    const isRepeated = fileWithKey(values.key, welcome.keys?.[name]) !== undefined
    if (!isRepeated) refuseOldFiles(oldFiles)
    const { node, fitness } = await withHeadlines(
      () => checkAll(caller, welcome, { name, isRepeated }, values),
      (checked) => checked.fitness?.losses ?? [],
    )
    const enabled = fitness === undefined ? [] : await agreeTo(fitness, values.yes)
    const { site } = node
    const publicKey = prepareNodeKey(values.key)
    const admission = succeeded(
      await caller.join({ ...node, publicKey, acceptsWatchdog: fitness?.risk !== undefined }),
    )
    const config = succeeded(readEditedText(admission.configuration))
    writeRingKeys(admission, values["ring-key"])
    const { witnessAuthority, witnessCredential: credential } = admission
    if (witnessAuthority !== undefined && !existsSync(values["witness-ca"]))
      storeAuthority(witnessAuthority, values["witness-ca"])
    if (credential !== undefined && config.witness !== undefined)
      print(
        `${saveWitness({ ...config.witness, credential, cluster: config.name }, nodeFile(values.config))}: written`,
      )
    // Without a record, a node that joins a running cluster waits before it votes.
    mkdirSync(values["state-dir"], { recursive: true, mode: 0o700 })
    // Those of an earlier cluster with this name would spread. The agent gets the right ones from its peers.
    removeQuietly(resolve(values["state-dir"], receiversFileName))
    if (admission.isNew || admission.isNewSite)
      await prepareState(values["state-dir"], config, findSelf(config, name), !admission.isNew)
    mkdirSync(dirname(values.config), { recursive: true })
    replaceFileNow(values.config, admission.configuration, { mode: 0o644, survives: "replacement" })
    noteChange()
    noteNode(config, findSelf(config, name))
    print(`${values.config}, ${values["ring-key"]}: written`)
    await caller.joined(name)
    // A node before 0.3.0 names the witness only in the configuration.
    if (welcome.witness === undefined && config.witness !== undefined) {
      const late = await testWitness(
        { ...config.witness, url: urlAt(config, siteId(site)) },
        values["witness-ca"],
      )
      if (late !== undefined) print(`witness     WARNING: ${late}`)
    }
    if (admission.hasAlertsFile && !existsSync(defaultPaths.alerts))
      print({
        warning: `copy ${defaultPaths.alerts} from ${welcome.node}, or this node will not page its receivers`,
      })
    await disableHere(enabled)
    if (!admission.isNew) await stopRunningUnits(config, findSelf(config, name))
    print("")
    if (!(await startAgent(config, name, values)))
      print(`${name} is a node of cluster ${config.name}; start its agent: systemctl enable --now quorumbeat`)
    const inviter = { site: welcome.site, roundTrip: caller.roundTrip }
    for (const line of await suggestMetro(config, findSelf(config, name), inviter)) print(line)
    for (const line of nextSteps(config, site)) print(line)
    return exitStatus.done
  },
})

interface CheckOptions {
  readonly site: string | undefined
  readonly link: readonly string[]
  readonly wan: string | undefined
  readonly "witness-ca": string
  readonly "ignore-witness": boolean
}

/** Changes nothing. Returns the node that this machine would be. */
async function checkAll(
  caller: Caller,
  welcome: Welcome,
  { name, isRepeated }: { readonly name: string; readonly isRepeated: boolean },
  options: CheckOptions,
): Promise<{ readonly node: Omit<NewNode, "publicKey">; readonly fitness: Fitness | undefined }> {
  checkWelcome(welcome, name, isRepeated)
  const site = siteOf(welcome, options.site)
  const isKnown = isRepeated || welcome.isReplacement === true
  const addresses = await testedAddresses(caller, welcome, {
    site,
    links: options.link,
    wan: options.wan,
    isKnown,
  })
  if (site === (welcome.invitedTo ?? welcome.site)) await refuseOwnAddresses(name, welcome.virtualIps ?? [])
  const fault = welcome.witness && (await testWitness(welcome.witness, options["witness-ca"]))
  if (fault !== undefined) await judgeWitnessFault(fault, caller, welcome.node, options["ignore-witness"])
  const node = { name, site, ...addresses }
  if (welcome.hasPlans === true)
    return { node, fitness: await fitnessFor(await settledPlan(caller, node), name) }
  print(`machine     WARNING: not checked, because ${welcome.node} runs a release before 0.3.0`)
  return { node, fitness: undefined }
}

/** In ms. Enough for an agent to start, and for the votes and leases of a new cluster to expire. */
const settleTimeout = 60_000
const planInterval = 500

/** Waits until the cluster is ready for the node. After the timeout, the cluster may still accept it. */
async function settledPlan(caller: Caller, node: Omit<NewNode, "publicKey">): Promise<JoinPlan> {
  const seconds = settleTimeout / 1_000
  const mentioned = new Set<string>()
  const look = async (): Promise<JoinPlan> => {
    const plan = succeeded(await caller.plan(node))
    const { awaited } = plan
    if (awaited === undefined || mentioned.has(awaited)) return plan
    printProgress(`waiting for ${awaited}${mentioned.size === 0 ? `, for up to ${seconds} s` : ""}`)
    mentioned.add(awaited)
    return plan
  }
  const plan = await pollUntil(look, ({ awaited }) => awaited === undefined, settleTimeout, planInterval)
  if (plan.awaited !== undefined) print(`cluster     WARNING: waited ${seconds} s for ${plan.awaited}`)
  return plan
}

/** The token may have expired or be missing, because a cluster does not invite its own nodes. */
function hasJoined(
  token: string | undefined,
  values: { readonly config: string; readonly key: string; readonly node: string | undefined },
): boolean {
  if (!existsSync(values.config)) return false
  const config = readConfiguration(values.config)
  const self = findSelfInSetup(config, values)
  const read = token ? readToken(token) : undefined
  if (read?.kind === "error") throw usageFailure(read.error)
  if ((read?.value.cluster ?? config.name) !== config.name) return false
  if (fileWithKey(values.key, self.publicKey) === undefined) return false
  noteChange(false)
  noteNode(config, self)
  print(`${self.name} is already a node of cluster ${config.name}; nothing has changed`)
  return true
}

/** With a previous node's state, this node would inherit its votes or fail to start. */
function refuseOldFiles(paths: readonly string[]): void {
  const found = paths.filter((path) => existsSync(path))
  if (found.length === 0) return
  throw failure(
    `this machine already has cluster files: ${found.join(", ")}; if it has joined, it needs no second join, and \`quorumbeat status\` shows whether its agent runs. Move them away if it has left that cluster`,
  )
}

/** Only `invite` names a site, so that a typo here cannot add one. */
function siteOf({ invitedTo, site, sites, node }: Welcome, wanted: string | undefined): string {
  if (invitedTo === undefined) return wanted ?? site
  if (wanted !== undefined && wanted !== invitedTo)
    throw failure(
      `this invitation is for site ${invitedTo}: leave out --site, or run \`quorumbeat invite --site ${wanted}\` on ${node}`,
    )
  print(`site        ok: ${invitedTo}${sites.includes(invitedTo) ? "" : ", which is new"}`)
  return invitedTo
}

function invitationOf(text: string): Invitation {
  const token = valid(readToken(text))
  if (token.expires * 1_000 > wallNow()) return token
  throw failure(
    "the token has expired, or the clock of this machine is ahead; get a new one with `quorumbeat invite`",
  )
}

function checkWelcome(
  { program, versions, now, node, nodes, isReplacement }: Welcome,
  name: string,
  isRepeated: boolean,
): void {
  if (commonVersion(versions, protocolVersions) === undefined)
    throw failure(
      `${node} runs quorumbeat ${program} and this machine ${packageJson.version}, which are incompatible; install the same version`,
    )
  print(`versions    ok: ${packageJson.version} here, ${program} on ${node}`)
  if (nodes.includes(name) && !isRepeated)
    throw failure(
      `the cluster already has a node ${name}; choose another name with --node, or run ` +
        `\`quorumbeat invite --replace ${name}\` on ${node} if this machine replaces that node`,
    )
  const asNew = isReplacement ? `this machine replaces ${name}` : `${name} is free`
  print(`name        ok: ${isRepeated ? `${name} has the key of this machine` : asNew}`)
  const difference = Math.abs(wallNow() - now)
  // A node's first incarnation number comes from the clock (SPEC D3). One that is too low would look stale.
  if (now - wallNow() > clockBehindMax)
    throw failure(
      `the clock of this machine is ${Math.round((now - wallNow()) / 1_000)} s behind that of ${node}: set it, and repeat the command`,
    )
  print(
    difference <= clockDifferenceMax
      ? `clocks      ok: less than ${clockDifferenceMax / 1_000} s apart`
      : `clocks      WARNING: ${(difference / 1_000).toFixed(1)} s apart; start a time daemon on both machines`,
  )
}

/** Returns why this machine cannot use the witness, if it cannot. */
async function testWitness(
  { url, publicKey, authority }: NonNullable<Welcome["witness"]>,
  authorityFile: string,
): Promise<string | undefined> {
  if (existsSync(authorityFile)) trustAuthority(authorityFile)
  else if (authority !== undefined) trustCertificates([authority])
  const keys = await fetchWitnessKeys(url, publicKey)
  if (keys.kind === "error") return keys.error
  print(`witness     ok: this machine reaches ${url}`)
  return undefined
}

/** Refuses only if the fault is this machine's: a node must be able to join while the witness is down. */
async function judgeWitnessFault(
  fault: string,
  caller: Caller,
  node: string,
  isIgnored: boolean,
): Promise<void> {
  const there = isIgnored ? undefined : await caller.witness()
  if (there?.kind === "ok" && there.value.isReached)
    throw failure(
      `${node} reaches the witness, but this machine does not, so it could not take over alone: ${fault}. ` +
        "Correct this and repeat the command, or add --ignore-witness",
    )
  print(`witness     WARNING: ${fault}`)
}

function writeRingKeys({ ringKey, companions = {} }: Admission, ringKeyFile: string): void {
  const write = (path: string, key: string): void => {
    // What an interrupted command has left may be read-only.
    removeQuietly(`${path}.new`)
    replaceFileNow(path, `${key}\n`, { mode: 0o400, survives: "replacement" })
  }
  mkdirSync(dirname(ringKeyFile), { recursive: true })
  write(ringKeyFile, ringKey)
  for (const name of ringKeyCompanions) {
    const key = companions[name]
    if (key === undefined) removeQuietly(`${ringKeyFile}.${name}`)
    else write(`${ringKeyFile}.${name}`, key)
  }
}
