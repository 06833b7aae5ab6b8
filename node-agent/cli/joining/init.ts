/** `quorumbeat init`: creates what a node of a new cluster needs, and prints what is left to do. */

import { existsSync, mkdirSync } from "node:fs"
import { hostname } from "node:os"
import { dirname } from "node:path"
import { isWildcard } from "../../../protocol/configuration/address.ts"
import { hazardWarnings } from "../../../protocol/configuration/checks/hazards.ts"
import { virtualIpsAt } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { shellWord } from "../../../protocol/printable.ts"
import { createFileNow } from "../../host/files/replace.ts"
import { conflictsHere, hasAddress } from "../../host/kernel/machine-addresses.ts"
import { exitStatus, print, usageFailure } from "../../host/output.ts"
import { unwatchedNode } from "../../host/witness/receivers.ts"
import { kinds } from "../../resources/kinds.ts"
import type { Options, Values } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { requireWritable } from "../command-line/system-errors.ts"
import { exampleConfig } from "../config/example.ts"
import { findSelf, findSelfInSetup, readConfiguration } from "../config/this-node.ts"
import { draftStart } from "../import/first-node.ts"
import { onTerminal } from "../interruption.ts"
import { hasTerminal } from "../operator/action.ts"
import { configOption, nodeOption } from "../paths.ts"
import { authorityOption } from "../witness/authority.ts"
import { invitationNote, readInvitation } from "../witness/invitation-input.ts"
import { locationOption } from "../witness/place.ts"
import { admitOne, inviteDefaults } from "./invite.ts"
import { suggestMetro } from "./metro-suggestion.ts"
import { createCluster, resumeCluster } from "./new-cluster.ts"
import { noteNode, prepareNodeKey, prepareRingKey, prepareState } from "./node-files.ts"
import { type Given, isNewCluster } from "./questions.ts"
import { startAgent } from "./start-agent.ts"

const options = {
  cluster: { value: "NAME", about: "name of the cluster (default: that of the invitation, or main)" },
  site: { value: "NAME", about: "name of this site (default main)" },
  link: { value: "ADDRESS", about: "address of this machine for the other nodes, if it has several" },
  ip: { value: "ADDRESS/PREFIX", about: "virtual IP, or none (the default)" },
  draft: {
    value: "FILE",
    about: "draft of `quorumbeat import`, which gives the names and addresses. Its services are added later",
  },
  witness: {
    value: "URL",
    about:
      "without INVITATION: address of the witness, or none (default: the one that `witness deploy` saved here, or none)",
  },
  "credential-file": { value: "FILE", about: "with --witness: its operator credential, which is not saved" },
  ...authorityOption,
  ...locationOption,
  yes: { about: "create a new cluster without asking, with defaults for the other settings" },
  "no-wait": { about: "do not wait for the second node; add it later with `quorumbeat invite`" },
  alone: { about: "like --no-wait, but on a terminal also start the agent, to watch a single machine" },
  ...configOption,
  ...nodeOption,
  key: { value: "FILE", default: defaultPaths.nodeKey, about: "key of this node" },
  "ring-key": { value: "FILE", default: defaultPaths.ringKey, about: "ring key shared by all nodes" },
  "new-ring-key": { about: "generate the ring key if it is missing" },
  "state-dir": { value: "DIR", default: defaultPaths.state, about: "state directory" },
} as const satisfies Options

type InitValues = Values<typeof options>

export const init = command("init", {
  summary: "prepare this machine as a node of a new cluster",
  changes: true,
  about: `Prepares this machine as a node of a NEW cluster. With INVITATION or an option that answers a question, or on a terminal if
none of the files below exist, it sets up the first node, prints the command for the second, and waits for it. On a terminal
it asks for the settings that no option gives; otherwise they have their defaults. On a terminal it also starts the agent
once the second node has joined. The command can be repeated.

In all other cases it creates whichever of these are missing, and changes nothing that exists:

  1. the key of this node, whose public key belongs in cluster.toml
  2. the ring key, only with --new-ring-key: generate it on the first node and copy it to the others
  3. an example cluster.toml: edit it, copy it to all nodes and run this command again
  4. the state directory, marked as new, because a new cluster has no earlier votes

Do NOT run this command on a node that has lost its state directory. Start its agent with an empty one instead. The agent
then does not vote until any vote that it may have cast has expired.`,
  words: ["[INVITATION]"],
  options,
  notes: invitationNote,
  examples: [
    "init -",
    "init invitation.txt --cluster office --site berlin --yes --no-wait",
    "init --node a1 --new-ring-key",
  ],
  exitStatus: "0 ready to start; 1 more steps are needed, as printed; 2 usage or configuration error.",
  async run({ words: [word], values }) {
    requireWritable(dirname(values.config), values["state-dir"])
    const given = await givenBy(word, values)
    if (isAnswered(word, values) || (mayAsk(values) && (await onTerminal(isNewCluster))))
      return beginCluster(given, values)
    const publicKey = prepareNodeKey(values.key)
    const hasRingKey = prepareRingKey(values["ring-key"], values["new-ring-key"])
    if (!existsSync(values.config)) {
      const name = values.node ?? hostname().split(".")[0] ?? "a1"
      mkdirSync(dirname(values.config), { recursive: true })
      createFileNow(values.config, exampleConfig(name, publicKey), 0o644)
      noteChange()
      print(`${values.config}: example written; edit it, copy it to all nodes, then run this command again`)
      return exitStatus.failed
    }
    const config = readConfiguration(values.config)
    const self = findSelfInSetup(config, values)
    noteNode(config, self)
    if (self.publicKey !== publicKey) {
      throw usageFailure(`${values.config}: node ${self.name} must have public_key = "${publicKey}"`)
    }
    // Only warnings, because the file may belong to a running cluster whose node is being set up again.
    for (const warning of [...hazardWarnings(config, kinds), ...(await addressWarnings(config, self))])
      print({ warning })
    await prepareState(values["state-dir"], config, self)
    if (!hasRingKey) return exitStatus.failed
    const status = ready(config, self)
    for (const line of await suggestMetro(config, self)) print(line)
    return status
  },
})

/** Warns about addresses that are missing on this machine, and about those that it should not have. */
async function addressWarnings(config: ClusterConfig, self: NodeConfig): Promise<readonly string[]> {
  const { name, site, links, wan, wanBind = wan } = self
  const bound = wanBind === undefined || isWildcard(wanBind) ? links : [...links, wanBind]
  const conflicts = await conflictsHere(virtualIpsAt(config, site, kinds))
  return [
    ...bound
      .filter(({ host }) => !hasAddress(host))
      .map(({ host }) => `${name} has ${host} in the file, but this machine does not have that address`),
    ...(conflicts.kind === "ok"
      ? conflicts.value.map((use) => `the virtual IP ${use}`)
      : [`virtual IPs were not checked on this machine: ${conflicts.error}`]),
  ]
}

/** Options that answer a question say that this is the first node of a new cluster. */
function isAnswered(word: string | undefined, values: InitValues): boolean {
  const { cluster, site, link, ip, draft, witness, yes, "no-wait": noWait } = values
  return (
    yes || noWait || values.alone || (word ?? cluster ?? site ?? link ?? ip ?? draft ?? witness) !== undefined
  )
}

/** Without options, asks only on a terminal, and only if nothing is set up yet. */
function mayAsk(values: InitValues): boolean {
  return (
    hasTerminal() && !values["new-ring-key"] && !existsSync(values.config) && !existsSync(values["ring-key"])
  )
}

async function givenBy(word: string | undefined, values: InitValues): Promise<Given> {
  const { cluster, site, link, ip, witness: url, "credential-file": credentialFile } = values
  if (word !== undefined && (url ?? credentialFile) !== undefined)
    throw usageFailure("an invitation cannot be combined with --witness or --credential-file")
  if ((url !== undefined && url !== "none") !== (credentialFile !== undefined))
    throw usageFailure("--witness URL and --credential-file FILE are needed together")
  const authorityFile = values["witness-ca"]
  const withOperator = url === undefined || credentialFile === undefined ? undefined : { url, credentialFile }
  const witness = word === undefined ? withOperator : { invitation: await readInvitation(word) }
  return {
    ...(cluster !== undefined && { cluster }),
    ...(site !== undefined && { site }),
    ...(link !== undefined && { link: link.replace(/^\[(.*)\]$/, "$1") }),
    ...(ip !== undefined && { address: ip === "none" ? undefined : ip }),
    ...((word ?? url) !== undefined && { witness: witness && { ...witness, authorityFile } }),
  }
}

/** Sets up the first node, then waits for the second. Repeating it completes an interrupted run. */
async function beginCluster(answers: Given, values: InitValues): Promise<number> {
  const draft = values.draft === undefined ? undefined : draftStart(values.draft, values.node, answers)
  const given = { ...answers, ...draft?.answers }
  const name = draft?.node ?? values.node ?? hostname().split(".")[0] ?? "a1"
  const { config: configFile, key: keyFile, location, "witness-ca": authorityFile } = values
  noteChange(!existsSync(configFile))
  const changed = existsSync(configFile)
    ? resumeCluster(given, configFile)
    : await createCluster(given, {
        name,
        keyFile,
        configFile,
        location,
        authorityFile,
        draft,
        mayAsk: hasTerminal() && !values.yes,
      })
  const config = readConfiguration(configFile)
  const self = findSelf(config, name)
  noteNode(config, self)
  // Such a node may have voted, so a missing state directory must not be marked as fresh.
  if (config.nodes.length > 1) {
    print(`node ${self.name} of cluster ${config.name} is already set up; nothing has changed`)
    return exitStatus.done
  }
  prepareRingKey(values["ring-key"], true, true)
  await prepareState(values["state-dir"], config, self)
  if (values.alone) return startAlone(config, self, values)
  if (values["no-wait"]) return ready(config, self)
  const files = { configFile, ringKeyFile: values["ring-key"], runtimeDirectory: defaultPaths.runtime }
  const status = await admitOne({
    self,
    ...files,
    ...inviteDefaults,
    changed,
    authorityFile,
    joinOptions: draft?.joinOptions,
  })
  const grown = readConfiguration(configFile)
  const isStarted = await startAgent(grown, self.name, values)
  if (!isStarted) print("start the agent on this node too: systemctl start quorumbeat")
  if (draft !== undefined)
    print(`when all nodes run, check them for the cut-over: quorumbeat import apply ${shellWord(draft.file)}`)
  else if (isStarted) print("add a service: quorumbeat service add NAME --ip ADDRESS/PREFIX --unit UNIT")
  for (const line of await suggestMetro(grown, self)) print(line)
  return status
}

async function startAlone(config: ClusterConfig, self: NodeConfig, values: InitValues): Promise<number> {
  const isStarted = await startAgent(config, self.name, values)
  const unwatched = unwatchedNode(config)
  if (unwatched !== undefined) print({ warning: `${unwatched.text}. Run ${unwatched.fix}` })
  else if (isStarted) print("to be paged when this machine dies: quorumbeat alerts add KIND URL")
  return isStarted ? exitStatus.done : ready(config, self)
}

function ready(config: ClusterConfig, self: NodeConfig): number {
  print(
    `node ${self.name} of cluster ${config.name} is ready; start it with \`systemctl start quorumbeat\` or \`quorumbeat agent\``,
  )
  if (config.nodes.length === 1) print("to add the second node: quorumbeat invite")
  return exitStatus.done
}
