/**
 * Makes a service of each resource group. A group enters the draft only whole, and only if the draft still
 * passes `config check` with it.
 */
import { basename } from "node:path"
import { storageByName } from "../../../../protocol/configuration/storage.ts"
import { type BlockDevices, drbdDevice } from "../block-devices.ts"
import {
  type Draft,
  type DraftService,
  type LedgerEntry,
  Names,
  type Remark,
  remarkOf,
  type Table,
  withoutReview,
} from "../draft.ts"
import { draftText } from "../draft-text.ts"
import { mainResource } from "../purpose.ts"
import { errorOf, withinLimit } from "../validity.ts"
import { type Group, isAddress, type Member } from "./haresources.ts"
import { type Host, hostNamed } from "./nodes.ts"
import { isDrbd, type Scripts, scriptName, translated } from "./resources.ts"

export interface Surroundings {
  /** Without services. */
  readonly draft: Draft
  readonly hosts: readonly Host[]
  readonly scripts: Scripts
  /** Undefined if this machine is not one of the nodes. */
  readonly local: BlockDevices | undefined
  /** Keys of each service. */
  readonly placement: Table
  /** Whether a device or an operator confirms the loss of each node. */
  readonly isFenced: boolean
}

/** The earlier groups. A refused one has no service. */
type Earlier = ReadonlyMap<Group, DraftService | undefined>

export function servicesOf(
  groups: readonly Group[],
  surroundings: Surroundings,
): { readonly services: readonly DraftService[]; readonly ledger: readonly LedgerEntry[] } {
  const { draft, hosts, scripts, local, placement, isFenced } = surroundings
  const machineProof = isFenced ? "operator" : "watchdog"
  const names = new Names()
  const earlier = new Map<Group, DraftService | undefined>()
  const services: DraftService[] = []
  const ledger: LedgerEntry[] = []
  for (const group of groups) {
    const { file, line, members } = group
    const preferred = hostNamed(hosts, group.node)
    if (preferred === undefined || members.length === 0) {
      const reason = "expected a node of ha.cf and its resources; a line is continued by a \\ at its end"
      for (const number of new Set([line, ...members.map((member) => member.line)]))
        ledger.push({ verdict: "refused", file, line: number, setting: `line ${number}`, reason })
      continue
    }
    const name = names.take(purposeOf(members))
    const parts = members.map((member) => ({ ...member, ...translated(member, scripts) }))
    const resourceNames = new Names()
    const resources = parts
      .toSorted((a, b) => Number(isDrbd(b.script)) - Number(isDrbd(a.script)))
      .map((part) => ({ kind: part.keys.kind, name: resourceNames.take(nameOf(part)), ...part.keys }))
    const ties = tiesOf(group, earlier)
    const nodes = [...new Set([preferred, ...hosts])].map((host) => host.name)
    const replicas = members.some(({ script }) => isDrbd(script)) || undefined
    const withProof = (proof: string): DraftService => ({
      name,
      keys: { nodes, replicas, proof, ...placement, ...ties.keys },
      resources: withinLimit(resources),
    })
    const errorWith = (added: DraftService): string | undefined =>
      errorOf(draftText({ ...draft, services: [...services, added] }))
    const isGated = isGateEnough(members, local) && errorWith(withProof("gate")) === undefined
    const service = withProof(isGated ? "gate" : machineProof)
    const refusal = parts.some(({ remark }) => remark.verdict === "refused")
      ? "one of its resources is refused"
      : (whyUnsafe(members) ?? whyShared(service, services) ?? errorWith(service))
    earlier.set(group, refusal === undefined ? service : undefined)
    if (refusal === undefined) services.push(service)
    const accepted = [
      remarkOf("changed", withoutReview(`service ${name}, which prefers ${preferred.name}`)),
      failedStart,
      ...ties.remarks,
      ...storageRemarks(members, service, local),
    ]
    for (const remark of refusal === undefined ? accepted : [remarkOf("refused", refusal)])
      ledger.push({ ...remark, file, line, setting: `group ${name}` })
    for (const part of parts) {
      const isOmitted = refusal !== undefined && part.remark.verdict !== "refused"
      const remark = isOmitted ? remarkOf("lost", withoutReview(`${name} is not in the draft`)) : part.remark
      ledger.push({ ...remark, file, line: part.line, setting: `group ${name}: ${labelOf(part)}` })
    }
  }
  return { services, ledger }
}

const failedStart = remarkOf(
  "changed",
  "after a failed start, the cluster tries the other node and keeps retrying; Heartbeat left a group stopped that failed on its preferred node",
)

function labelOf({ script }: Member): string {
  return scriptName.test(script) ? script : "resource"
}

function purposeOf(members: readonly Member[]): string {
  // A mount point says more than the name of the disk below it.
  const mounts = members.filter(({ script }) => script === "Filesystem")
  const others = members.filter(({ script }) => !/^(killnfsd|LVSSyncDaemonSwap|datadisk)$/.test(script))
  const main = mainResource([...mounts, ...others], ({ script }) => script) ?? members[0]
  return main === undefined ? "" : nameOf(main)
}

function nameOf(member: Member): string {
  const {
    script,
    values: [first = "", second = ""],
  } = member
  if (isAddress(script)) return `ip-${/^[\da-f.:]*/i.exec(first)?.[0]}`
  if (script === "Filesystem" && second.startsWith("/")) return basename(second)
  return isDrbd(script) && scriptName.test(first) ? `drbd-${first}` : labelOf(member).replace(/\.sh$/, "")
}

/** Anything that keeps acting on a lost node, although the gate blocks its addresses. */
function isProgram({ script }: Member): boolean {
  return !isAddress(script) && !/^(MailTo|Delay|SendArp|IPsrcaddr)$/.test(script)
}

function isDisk({ script }: Member): boolean {
  if (script === "drbdlinks") return false
  return (
    isDrbd(script) || /^(ICP|LinuxSCSI|ServeRAID)$/.test(script) || storageByName(script) === "exclusive-disk"
  )
}

function hasAddress(members: readonly Member[]): boolean {
  return members.some(({ script }) => isAddress(script))
}

/** The gate does not cover the guests' own addresses. */
const hypervisors = /^(xen|libvirt|qemu|kvm|lx[cd]|(open)?vz|vserver|vmware|vbox)/i

function isGateEnough(members: readonly Member[], local: BlockDevices | undefined): boolean {
  if (!hasAddress(members)) return false
  if (!members.some(({ script }) => isDrbd(script))) return !members.some(isProgram)
  return !mayUseOtherStorage(members, local) && !members.some(({ script }) => hypervisors.test(script))
}

function mayUseOtherStorage(members: readonly Member[], local: BlockDevices | undefined): boolean {
  const resource = members.find(({ script }) => isDrbd(script))?.values[0] ?? ""
  return members.filter(isDisk).some(({ script, values: [device = "", , , options = ""] }) => {
    if (script === "LVM") return !local?.isVolumeGroupOn(device, resource)
    if (script !== "Filesystem") return !isDrbd(script)
    const isOnDrbd = drbdDevice.test(device) || local?.isDeviceOn(device, resource)
    return !isOnDrbd && !options.split(",").includes("bind")
  })
}

function storageRemarks(
  members: readonly Member[],
  { keys }: DraftService,
  local: BlockDevices | undefined,
): readonly Remark[] {
  if (!keys.replicas || !hasAddress(members)) return []
  if (keys.proof === "gate")
    return [
      remarkOf(
        "changed",
        "its programs are fenced only by DRBD and the gate, so they must not write anywhere else",
      ),
    ]
  const reason =
    "fenced like a service on a shared disk, because this machine does not show that its storage is on DRBD. " +
    "If it is, import again on the node that runs the group. It then gets the gate, which fails over faster"
  return mayUseOtherStorage(members, local) ? [remarkOf("changed", reason)] : []
}

/** The agent stops what it finds running on a standby, so two services would stop each other's program. */
function whyShared({ resources }: DraftService, others: readonly DraftService[]): string | undefined {
  const identityOf = ({ unit, agent, parameters }: Table): string => JSON.stringify([unit, agent, parameters])
  const taken = new Set(others.flatMap((other) => other.resources.map(identityOf)))
  const shared = resources
    .filter(({ unit, agent }) => unit || (agent && !/:(MailTo|Delay)$/.test(String(agent))))
    .find((resource) => taken.has(identityOf(resource)))
  return (
    shared &&
    `an earlier line has ${shared.name} too. If it may run on both nodes, remove it from these lines and start it at boot`
  )
}

function whyUnsafe(members: readonly Member[]): string | undefined {
  if (members.filter(({ script }) => isDrbd(script)).length < 2) return undefined
  return "a service has one DRBD resource; give each a line of its own, with its file system, before the line of the programs"
}

/**
 * Heartbeat moves all groups of a node together, and starts them in order. Some files rely on that, and have
 * the disk, the address and the program on different lines. Only complete groups are independent.
 */
function tiesOf(
  group: Group,
  earlier: Earlier,
): { readonly keys: Table; readonly remarks: readonly Remark[] } {
  const isComplete = ({ members }: Group): boolean => hasAddress(members) && members.some(isProgram)
  const hasDisk = ({ members }: Group): boolean => members.some(isDisk)
  const namesOf = (groups: readonly Group[]): readonly string[] =>
    groups.flatMap((other) => earlier.get(other)?.name ?? [])
  const siblings = [...earlier.keys()].filter(({ node }) => node.toLowerCase() === group.node.toLowerCase())
  const first = siblings.find((other) => earlier.get(other) !== undefined)
  const needed = siblings.filter(
    (other) => (other === first || hasDisk(other)) && !(isComplete(group) && isComplete(other)),
  )
  const followed = namesOf(needed)
  const hasProgram = group.members.some(isProgram)
  const lacksDisk = hasProgram && followed.length < needed.length
  const reasons = [
    lacksDisk && 'mode = "manual", because it may need the disk of a refused line',
    followed.length > 0 &&
      `runs only with ${followed.join(", ")}, because Heartbeat kept a node's lines together; if it is independent, delete \`only_with\` and \`after\``,
    followed.length === 0 &&
      first !== undefined &&
      "fails over on its own, but Heartbeat kept a node's lines together; if it needs another one, add `only_with` and `after`",
  ]
  const list = followed.length === 0 ? undefined : followed
  return {
    keys: { mode: lacksDisk ? "manual" : undefined, only_with: list, after: hasProgram ? list : undefined },
    remarks: reasons.flatMap((reason) => (reason ? remarkOf("changed", reason) : [])),
  }
}
