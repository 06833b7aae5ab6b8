/** `quorumbeat service add` and `remove`: configuration changes without editing the file by hand. */

import { existsSync } from "node:fs"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { appliesTo } from "../../../protocol/configuration/scope.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { readConfigText, readEditedText, sha256Hex } from "../../host/files/toml-file.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { exitStatus, failure, print, usageFailure, valid } from "../../host/output.ts"
import { mirrorOf } from "../../resources/directory/mirror-of.ts"
import { fetchConfiguration, fetchConfigurationText } from "../agent-client.ts"
import { applyText, type Consent } from "../config/apply.ts"
import { copiesOf } from "../config/preview/copies.ts"
import { unableNodes } from "../config/preview/preflight.ts"
import { withoutService } from "../config/text/cluster-text.ts"
import { type NewService, withService } from "../config/text/service-text.ts"
import { raisedTimingsLines, withTimingsForServices } from "../config/text/timings-text.ts"
import { readInput } from "../input.ts"
import { confirmed, hasTerminal } from "./action.ts"
import { Instances } from "./instances.ts"
import { removeWithMirror, removeWithReplicas } from "./release.ts"

/** `service add ip`. `name` defaults to a name derived from the address. */
export async function addAddress(
  address: string,
  given: string | undefined,
  { device, yes, "runtime-dir": runtimeDirectory }: AddressOptions,
): Promise<number> {
  const host = address.replace(/^[^=]*=/, "").replace(/[/,].*/, "")
  const name = given ?? `ip-${host.replaceAll(/[.:]+/g, "-")}`
  const { text, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  if (hasService(active, name)) throw usageFailure(`service ${name} already exists`)
  const service = { name, keys: {}, resources: addressResources([address], device, active) }
  const next = withTimingsForServices(withService(text, service, active.version + 1), active)
  const status = await applyFile(next, runtimeDirectory, async (findings) => {
    // Scripts may add an address before its network.
    const unable = unableNodes(findings, [name])
    if (unable.length > 0 && !yes && hasTerminal())
      await confirmed(`${unable.map((node) => node.name).join(", ")} cannot run ${name}`)
  })
  for (const line of raisedTimingsLines(active, valid(readEditedText(next)))) print(line)
  return status
}

interface AddressOptions {
  readonly device: string | undefined
  readonly yes: boolean
  readonly "runtime-dir": string
}

/** The resources for these arguments, each an address or a list for `placedAddresses`. */
export function addressResources(
  asked: readonly string[],
  device: string | undefined,
  active: ClusterConfig,
): NewService["resources"] {
  const addresses = asked.flatMap((address) =>
    address.includes("=")
      ? placedAddresses(address, active).map(({ key, names, ...placed }) => ({ ...placed, [key]: names }))
      : [{ address }],
  )
  const isNumbered = asked.length > 1 || asked.some((address) => address.includes("="))
  return addresses.map((address, index) => ({
    kind: "ip",
    name: isNumbered ? `address-${index + 1}` : "address",
    ...address,
    device,
  }))
}

interface PlacedAddress {
  readonly address: string
  readonly key: "sites" | "nodes"
  readonly names: readonly string[]
}

/** Reads `PLACE=ADDRESS,...`. Each node needs an address, its own or that of its site. */
function placedAddresses(list: string, { sites, nodes }: ClusterConfig): readonly PlacedAddress[] {
  const placed = new Map<string, PlacedAddress>()
  for (const entry of list.split(",")) {
    const [, place, address] = /^([^=]+)=([^=]+)$/.exec(entry) ?? []
    if (place === undefined || address === undefined)
      throw usageFailure(`found "${entry}", expected SITE=ADDRESS or NODE=ADDRESS`)
    const known: readonly string[] = [...sites, ...nodes].map(({ name }) => name)
    if (!known.includes(place))
      throw usageFailure(`there is no site or node ${place}: expected one of ${known.join(", ")}`)
    const key = known.indexOf(place) < sites.length ? "sites" : "nodes"
    const id = `${key} ${address}`
    placed.set(id, { address, key, names: [...(placed.get(id)?.names ?? []), place] })
  }
  const all = [...placed.values()]
  const without = nodes.filter((node) => !all.some(({ key, names }) => appliesTo({ [key]: names }, node)))
  if (without.length > 0)
    throw usageFailure(
      `no address for ${without.map(({ name }) => name).join(", ")}: give one for each site, or for each of its nodes`,
    )
  return all
}

export async function removeService(
  [name = ""]: readonly string[],
  runtimeDirectory: string,
): Promise<number> {
  const { text, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  if (!hasService(active, name)) throw usageFailure(`there is no service ${name}`)
  refuseReferenced(active, name)
  const remove = () => applyFile(withoutService(text, name, active.version + 1), runtimeDirectory)
  const look = () => copiesOf(name, { next: active, text }, runtimeDirectory)
  const { resources = [], replicas } = active.services.find((each) => each.name === name) ?? {}
  const instances = new Instances(name, runtimeDirectory)
  const mirror = mirrorOf({ resources })
  let status: number
  if (mirror !== undefined) status = await removeWithMirror(instances, remove, mirror)
  else status = await (replicas === true ? removeWithReplicas(instances, remove, look) : remove())
  const units = resources.flatMap((resource) => ("unit" in resource ? [resource.unit] : [])).join(" ")
  if (status === exitStatus.done && units !== "")
    print(
      `units that were disabled at boot stay disabled. To run them without the cluster, on ${mirror ? "the node with the data" : "one node"}: systemctl enable --now ${units}`,
    )
  const guarded = active.services.filter(({ proof }) => proof.kind === "watchdog").map((each) => each.name)
  if (status === exitStatus.done && guarded.join() === name)
    print(
      "the nodes keep their `watchdog` key, which no service needs now. To remove it: quorumbeat config apply FILE",
    )
  return status
}

/** Validating the edited file would fail too, but with positions in a text that the user never sees. */
export function refuseReferenced({ services }: ClusterConfig, name: string): void {
  const references = services.flatMap(({ name: other, after, onlyWith, antiAffinity }) =>
    Object.entries({ after, only_with: onlyWith, anti_affinity: antiAffinity })
      .filter(([, names]) => names?.some((each) => each === name))
      .map(([key]) => `${other} refers to it in ${key}`),
  )
  if (references.length > 0)
    throw usageFailure(
      `cannot remove service ${name}: ${references.join(", ")}. Remove the references from a copy of ${defaultPaths.config}, increase its version, then run quorumbeat config apply FILE --yes`,
    )
}

function hasService({ services, clones = [] }: ClusterConfig, name: string): boolean {
  return [...services, ...clones].some((each) => each.name === name)
}

/**
 * Editing an intermediate step would drop the remaining steps, including any service that they restore
 * (SPEC LC23).
 */
export function refuseUnfinished({ nextStep }: ClusterConfig): void {
  if (nextStep !== undefined)
    throw failure("a configuration change is unfinished: run quorumbeat config resume first")
}

/** Applies a changed text of this node's `cluster.toml`. */
export function applyFile(
  text: string,
  runtimeDirectory: string,
  confirm?: Consent["confirm"],
): Promise<number> {
  valid(readEditedText(text))
  return applyText({ text, file: defaultPaths.config, runtimeDirectory }, { yes: true, confirm })
}

/** In ms. The coordinator tries the next step of a change once a second. */
const laterStepsTimeout = 5_000

/**
 * The cluster applies the last steps of some changes by itself, for example just after a join. A command
 * that follows at once waits for them, and until what it sees `isReady`.
 */
async function afterLastStep<Seen extends { readonly active: ClusterConfig; readonly isBehind?: boolean }>(
  look: () => Promise<Seen>,
  isReady: (seen: Seen) => boolean = () => true,
): Promise<Seen> {
  const first = await look()
  if (first.active.nextStep === undefined && first.isBehind !== true) return first
  return waitingFor("the previous change to finish", () =>
    pollUntil(look, (seen) => seen.active.nextStep === undefined && isReady(seen), laterStepsTimeout),
  )
}

/** The active configuration, for a command that does not read the file. Throws if a change is stuck. */
export async function finishedConfiguration(runtimeDirectory: string): Promise<ClusterConfig> {
  const { active } = await afterLastStep(async () => ({ active: await fetchConfiguration(runtimeDirectory) }))
  refuseUnfinished(active)
  return active
}

/**
 * The text of the active configuration, which every node stores in its file. Throws if the file differs,
 * because it may hold changes that an operator wants to keep.
 */
export async function currentFile(
  runtimeDirectory: string,
  file: string = defaultPaths.config,
): Promise<{ readonly text: string; readonly active: ClusterConfig }> {
  const look = async () => {
    const active = await fetchConfiguration(runtimeDirectory)
    const text = existsSync(file) ? readInput(file) : await fetchConfigurationText(runtimeDirectory)
    const read = readConfigText(text, sha256Hex)
    const isSame = read.kind === "ok" && read.value.checksum === active.checksum
    // The agent stores the file a moment after the version has become active.
    return { text, active, isSame, isBehind: read.kind === "ok" && read.value.version < active.version }
  }
  const { text, active, isSame } = await afterLastStep(look, (seen) => seen.isSame)
  if (isSame) return { text, active }
  throw failure(
    `${file} differs from the active configuration; first apply it, or copy the file from another node`,
  )
}
