/** `quorumbeat witness`: runs a witness, registers a cluster with one, or trusts a new one. */

import { withFileName } from "../../../protocol/released-texts.ts"
import { exitStatus, failure, print, succeeded } from "../../host/output.ts"
import type { WitnessApi } from "../../host/witness/api.ts"
import { fetchKeyUse, otherKeyAt } from "../../host/witness/keys.ts"
import {
  fetchRegistered,
  isSuccessor,
  moveCluster,
  registerCluster,
} from "../../host/witness/registration.ts"
import { putRules, readRulesFile } from "../alerts/rules-file.ts"
import { action, type Options, type Show, type Values } from "../command-line/description.ts"
import { noteChange, noteFields } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { noteConfiguration } from "../config/apply.ts"
import { readConfiguration } from "../config/this-node.ts"
import { coreAction } from "../operator/action.ts"
import { accept } from "./accept.ts"
import { add } from "./add.ts"
import { accessOptions, findOperator, findWitness, findWitnessHere, witnessOptions } from "./client.ts"
import { deployAction } from "./deploy/deploy.ts"
import { invitationActions } from "./invitations.ts"
import { deleteAction } from "./leave.ts"
import { loginActions } from "./login.ts"
import { locationOption, warnOfPlace } from "./place.ts"
import { followKeyRotation } from "./saved.ts"
import { plainOptions, serveAction, servePlain } from "./serve.ts"

const placeOptions = {
  ...locationOption,
  jurisdiction: {
    value: "NAME",
    about: "fail unless the cluster's data stays in this jurisdiction, for example eu",
  },
} as const satisfies Options

const moveOptions = { ...witnessOptions, ...placeOptions } as const satisfies Options

const registerOptions = {
  ...accessOptions,
  ...placeOptions,
  ensure: { about: "succeed if the witness already has a later version, as after a live change" },
  alerts: { value: "FILE", about: "also replace the alert rules, as `quorumbeat alerts apply FILE` does" },
} as const satisfies Options

export const witness = command("witness", {
  summary: "deploy or run a witness, register or move a cluster, or trust a new witness",
  about: `Without an action, runs a witness on this machine with the given keys and plain HTTP, for use behind a TLS proxy.
\`quorumbeat witness serve\` needs neither.`,
  options: plainOptions,
  run: ({ values }) => servePlain(values),
  actions: {
    deploy: deployAction,
    serve: serveAction,
    ...invitationActions,
    ...loginActions,
    add,
    register: action({
      summary: "register a new or changed cluster with the witness",
      changes: true,
      options: registerOptions,
      examples: [
        "witness register",
        "witness register --config new.toml --credential-file operator.credential",
      ],
      run: ({ values, isJson }) => register(values, isJson),
    }),
    move: action({
      summary:
        "recreate the witness of the cluster in another region, with all its data and without downtime",
      changes: true,
      options: moveOptions,
      run: ({ values, show }) => move(values, show),
    }),
    "key-status": action({
      summary: "show which clusters still need the old key of the witness, during a key rotation",
      options: accessOptions,
      exitStatus: "0 none does; 1 some do, or the request failed; 2 usage error.",
      run: ({ values }) => showKeyStatus(values),
    }),
    delete: deleteAction,
    accept,
    reclaim: coreAction({
      summary:
        "make the witness accept this node again after a copy of its machine has contacted it. " +
        "First make sure that no other copy is running",
      risk: () => "if another copy of this node is still running, services will run twice",
      command: () => ({ kind: "witness-reclaim" }),
    }),
  },
})

async function register(values: Values<typeof registerOptions>, isJson: boolean): Promise<number> {
  const place = { location: values.location, jurisdiction: values.jurisdiction }
  const config = readConfiguration(values.config)
  const api = await findWitness(config, values)
  const rules =
    values.alerts === undefined ? undefined : { path: values.alerts, text: readRulesFile(values.alerts) }
  await refuseOtherWitness(api, config.witness?.publicKey)
  const before = isJson || values.ensure ? await fetchRegistered(api) : undefined
  if (values.ensure && before !== undefined && isSuccessor(before, config)) {
    if (rules !== undefined) await applyRules(api, rules)
    noteChange(false)
    noteFields({ cluster: config.name, version: before.version, checksum: before.checksum })
    print(`the witness already has version ${before.version} of cluster ${config.name}`)
    return exitStatus.done
  }
  const answer = succeeded(await registerCluster(api, config, place))
  noteChange(before?.checksum !== config.checksum)
  noteConfiguration(config)
  if (rules !== undefined) await applyRules(api, rules)
  print(answer)
  warnOfPlace(answer, place)
  return exitStatus.done
}

/** The nodes would trust none of its replies. */
async function refuseOtherWitness(api: WitnessApi, wanted: string | undefined): Promise<void> {
  const other = wanted && (await otherKeyAt(api.localUrl ?? api.url, wanted, api.publicKey ?? wanted))
  if (other)
    throw failure(
      `another witness answers at ${api.url}: expected the key ${wanted}, found ${other}. ` +
        "To use it, run `quorumbeat witness add INVITATION --replace` on a node",
    )
}

async function move(values: Values<typeof moveOptions>, show: Show): Promise<number> {
  const place = { location: values.location, jurisdiction: values.jurisdiction }
  const moved = succeeded(await moveCluster(await findWitnessHere(values), place))
  show(moved, () => JSON.stringify(moved))
  return exitStatus.done
}

async function showKeyStatus(values: Values<typeof accessOptions>): Promise<number> {
  const operator = findOperator(values)
  const { keys, clusters } = succeeded(
    await fetchKeyUse(operator.localUrl ?? operator.url, operator.credential, operator.publicKey),
  )
  const [previous, next] = keys
  if (next === undefined) {
    print(`the witness has one key, ${previous}`)
    return exitStatus.done
  }
  await followKeyRotation(operator.url)
  print(`old key  ${previous}\nnext key ${next}`)
  for (const { cluster, nodes, receivers } of clusters) {
    if (nodes.length > 0) print(`${cluster}: the old key is still needed for ${nodes.join(", ")}`)
    if (receivers)
      print(`${cluster}: the old key still encrypts the secrets of its alert receivers; set a RECEIVER_KEY`)
  }
  if (clusters.length > 0) {
    print("a node may still be listed for five minutes after it has switched to the next key")
    return exitStatus.failed
  }
  print("no cluster needs the old key any more: replace it with the next key")
  return exitStatus.done
}

async function applyRules(
  api: WitnessApi,
  { path, text }: { readonly path: string; readonly text: string },
): Promise<void> {
  const applied = await putRules(api, text)
  if (applied.kind === "error") {
    throw failure(
      `the cluster is registered, but its alert rules were not applied: ${withFileName(applied.error, path)}`,
    )
  }
}
