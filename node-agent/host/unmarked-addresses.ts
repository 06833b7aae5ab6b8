/**
 * Virtual IPs that an agent of a release before 0.3.0 left on the machine (SPEC G8.5). They have no mark, so
 * they would count as the machine's own, and pass the gate while another node runs the service.
 *
 * A starting agent removes them, before it replaces the two things that name them: that agent's gate and its
 * activation files. Neither counts after a reboot.
 */
import { addressText } from "../../protocol/configuration/address.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { isAddressOf, virtualIpsOf } from "../../protocol/configuration/reserved-addresses.ts"
import type { NodeId } from "../../protocol/units.ts"
import { isUnmarkedActivation } from "./control/activation-file.ts"
import { gateTable } from "./kernel/gate/rules.ts"
import { dropWaiting, holdersOf, removeAddress } from "./kernel/interface.ts"
import { type Native, NativeFailure } from "./kernel/native.ts"
import {
  attributesIn,
  attributesOf,
  dumpFlags,
  listIn,
  NetlinkSocket,
  netlinkMessage,
  netlinkNetfilter,
  requestFlag,
  textAttribute,
} from "./kernel/netlink.ts"

export interface UnmarkedOptions {
  readonly config: ClusterConfig
  readonly self: NodeId
  readonly runtimeDirectory: string
}

/** Throws `NativeFailure`. */
export function removeUnmarkedAddresses(native: Native, options: UnmarkedOptions): void {
  const { config, self, runtimeDirectory } = options
  const gate = formerGate(native)
  if (gate === "in-use") return
  const started = config.services.filter(({ name }) => isUnmarkedActivation(runtimeDirectory, name))
  const named = new Set([...gate, ...started.flatMap(virtualIpsOf).map(({ address }) => address)])
  const node = config.nodes.filter(({ id }) => id === self)
  const ips = config.services.flatMap(virtualIpsOf)
  for (const address of named) {
    if (isAddressOf(node, address)) continue
    for (const { on, prefix, origin } of holdersOf(native, address)) {
      const isPlaced = ips.some(
        (ip) => ip.address === address && ip.device === on.name && ip.prefix === prefix,
      )
      if (origin !== "plain" || (on.isLoopback && !isPlaced)) continue
      removeAddress(native, on, { address, prefix })
      dropWaiting(native, on, address)
    }
  }
}

/** linux/netfilter/nf_tables.h. Table and set are the first two attributes of each of these messages. */
const getTable = 0xa01
const getSet = 0xa0a
const getElements = 0xa0d
const inetHeader = Uint8Array.of(1, 0, 0, 0)
const tableOwner = 7
const elementList = 3
const elementKey = 1
const dataValue = 1

/** Only the gate of an agent that marks its addresses has this set. */
const newerSet = "tags4"

/** The addresses in the gate of an older release, or `in-use` if the agent of a gate still runs. */
function formerGate(native: Native): readonly string[] | "in-use" {
  const [table] = askGate(native, getTable, 0)
  if (table?.has(tableOwner) === true) return "in-use"
  if (table === undefined || askGate(native, getSet, 0, newerSet).length > 0) return []
  return ["gated4", "gated6"]
    .flatMap((set) => askGate(native, getElements, dumpFlags, set))
    .flatMap((message) => listIn(message.get(elementList) ?? new Uint8Array()))
    .flatMap(([, element]) => attributesIn(element).get(elementKey) ?? [])
    .flatMap((key) => attributesIn(key).get(dataValue) ?? [])
    .map(addressText)
}

/** No answer if the table or set is missing, or if this process cannot use nftables. */
function askGate(
  native: Native,
  type: number,
  flags: number,
  ...set: readonly string[]
): readonly ReadonlyMap<number, Uint8Array>[] {
  const names = [gateTable, ...set].map((name, index) => textAttribute(index + 1, name))
  let socket: NetlinkSocket | undefined
  try {
    socket = new NetlinkSocket(native, netlinkNetfilter)
    const answers = socket.ask(netlinkMessage(type, requestFlag | flags, [inetHeader, ...names]))
    return answers.map((answer) => attributesOf(answer, inetHeader.length))
  } catch (cause) {
    if (cause instanceof NativeFailure) return []
    throw cause
  } finally {
    socket?.close()
  }
}
