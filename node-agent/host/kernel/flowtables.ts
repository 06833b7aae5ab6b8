/** Lists nftables flowtables. They forward and translate packets before the gate's hooks (SPEC GB3). */
import { type Native, NativeFailure } from "./native.ts"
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
const nameAttribute = 2

/** Stays open, because closing a netfilter socket may wait for another program's transaction. */
let socket: NetlinkSocket | undefined

/** The names in all tables. Empty if nftables cannot be queried: such a node has no gate either (SPEC G6). */
export function flowtableNames(native: Native): readonly string[] {
  return readOnce("flowtables", () => {
    try {
      socket ??= new NetlinkSocket(native, netlinkNetfilter)
      const question = netlinkMessage(getFlowtable, requestFlag | dumpFlags, [new Uint8Array(familyHeader)])
      return socket.ask(question).map(nameIn)
    } catch (cause) {
      if (cause instanceof NativeFailure) return []
      throw cause
    }
  })
}

function nameIn(message: Uint8Array): string {
  return Buffer.from(attributesOf(message, familyHeader).get(nameAttribute)?.subarray(0, -1) ?? []).toString()
}
