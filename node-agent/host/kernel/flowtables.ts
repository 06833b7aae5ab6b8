/** Lists nftables tables and flowtables. Flowtables forward packets before the gate's hooks (SPEC GB3). */
import { type Native, unlessRefused } from "./native.ts"
import {
  attributesOf,
  dumpFlags,
  NetlinkSocket,
  netlinkMessage,
  netlinkNetfilter,
  requestFlag,
} from "./netlink.ts"
import { readOnce } from "./readings.ts"

/** `struct nfgenmsg`, and values of linux/netfilter/nf_tables.h. */
const familyHeader = 4
const getFlowtable = (10 << 8) | 23
const getTable = (10 << 8) | 1
const tableAttribute = 1
const nameAttribute = 2

/** Stays open, because closing a netfilter socket may wait for another program's transaction. */
let socket: NetlinkSocket | undefined

/** The names in all tables. Empty if nftables cannot be queried: such a node has no gate either (SPEC G6). */
export function flowtableNames(native: Native): readonly string[] {
  return readOnce("flowtables", () => namesOf(native, getFlowtable, nameAttribute) ?? [])
}

/** Undefined if nftables cannot be queried. */
export function tableNames(native: Native): readonly string[] | undefined {
  return namesOf(native, getTable, tableAttribute)
}

function namesOf(native: Native, type: number, attribute: number): readonly string[] | undefined {
  return unlessRefused(() => {
    socket ??= new NetlinkSocket(native, netlinkNetfilter)
    return socket
      .ask(netlinkMessage(type, requestFlag | dumpFlags, [new Uint8Array(familyHeader)]))
      .map((message) =>
        Buffer.from(attributesOf(message, familyHeader).get(attribute)?.subarray(0, -1) ?? []).toString(),
      )
  })
}
