/** `quorumbeat init`: creates what a node of a new cluster needs, and prints what is left to do. */

import { existsSync, mkdirSync } from "node:fs"
import { hostname } from "node:os"
import { dirname } from "node:path"
import { isWildcard } from "../../../protocol/configuration/address.ts"
import { hazardWarnings } from "../../../protocol/configuration/checks/hazards.ts"
import { virtualIpsAt } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { createFileNow } from "../../host/files/replace.ts"
import { conflictsHere, hasAddress } from "../../host/kernel/machine-addresses.ts"
import { kinds } from "../../resources/kinds.ts"
import { exitStatus, print, usageFailure } from "../command.ts"
import type { Options, Values } from "../command-line/description.ts"
import { command } from "../command-line/parse.ts"
import { exampleConfig } from "../config/example.ts"
import { findSelf, readConfiguration } from "../config/this-node.ts"
import { configOption, defaultPaths, nodeOption } from "../paths.ts"
import { admitOne, inviteDefaults } from "./invite.ts"
import { createCluster } from "./new-cluster.ts"
import { prepareNodeKey, prepareRingKey, prepareState } from "./node-files.ts"
import { type Answers, askOnTerminal } from "./questions.ts"

const options = {
  ...configOption,
  ...nodeOption,
  key: { value: "FILE", default: defaultPaths.nodeKey, about: "key of this node" },
  "ring-key": { value: "FILE", default: defaultPaths.ringKey, about: "ring key shared by all nodes" },
  "new-ring-key": { about: "generate the ring key if it is missing" },
  "state-dir": { value: "DIR", default: defaultPaths.state, about: "state directory" },
} as const satisfies Options

export const init = command("init", {
  summary: "prepare this machine as a node of a new cluster",
  about: `Prepares this machine as a node of a NEW cluster. On a terminal, if none of the files below exist, it asks for the
  cluster's settings, sets up the first node, and prints the command for the second. Otherwise it creates whichever of these
  are missing, and changes nothing that exists:

  1. the key of this node, whose public key belongs in cluster.toml
  2. the ring key, only with --new-ring-key: generate it on the first node and copy it to the others
  3. an example cluster.toml: edit it, copy it to all nodes and run this command again
  4. the state directory, marked as new, because a new cluster has no earlier votes

Do NOT run this command on a node that has lost its state directory. Start its agent with an empty one instead. The agent
then does not vote until any vote that it may have cast has expired.`,
  options,
  examples: ["init --node a1 --new-ring-key"],
  exitStatus: "0 ready to start; 1 more steps are needed, as printed; 2 usage or configuration error.",
  async run({ values }) {
    if (mayAsk(values)) {
      const answers = await askOnTerminal()
      if (answers !== undefined) return beginCluster(answers, values)
    }
    const publicKey = prepareNodeKey(values.key)
    const hasRingKey = prepareRingKey(values["ring-key"], values["new-ring-key"])
    if (!existsSync(values.config)) {
      const name = values.node ?? hostname().split(".")[0] ?? "a1"
      mkdirSync(dirname(values.config), { recursive: true })
      createFileNow(values.config, exampleConfig(name, publicKey), 0o644)
      print(`${values.config}: example written; edit it, copy it to all nodes, then run this command again`)
      return exitStatus.failed
    }
    const config = readConfiguration(values.config)
    const self = findSelf(config, values.node)
    if (self.publicKey !== publicKey) {
      throw usageFailure(`${values.config}: node ${self.name} must have public_key = "${publicKey}"`)
    }
    // Only warnings, because the file may belong to a running cluster whose node is being set up again.
    for (const warning of [...hazardWarnings(config, kinds), ...(await addressWarnings(config, self))])
      print(`warning: ${warning}`)
    await prepareState(values["state-dir"], config, self)
    if (!hasRingKey) return exitStatus.failed
    print(
      `node ${self.name} of cluster ${config.name} is ready; start it with \`systemctl start quorumbeat\` or \`quorumbeat agent\``,
    )
    if (config.nodes.length === 1) print("to add the second node: quorumbeat invite")
    return exitStatus.done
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

/** Asks only on a terminal, and only if nothing is set up yet. */
function mayAsk(values: Values<typeof options>): boolean {
  const isTerminal = process.stdin.isTTY && process.stdout.isTTY
  return (
    isTerminal && !values["new-ring-key"] && !existsSync(values.config) && !existsSync(values["ring-key"])
  )
}

/** Sets up the first node, then waits for the second. */
async function beginCluster(answers: Answers, values: Values<typeof options>): Promise<number> {
  const name = values.node ?? hostname().split(".")[0] ?? "a1"
  const publicKey = prepareNodeKey(values.key)
  const changed = await createCluster(answers, { name, publicKey, configFile: values.config })
  prepareRingKey(values["ring-key"], true, true)
  const config = readConfiguration(values.config)
  const self = findSelf(config, name)
  await prepareState(values["state-dir"], config, self)
  return admitOne({
    self,
    configFile: values.config,
    ringKeyFile: values["ring-key"],
    runtimeDirectory: defaultPaths.runtime,
    ...inviteDefaults,
    changed,
  })
}
