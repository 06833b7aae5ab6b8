/**
 * Commands: packets to the loopback interface that make a rule change a set (SPEC G2.2).
 *
 * An nftables transaction waits for those of other programs, makes their listings start again, and is
 * audited. A packet does none of that. Tables share no sets, so the `inet` table gets a command as a UDP
 * datagram, and the `arp` table as an ARP frame. A command is four bytes for its name, then its operands.
 */
import { addressBytes } from "../../../../protocol/configuration/address.ts"
import { int32, type Native, NativeFailure, type NativeFunction } from "../native.ts"
import { first } from "./address-rules.ts"
import * as nft from "./expressions.ts"
import { chain, type Table, types } from "./messages.ts"

const names = [
  ...(["renew", "revoke", "probe", "replica", "closed", "primary"] as const),
  ...(["drain4", "drain6", "admit4", "admit6", "quiet4", "quiet6"] as const),
  ...(["share", "detach"] as const),
]
export type CommandName = (typeof names)[number]
const nameLength = 4

export const command = (name: CommandName, operands: Uint8Array): Uint8Array =>
  Buffer.concat([nft.uint32(names.indexOf(name)), operands])

/** Only a privileged program can set a mark, or send a frame on `lo`. */
const mark = 0x5162
/** Unassigned, and privileged. */
const port = 4
/** Reserved for experiments (RFC 5494). */
const arpOperation = 24
const udpHeaderLength = 8
const arpHeaderLength = 28

/** Loads an operand. A rule does nothing if the operand lies beyond the end of the packet. */
export function operand({ family }: Table, offset: number, length: number): nft.Encoded {
  return family === "arp"
    ? nft.payload("network", arpHeaderLength + nameLength + offset, length)
    : nft.payload("transport", udpHeaderLength + nameLength + offset, length)
}

/**
 * Changes a set, with an operand as the key.
 *
 * `nft` 1.1 refuses to read back a rule that puts raw bytes into a set of times, addresses or ports (SPEC
 * G5.3). So the rule first loads a field of the right type, which is what `nft` lists as the key. Then it
 * overwrites that field with the operand, by a load that begins one register earlier.
 */
export function changeByOperand(
  table: Table,
  { type, offset = 0 }: { readonly type: 4 | 6 | "port" | "time"; readonly offset?: number },
  how: nft.SetOperation,
  set: string,
  timeout?: number,
): nft.Encoded {
  const key = operand(table, offset - registerLength, registerLength + types[type].length)
  return nft.rule(listedKey(table, type), key, nft.changeSet(how, set, timeout, registerLength))
}

const registerLength = 4

function listedKey({ family }: Table, type: 4 | 6 | "port" | "time"): nft.Encoded {
  if (type === "time") return nft.meta("time", registerLength)
  if (type === "port") return nft.rule(nft.isProtocol("udp"), nft.payload("transport", 2, 2, registerLength))
  if (family === "arp") return nft.arpAddress("daddr", registerLength)
  return nft.rule(nft.isVersion(type), nft.addressAt(type, "daddr", registerLength))
}

export function onCommand(table: Table, name: CommandName, ...actions: readonly nft.Encoded[]): nft.Encoded {
  return nft.rule(
    nft.is(operand(table, -nameLength, nameLength), ...nft.uint32(names.indexOf(name))),
    ...actions,
  )
}

/** Runs the rules for each command, before or after the gate. A rule drops what it has carried out. */
export function commandChains(
  table: Table,
  when: "before" | "after",
  rules: readonly nft.Encoded[],
): nft.Encoded {
  const isArp = table.family === "arp"
  const isCommand = isArp
    ? [nft.isLoopback("iif"), nft.is(nft.payload("network", 6, 2), 0, arpOperation)]
    : [
        nft.is(nft.meta("mark"), ...int32(mark)),
        nft.isLoopback("oif"),
        nft.is(nft.port("udp", "daddr"), 0, port),
      ]
  const name = `commands-${when}`
  const at = [isArp ? "input" : "output", when === "before" ? first - 1 : first + 1] as const
  return [
    ...chain(table, name, rules),
    ...chain(table, `${name}-hook`, [nft.rule(...isCommand, nft.jump(name))], at),
  ]
}

/** linux/socket.h, linux/in6.h, errno.h */
const families = { ipv4: 2, ipv6: 10, packet: 17 }
const datagramCloseOnExec = 2 | 0o2000000
const doNotWait = 0x40
const options = { mark: [1, 36], freeBind6: [41, 78] } as const
const notPermitted = 1

/** `struct sockaddr_in` or `struct sockaddr_in6`. */
function socketAddress(address: string, at: number): Uint8Array {
  const bytes = addressBytes(address)
  return bytes.length === 4
    ? Uint8Array.of(families.ipv4, 0, 0, at, ...bytes, ...new Uint8Array(8))
    : Uint8Array.of(families.ipv6, 0, 0, at, ...new Uint8Array(4), ...bytes, ...new Uint8Array(4))
}

/** `struct sockaddr_ll`: family, the protocol ARP, interface, and a MAC address of six zeros. */
const arpOnLoopback = Uint8Array.of(
  families.packet,
  0,
  8,
  6,
  ...int32(nft.loopbackIndex),
  0,
  0,
  0,
  6,
  ...new Uint8Array(8),
)
/** For Ethernet and IPv4, up to the target's address. */
const arpHeader = Uint8Array.of(0, 1, 8, 0, 6, 4, 0, arpOperation, ...new Uint8Array(16))
const noTarget = new Uint8Array(4)

/** Its methods throw `NativeFailure`. */
export class CommandSender {
  readonly #native: Native
  readonly #sendTo: NativeFunction
  readonly #destination = socketAddress("127.0.0.1", port)
  readonly #udp: number
  /** Opened on demand, because it needs CAP_NET_RAW. */
  #arp: number | undefined

  constructor(native: Native) {
    this.#native = native
    const parameters = ["int", "bytes", "size", "int", "bytes", "unsigned"] as const
    this.#sendTo = native.declare("sendto", "long", parameters, notPermitted)
    this.#udp = this.#socket("ipv4")
    try {
      this.#setOption(this.#udp, "mark", mark)
    } catch (cause) {
      this.close()
      throw cause
    }
  }

  /** Takes the port. Returns false if another agent has it, which shows even where tables have no owner. */
  claim(): boolean {
    try {
      this.#bind(this.#udp, this.#destination)
      return true
    } catch (cause) {
      // Commands also work from another port, and the first of them finds a loopback interface that is down.
      if (cause instanceof NativeFailure) return cause.code !== "EADDRINUSE"
      throw cause
    }
  }

  /** The hook runs inside the call, so the error for a dropped datagram is the acknowledgement. */
  send(bytes: Uint8Array): void {
    if (this.#send(this.#udp, bytes, this.#destination) !== -1)
      throw new Error("the gate's rules do not receive the agent's packets")
  }

  /** The kernel may carry this command out after the call has returned. */
  sendArp(bytes: Uint8Array, target: Uint8Array = noTarget): void {
    this.#arp ??= this.#socket("packet")
    this.#send(this.#arp, Buffer.concat([arpHeader, target, bytes]), arpOnLoopback)
  }

  /** An IPv6 source need not be an address of this machine. */
  sendFrom(source: string, bytes: Uint8Array): void {
    const isIpv6 = source.includes(":")
    const socket = this.#socket(isIpv6 ? "ipv6" : "ipv4")
    try {
      this.#setOption(socket, "mark", mark)
      if (isIpv6) this.#setOption(socket, "freeBind6", 1)
      this.#bind(socket, socketAddress(source, 0))
      this.#send(socket, bytes, isIpv6 ? socketAddress("::1", port) : this.#destination)
    } finally {
      this.#close(socket)
    }
  }

  close(): void {
    this.#close(this.#udp)
    if (this.#arp !== undefined) this.#close(this.#arp)
  }

  #send(socket: number, bytes: Uint8Array, to: Uint8Array): number {
    return this.#sendTo(socket, bytes, bytes.length, doNotWait, to, to.length)
  }

  #socket(family: keyof typeof families): number {
    return this.#native.declare("socket", "int", ["int", "int", "int"])(
      families[family],
      datagramCloseOnExec,
      0,
    )
  }

  #setOption(socket: number, name: keyof typeof options, value: number): void {
    const set = this.#native.declare("setsockopt", "int", ["int", "int", "int", "bytes", "unsigned"])
    set(socket, ...options[name], int32(value), 4)
  }

  #bind(socket: number, address: Uint8Array): void {
    this.#native.declare("bind", "int", ["int", "bytes", "unsigned"])(socket, address, address.length)
  }

  #close(socket: number): void {
    this.#native.declare("close", "int", ["int"])(socket)
  }
}
