/**
 * Finds other network namespaces whose traffic reaches the LAN without being routed by this node, and so
 * without passing the gate (SPEC GB8). The kernel lists a namespace's interfaces by its id, so this process
 * never enters one. Also finds the tap devices through which a virtual machine reaches the LAN in that way.
 */
import { readlinkSync } from "node:fs"
import { tryOr } from "../../../protocol/result.ts"
import { type Native, unlessRefused } from "../kernel/native.ts"
import {
  acknowledgeFlag,
  askRoute,
  attributesIn,
  attributesOf,
  dumpFlags,
  headerLength,
  netlinkMessage,
  numberAttribute,
  numberIn,
  requestFlag,
} from "../kernel/netlink.ts"
import { otherNetworks } from "./service-processes.ts"

export interface UngatedNetwork {
  readonly pids: readonly number[]
  /** The interface that leads to the LAN. Undefined if the kernel refuses to list the interfaces. */
  readonly device: string | undefined
}

interface Link {
  readonly name: string
  /** Empty for hardware and for `lo`. */
  readonly kind: string
  readonly isLoopback: boolean
  readonly index: number
  /** The index of the parent, or of the other end of a veth pair. */
  readonly parent: number
  /** The id of the parent's namespace, if that is another one. */
  readonly parentNetwork: number | undefined
  /** The index of its bridge, or 0. */
  readonly master: number
}

/** These kinds send directly through their parent. */
const stacked: readonly string[] = ["macvlan", "macvtap", "ipvlan", "ipvtap", "vlan"]
const hardware: readonly string[] = ["", "dsa", "ipoib"]
const uplinks: readonly string[] = [...hardware, ...stacked, "bond", "team"]

/** linux/rtnetlink.h, linux/if_link.h, linux/net_namespace.h and linux/if.h */
const requests = { getLink: 18, newId: 88, getId: 90 }
const ofLink = { header: 16, name: 3, parent: 5, master: 10, info: 18, parentNetwork: 37, target: 46 }
const ofId = { header: 4, id: 1, pid: 2 }
const kindAttribute = 1
const noId = 0xffffffff
const upFlag = 0x1
const loopbackFlag = 0x8

/** Services that search at the same time share one pass. */
let listing: Promise<readonly UngatedNetwork[]> | undefined

export function ungatedNetworks(native: Native): Promise<readonly UngatedNetwork[]> {
  listing ??= readNetworks(native).finally(() => {
    listing = undefined
  })
  return listing
}

async function readNetworks(native: Native): Promise<readonly UngatedNetwork[]> {
  const networks = await otherNetworks()
  if (networks.size === 0) return []
  const own = linksIn(native)
  return [...networks].flatMap(([network, pids]): readonly UngatedNetwork[] => {
    const isInside = (pid: number): boolean =>
      tryOr(() => readlinkSync(`/proc/${pid}/ns/net`), "") === network
    const pid = pids.find(isInside)
    if (pid === undefined) return []
    const id = unlessRefused(() => networkIdOf(native, pid))
    const links = id === undefined ? undefined : linksIn(native, id)
    if (own === undefined || links === undefined) return [{ pids, device: undefined }]
    const bridged = own.filter(
      (port) => port.kind === "veth" && port.parentNetwork === id && isBridgedToLan(port, own),
    )
    const direct = links.find((link) => isDirect(link) || bridged.some(({ parent }) => parent === link.index))
    return direct === undefined ? [] : [{ pids, device: direct.name }]
  })
}

export interface Tap {
  readonly name: string
  /** As `tapsOf` names it. */
  readonly handle: string
}

/** The tap devices of this namespace whose frames reach the LAN without being routed. */
export function directTaps(native: Native): readonly Tap[] {
  const own = linksIn(native) ?? []
  return own.flatMap((link): readonly Tap[] => {
    const { name, kind, index } = link
    if (kind === "macvtap" || kind === "ipvtap") return [{ name, handle: `/dev/tap${index}` }]
    return kind === "tun" && isBridgedToLan(link, own) ? [{ name, handle: name }] : []
  })
}

function isDirect({ kind, isLoopback, parentNetwork }: Link): boolean {
  return stacked.includes(kind) ? parentNetwork !== undefined : hardware.includes(kind) && !isLoopback
}

/** The bridge of a NAT network has no uplink among its ports. */
function isBridgedToLan({ master }: Link, all: readonly Link[]): boolean {
  return (
    all.some((link) => link.index === master && link.kind === "bridge") &&
    all.some((link) => link.master === master && uplinks.includes(link.kind))
  )
}

/** Has the kernel choose an id if the namespace has none yet. The id does not keep the namespace alive. */
function networkIdOf(native: Native, pid: number): number | undefined {
  const subject = [new Uint8Array(ofId.header), numberAttribute(ofId.pid, pid)]
  const assignment = [...subject, numberAttribute(ofId.id, noId)]
  unlessRefused(
    () => askRoute(native, netlinkMessage(requests.newId, requestFlag | acknowledgeFlag, assignment)),
    ["EEXIST"],
  )
  const [reply] = askRoute(native, netlinkMessage(requests.getId, requestFlag, subject))
  return reply && numberIn(attributesOf(reply, ofId.header).get(ofId.id))
}

/** The interfaces that are up, by default in this namespace. Undefined if the kernel refuses. */
function linksIn(native: Native, network?: number): readonly Link[] | undefined {
  const target = network === undefined ? [] : [numberAttribute(ofLink.target, network)]
  const payload = [new Uint8Array(ofLink.header), ...target]
  const question = netlinkMessage(requests.getLink, requestFlag | dumpFlags, payload)
  const replies = unlessRefused(() => askRoute(native, question)) ?? []
  // Every namespace has `lo`, so an empty dump is a refusal too.
  if (replies.length === 0) return undefined
  return replies.filter((reply) => (flagsOf(reply) & upFlag) !== 0).map(linkOf)
}

function linkOf(reply: Uint8Array): Link {
  const values = attributesOf(reply, ofLink.header)
  const parentNetwork = values.get(ofLink.parentNetwork)
  return {
    name: textIn(values.get(ofLink.name)),
    kind: textIn(attributesIn(values.get(ofLink.info) ?? new Uint8Array()).get(kindAttribute)),
    isLoopback: (flagsOf(reply) & loopbackFlag) !== 0,
    index: numberIn(reply.subarray(headerLength + 4, headerLength + 8)),
    parent: numberIn(values.get(ofLink.parent)),
    parentNetwork: parentNetwork && numberIn(parentNetwork),
    master: numberIn(values.get(ofLink.master)),
  }
}

const flagsOf = (reply: Uint8Array): number => numberIn(reply.subarray(headerLength + 8, headerLength + 12))
const textIn = (value: Uint8Array | undefined): string => Buffer.from(value?.subarray(0, -1) ?? []).toString()
