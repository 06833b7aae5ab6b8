/** `quorumbeat invite`: lets one more node join this cluster, with a single-use token. */

import { randomBytes } from "node:crypto"
import { existsSync } from "node:fs"
import packageJson from "../../../package.json" with { type: "json" }
import { urlAt } from "../../../protocol/configuration/change/change.ts"
import { virtualIpsAt } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { invitePort } from "../../../protocol/configuration/ports.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { oneLine } from "../../../protocol/printable.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { siteId } from "../../../protocol/units.ts"
import { protocolVersions } from "../../../protocol/version.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { type CodeKeys, readCode } from "../../host/joining/code.ts"
import type { NewNode } from "../../host/joining/new-node.ts"
import { type Host, JoinServer, tokenIdentity } from "../../host/joining/server.ts"
import { writeToken } from "../../host/joining/token.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { CommandFailure, exitStatus, failure, print, usageFailure } from "../../host/output.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { kinds } from "../../resources/kinds.ts"
import { agentOption, Forbidden, fetchStatus } from "../agent-client.ts"
import { noteChange, noteFields } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { noteConfiguration } from "../config/apply.ts"
import { findSelf, readConfiguration } from "../config/this-node.ts"
import { onInterruption } from "../interruption.ts"
import { confirmed } from "../operator/action.ts"
import { configOption, nodeOption } from "../paths.ts"
import { authorityOption, authorityText, trustAuthority } from "../witness/authority.ts"
import { savedOnNode } from "../witness/saved.ts"
import { type ClusterFiles, NewCluster, RunningCluster } from "./clusters.ts"
import { CodeEntry, canType } from "./code-entry.ts"
import { registerSaved } from "./new-cluster.ts"
import { Paths } from "./paths.ts"
import { refusalOfReplacement } from "./replacement.ts"
import { hasSite, nextSteps, planLines, refusalOfNewSite, similarSite, wantedWans } from "./site-checks.ts"

export const inviteDefaults = { port: invitePort, minutes: 30 } as const

const tokenWarning = "keep the token secret: it admits one machine, which then has root on all nodes"

export const invite = command("invite", {
  summary: "let one more node join this cluster",
  changes: true,
  about: `Lets one more node join this cluster: prints the command to run there, and waits until the node has joined. The command
contains a single-use token. The nodes authenticate each other with it, and the ring key is sent encrypted. Whoever
uses the token first becomes a node, and so has root on all nodes.

If nothing can be copied to the new machine, run \`quorumbeat join\` there without a token, and pass its CODE here. The
machines then find each other if they are on the same network.

With --site, the new node belongs to that site. If the site is new, the nodes get their WAN addresses, and the path to each
of them is tested first. No service stops, and none moves there before \`quorumbeat ticket extend\`.

With --replace, the new machine takes over the name, addresses and votes of a node that is down. The old machine must
never start again with its current disk.

If an agent is running here, the node is added to the running cluster. Otherwise this must be the only node of a new cluster.`,
  words: ["[CODE]"],
  options: {
    ...configOption,
    ...nodeOption,
    "ring-key": { value: "FILE", default: defaultPaths.ringKey, about: "ring key shared by all nodes" },
    port: {
      value: "N",
      range: [1, 65_535],
      default: String(inviteDefaults.port),
      about: "TCP port for the new node, open only while this command runs",
    },
    minutes: {
      value: "N",
      range: [1, 1_440],
      default: String(inviteDefaults.minutes),
      about: "time until the token expires",
    },
    site: {
      value: "SITE",
      about: "site of the new node, which is added if it is new (default: this node's site)",
    },
    wan: {
      value: "NODE=ADDRESS",
      multiple: true,
      about:
        "with a new site: address at which it reaches an existing node (default: that of the node's first link)",
    },
    replace: {
      value: "NODE",
      about: "the new machine replaces the lost machine of this node",
    },
    yes: {
      about:
        "with --replace: confirm that the lost machine is off; with --site: create the site even if another has a similar name",
    },
    "token-file": {
      value: "FILE",
      about:
        "for scripts: write the token to this file instead of printing it, and delete the file at the end",
    },
    ...authorityOption,
    ...agentOption,
  },
  examples: ["invite", "invite --site south"],
  exitStatus: "0 a node has joined; 1 none has, with the reason; 2 usage or configuration error.",
  async run({ words: [code], values }) {
    const keys = code === undefined ? undefined : readCode(code)
    if (keys?.kind === "error") throw usageFailure(keys.error)
    if (values.site !== undefined && values.replace !== undefined)
      throw usageFailure("--site cannot be used with --replace, because the node keeps its site")
    if (values.site === undefined && values.wan.length > 0)
      throw usageFailure("--wan can only be used with --site SITE")
    if (code !== undefined && values["token-file"] !== undefined)
      throw usageFailure("--token-file cannot be used with CODE")
    const config = readConfiguration(values.config)
    const self = findSelf(config, values.node)
    const similar = values.site === undefined ? undefined : similarSite(config, values.site)
    if (similar !== undefined && !values.yes)
      await confirmed(`this adds a new site ${values.site}, although the cluster has a site ${similar}`)
    if (values.replace !== undefined) await confirmReplacement(values.replace, values)
    else if (values.yes && values.site === undefined)
      throw usageFailure("--yes can only be used with --replace NODE or --site SITE")
    return admitOne({
      self,
      configFile: values.config,
      ringKeyFile: values["ring-key"],
      runtimeDirectory: values["runtime-dir"],
      replaced: values.replace,
      site: values.site,
      wans: values.wan,
      port: values.port,
      minutes: values.minutes,
      changed: (next) => registerSaved(next, values.config),
      code: keys?.value,
      tokenFile: values["token-file"],
      authorityFile: values["witness-ca"],
    })
  },
})

async function confirmReplacement(
  name: string,
  { "runtime-dir": runtimeDirectory, yes }: { readonly "runtime-dir": string; readonly yes: boolean },
): Promise<void> {
  const refusal = refusalOfReplacement(name, (await fetchStatus(runtimeDirectory)).status)
  if (refusal !== undefined) throw failure(refusal)
  if (!yes)
    await confirmed(`if the old machine of ${name} is still running or starts again, services may run twice`)
}

export interface Invite extends ClusterFiles {
  readonly port: number
  readonly minutes: number
  /** The site of the new node, if it is not the inviting node's. */
  readonly site?: string | undefined
  /** `NODE=ADDRESS`, for existing nodes if the site is new. */
  readonly wans?: readonly string[]
  /** The code of the machine to admit. Without it, a token is printed. */
  readonly code?: CodeKeys | undefined
  readonly tokenFile?: string | undefined
  /** Printed after the token, if a draft says which node comes next. */
  readonly joinOptions?: string | undefined
  /** The witness's private CA, if it is not in the default file. */
  readonly authorityFile?: string | undefined
}

/** Resolves when a node has joined. */
export async function admitOne(invite: Invite): Promise<number> {
  const { self, port, minutes, code, replaced, tokenFile } = invite
  const options = (invite.wans ?? []).map((each) => ` --wan ${each}`)
  const [place, again] =
    replaced === undefined
      ? invite.site === undefined
        ? ["the next node", "quorumbeat invite"]
        : [`the new node at ${invite.site}`, `quorumbeat invite --site ${invite.site}${options.join("")}`]
      : [`the new machine of ${replaced}`, `quorumbeat invite --replace ${replaced}`]
  const isRunning = await doesAgentRun(invite.runtimeDirectory)
  const cluster = isRunning ? new RunningCluster(invite) : new NewCluster(invite)
  let config = await cluster.configuration()
  const [link] = self.links
  if (link === undefined) throw usageFailure(`node ${self.name} has no link`)
  const witnessAuthority = authorityText(invite.authorityFile)
  trustAuthority(invite.authorityFile)
  const witnessCredential = savedOnNode(config, invite.configFile)?.credential
  const hasAlertsFile = existsSync(defaultPaths.alerts)
  const site = invite.site ?? self.site
  const paths = new Paths({ self, site, runtimeDirectory: isRunning ? invite.runtimeDirectory : undefined })
  await prepareSite(invite, config, paths, isRunning)
  // A machine at another site reaches this node only at its WAN address.
  const { wan = link, wanBind = wan } = site === self.site ? {} : (paths.wans.get(self.name) ?? self)
  await cluster.open()
  const secret = new Uint8Array(randomBytes(32))
  const expires = Math.ceil(wallNow() / 1_000) + minutes * 60
  const token = writeToken({ cluster: config.name, host: wan.host, port, expires, secret })
  return new Promise((resolve, reject) => {
    const end = (finish: () => void): void => {
      clearTimeout(timer)
      cluster.close()
      entry?.close()
      joinServer.close()
      removeToken?.()
      finish()
    }
    const host: Host = {
      welcome: () => ({
        program: packageJson.version,
        versions: { ...protocolVersions, min: config.newestKey?.since ?? protocolVersions.min },
        keys: Object.fromEntries(config.nodes.map(({ name, publicKey }) => [name, publicKey])),
        nodes: config.nodes.map(({ name }) => name).filter((name) => name !== replaced),
        sites: config.sites.map(({ name }) => name),
        node: self.name,
        site: self.site,
        ring: link,
        links: self.links,
        virtualIps: virtualIpsAt(config, site, kinds).map(({ address, device }) => ({
          address,
          device,
        })),
        isReplacement: replaced !== undefined,
        invitedTo: site,
        paths: replaced === undefined ? paths.list(config) : [],
        witness: config.witness && {
          ...config.witness,
          url: urlAt(config, siteId(site)),
          authority: witnessAuthority,
        },
      }),
      reachesWitness: async () =>
        (await fetchWitnessKeys(urlAt(config, self.site), config.witness?.publicKey)).kind === "ok",
      arrived: () => cluster.arrived(),
      testPath: (index, to) => paths.test(config, index, to),
      bound: (name, address) => print(`${oneLine(name).slice(0, 63)} at ${address} is using the invitation`),
      plan: (node) => cluster.plan(node, paths.wans),
      admit: async (node: NewNode) => {
        if (node.site !== site && replaced === undefined)
          return err(`this invitation is for site ${site}: install the same version on both machines`)
        const admitted = await cluster.admit(node, paths.wans)
        // The machine may be interrupted and come again, and must then find its own key in the welcome.
        const next = admitted.kind === "ok" ? readEditedText(admitted.value.configuration) : admitted
        if (next.kind === "ok") config = next.value
        return admitted.kind === "ok"
          ? ok({ ...admitted.value, witnessAuthority, witnessCredential, hasAlertsFile })
          : admitted
      },
    }
    let removeToken: (() => void) | undefined
    let entry: CodeEntry | undefined
    const joinServer = new JoinServer(host, (name) =>
      end(() => {
        noteChange()
        noteConfiguration(config)
        noteFields({ joined: name })
        print(`${name} has joined`)
        for (const line of nextSteps(config, site)) print(line)
        resolve(exitStatus.done)
      }),
    )
    const timer = setTimeout(() => {
      const message = `no node has joined in time; run \`${again}\` for another token`
      end(() => reject(failure(message)))
    }, minutes * 60_000)
    joinServer.open({ host: wanBind.host, port }).then(
      () => {
        entry = new CodeEntry(joinServer, { host: wan.host, port })
        if (code !== undefined) return entry.admit(code)
        joinServer.know(tokenIdentity, secret)
        if (tokenFile !== undefined) {
          const written = writeTokenFile(tokenFile, token)
          if (written.kind === "error") return end(() => reject(failure(written.error)))
          const cancel = onInterruption(() => removeQuietly(tokenFile))
          removeToken = () => {
            cancel()
            removeQuietly(tokenFile)
          }
          print(tokenWarning)
          return print(`${tokenFile}: has the token for ${place}; waiting for up to ${minutes} minutes`)
        }
        const words = invite.joinOptions === undefined ? token : `${token} ${invite.joinOptions}`
        print(`\nrun this on ${place}, within ${minutes} minutes:\n\n  quorumbeat join ${words}\n`)
        print(`${tokenWarning}\n`)
        if (canType()) print("or run `quorumbeat join` there, and enter the code that it shows here\n")
        print(`waiting for it; press Ctrl-C to cancel, and run \`${again}\` for another token`)
      },
      (cause) => end(() => reject(failure(`port ${port}: ${reasonOf(cause)}`))),
    )
  })
}

/** The file appears complete, and only when the token works. */
function writeTokenFile(path: string, token: string): Result<undefined, string> {
  try {
    // A leftover file would keep its mode.
    removeQuietly(`${path}.new`)
    replaceFileNow(path, `${token}\n`, { mode: 0o600, survives: "nothing" })
    return ok(undefined)
  } catch (cause) {
    return err(`${path}: ${reasonOf(cause)}`)
  }
}

/** Fails early if the site cannot be added, and says what adding it does. */
async function prepareSite(
  { site, wans = [], runtimeDirectory }: Invite,
  config: ClusterConfig,
  paths: Paths,
  isRunning: boolean,
): Promise<void> {
  if (site === undefined) return
  const wanted = wantedWans(config, wans)
  if (hasSite(config, site)) return print(`site ${site} exists, and gets one more node`)
  const refusal = isRunning ? refusalOfNewSite((await fetchStatus(runtimeDirectory)).status) : undefined
  if (refusal !== undefined) throw failure(refusal)
  for (const line of planLines(config, site)) print(line)
  await paths.prepare(config, wanted)
}

async function doesAgentRun(runtimeDirectory: string): Promise<boolean> {
  try {
    await fetchStatus(runtimeDirectory)
    return true
  } catch (cause) {
    const isAway = cause instanceof CommandFailure && cause.status === exitStatus.unreachable
    if (isAway && !(cause instanceof Forbidden)) return false
    throw cause
  }
}
