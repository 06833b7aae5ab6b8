/**
 * Duplicate detection, announcements and competing claims for a virtual IP: ARP for IPv4 (RFC 5227),
 * neighbour discovery for IPv6 (RFC 4861, 4862).
 *
 * Packet sockets bypass the gate, so the caller checks the lease right before it announces. If this process
 * is paused in between, the announcement may be late. The new holder then receives it and announces the
 * address again.
 */

import { close } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { sameBytes } from "../../../protocol/bytes.ts"
import { addressBytes, addressText } from "../../../protocol/configuration/address.ts"
import { attempt } from "../../../protocol/result.ts"
import { filterSocket } from "../../host/datagrams/native-socket.ts"
import { decide, passAll, passNone, sentFrom } from "../../host/datagrams/socket-filter.ts"
import {
  addressEntries,
  allInterfaces,
  findInterface,
  type NetworkInterface,
} from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { unlessRefused } from "../../host/kernel/native.ts"
import {
  arpProtocol,
  Claims,
  familyPacket,
  icmpv6,
  linkLength,
  neighbourAdvertisement,
  rawQuiet,
  targetOption,
} from "./claims.ts"
import { interfaceSetting } from "./routing.ts"

/** linux/if_ether.h, linux/icmpv6.h */
const ipv4Protocol = 0x0800
const ipv6Protocol = 0x86dd
const neighbourSolicitation = 135
const routerFlag = 0x80
const overrideFlag = 0x20
const sourceOption = 1
const icmpv4 = 1
const echoRequest4 = 8
const echoRequest6 = 128

const arpRequest = 1
const arpReply = 2
const broadcast = Uint8Array.from({ length: 6 }, () => 0xff)
const nothing = new Uint8Array(6)
const unspecified = new Uint8Array(16)
const allNodes = addressBytes("ff02::1")

/** Sends for all addresses and interfaces, and stays open. With protocol 0 it receives nothing. */
let sender: number | undefined

export class Neighbours {
  readonly #native: Native
  #on: NetworkInterface
  readonly #address: Uint8Array
  readonly #sender: number
  readonly #claims: Claims

  /** Throws `NativeFailure`. */
  constructor(native: Native, on: NetworkInterface, address: string) {
    this.#native = native
    this.#on = on
    this.#address = addressBytes(address)
    sender ??= native.declare("socket", "int", ["int", "int", "int"])(familyPacket, rawQuiet, 0)
    this.#sender = sender
    this.#claims = new Claims(native, on.index, this.#address)
  }

  get on(): NetworkInterface {
    return this.#on
  }

  /** Takes a later reading of the same interface. */
  set on(later: NetworkInterface) {
    this.#on = later
  }

  /**
   * Reads the interface's hardware address, which changes when a bond changes its active port. Returns
   * whether it has changed or the carrier was lost. If the kernel does not answer, the last address is kept.
   */
  refresh(): boolean {
    const before = this.#on
    attempt(() => {
      this.#on = findInterface(this.#native, before.index) ?? before
    })
    return !isUnchanged(before, this.#on)
  }

  /** Asks whether another machine has the address, without a sender address of its own. */
  probe(): void {
    if (this.#address.length === 4) this.#sendArp(arpRequest, new Uint8Array(4), nothing)
    else this.#sendDiscovery(neighbourSolicitation, unspecified, solicitedNode(this.#address), noOption)
  }

  /** Asks for the address as the kernel would, from an address of this machine. */
  solicit(from: string): void {
    if (this.#address.length === 4) this.#sendArp(arpRequest, addressBytes(from), nothing)
    else
      this.#sendDiscovery(
        neighbourSolicitation,
        addressBytes(from),
        solicitedNode(this.#address),
        this.#linkLayer(sourceOption),
      )
  }

  /**
   * Pings the address at this hardware address, and returns whether nothing came from it for `timeout` ms.
   * `false` if the interface has no address to ping from. Throws `NativeFailure`.
   */
  async isSilent(hardware: string, timeout: number): Promise<boolean> {
    const address = this.#address
    const source = addressEntries(this.#native).find(
      ({ index, bytes, origin }) =>
        index === this.#on.index && bytes.length === address.length && origin !== "agent",
    )
    if (source === undefined) return false
    const to = Buffer.from(hardware.replaceAll(":", ""), "hex")
    const protocol = address.length === 4 ? ipv4Protocol : ipv6Protocol
    // A packet socket gets the answer before a firewall does, which has not seen the request.
    const listener = this.#native.declare("socket", "int", ["int", "int", "int"])(familyPacket, rawQuiet, 0)
    try {
      const isFromAddress = sentFrom({ host: addressText(address), port: 0 }, undefined)
      filterSocket(this.#native, listener, decide(isFromAddress, passAll, passNone))
      this.#bind(listener, protocol)
      this.#send(to, protocol, echoRequest(source.bytes, address))
      await sleep(timeout)
      return !this.#hasReceived(listener)
    } finally {
      // Closing a packet socket waits for all CPUs.
      close(listener, () => undefined)
    }
  }

  /** Each sends one frame, which tells all neighbours that the address is on this machine. */
  announcements(): readonly (() => void)[] {
    const address = this.#address
    if (address.length === 16)
      return [
        () => this.#sendDiscovery(neighbourAdvertisement, address, allNodes, this.#linkLayer(targetOption)),
      ]
    // Some systems only accept a request, others only a reply.
    return [
      () => this.#sendArp(arpRequest, address, nothing),
      () => this.#sendArp(arpReply, address, broadcast),
    ]
  }

  /** Linux answers ARP for an address on each of its interfaces in the network. */
  isOfThisMachine(hardware: string): boolean {
    let isFound = false
    attempt(() => {
      isFound = allInterfaces(this.#native).some((each) => hardwareText(each.hardwareAddress) === hardware)
    })
    return isFound
  }

  /** The hardware addresses of other machines that have claimed the address since the last call. */
  claimants(): readonly string[] {
    return this.#claims
      .take()
      .filter((claimant) => !sameBytes(claimant, this.#on.hardwareAddress))
      .map(hardwareText)
  }

  close(): void {
    this.#claims.close()
  }

  #bind(descriptor: number, protocol: number): void {
    const bind = this.#native.declare("bind", "int", ["int", "bytes", "unsigned"])
    bind(descriptor, this.#link(broadcast, protocol), linkLength)
  }

  #sendArp(operation: number, sender: Uint8Array, target: Uint8Array): void {
    const head = Uint8Array.of(0, 1, 0x08, 0x00, 6, 4, 0, operation)
    const own = this.#on.hardwareAddress
    this.#send(broadcast, arpProtocol, Buffer.concat([head, own, sender, target, this.#address]))
  }

  #sendDiscovery(type: number, source: Uint8Array, destination: Uint8Array, option: Uint8Array): void {
    const flags = type === neighbourAdvertisement ? this.#advertisementFlags() : 0
    const message = Buffer.concat([Uint8Array.of(type, 0, 0, 0, flags, 0, 0, 0), this.#address, option])
    const group = Uint8Array.of(0x33, 0x33, ...destination.subarray(12))
    this.#send(group, ipv6Protocol, icmpv6Packet(source, destination, message))
  }

  /** Without the router flag, hosts would drop the address as their default router (RFC 4861, 7.2.5). */
  #advertisementFlags(): number {
    return overrideFlag | (interfaceSetting("ipv6", this.#on.name, "forwarding") > 0 ? routerFlag : 0)
  }

  #linkLayer(option: number): Uint8Array {
    return Uint8Array.of(option, 1, ...this.#on.hardwareAddress)
  }

  /** Errors are ignored: a link that is down loses the frame, as a cut cable would. */
  #send(to: Uint8Array, protocol: number, payload: Uint8Array): void {
    const type = Uint8Array.of(protocol >> 8, protocol & 0xff)
    const frame = Buffer.concat([to, this.#on.hardwareAddress, type, payload])
    const send = this.#native.declare("sendto", "long", ["int", "bytes", "size", "int", "bytes", "unsigned"])
    unlessRefused(() => send(this.#sender, frame, frame.length, 0, this.#link(to, protocol), linkLength))
  }

  /** `struct sockaddr_ll`. */
  #link(to: Uint8Array, protocol: number): Uint8Array {
    const address = Buffer.alloc(linkLength)
    address.writeUInt16LE(familyPacket, 0)
    address.writeUInt16BE(protocol, 2)
    address.writeInt32LE(this.#on.index, 4)
    address.writeUInt8(6, 11)
    address.set(to, 12)
    return address
  }

  #hasReceived(descriptor: number): boolean {
    const receive = this.#native.declare("recv", "long", ["int", "bytes", "size", "int"])
    // The call fails if no frame is pending, or the link went down.
    return attempt(() => receive(descriptor, new Uint8Array(1), 1, 0)) === undefined
  }
}

/** Whether both readings show the same interface and hardware address, and no loss of carrier in between. */
export function isUnchanged(before: NetworkInterface, after: NetworkInterface): boolean {
  const isSame = before.index === after.index && sameBytes(before.hardwareAddress, after.hardwareAddress)
  return isSame && before.carrierChanges === after.carrierChanges
}

/** A solicitation without a source address carries no option. */
const noOption = new Uint8Array(0)

function solicitedNode(address: Uint8Array): Uint8Array {
  return Uint8Array.from([...addressBytes("ff02::1:ff00:0").subarray(0, 13), ...address.subarray(13)])
}

function echoRequest(source: Uint8Array, destination: Uint8Array): Uint8Array {
  const message = Buffer.from([source.length === 4 ? echoRequest4 : echoRequest6, 0, 0, 0, 0, 0, 0, 0])
  if (source.length === 16) return icmpv6Packet(source, destination, message)
  message.writeUInt16BE(checksum(message), 2)
  const header = Buffer.from([
    0x45,
    0,
    0,
    20 + message.length,
    0,
    0,
    0,
    0,
    1,
    icmpv4,
    0,
    0,
    ...source,
    ...destination,
  ])
  header.writeUInt16BE(checksum(header), 10)
  return Buffer.concat([header, message])
}

/** Fills in the checksum of `message`. */
function icmpv6Packet(source: Uint8Array, destination: Uint8Array, message: Buffer): Uint8Array {
  const pseudoHeader = [source, destination, Uint8Array.of(0, 0, 0, message.length, 0, 0, 0, icmpv6)]
  message.writeUInt16BE(checksum(Buffer.concat([...pseudoHeader, message])), 2)
  const header = Uint8Array.of(0x60, 0, 0, 0, 0, message.length, icmpv6, 255)
  return Buffer.concat([header, source, destination, message])
}

/** RFC 1071. */
function checksum(all: Buffer): number {
  let sum = 0
  for (let at = 0; at < all.length; at += 2) sum += all.readUInt16BE(at)
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16)
  return ~sum & 0xffff
}

function hardwareText(address: Uint8Array): string {
  return [...address].map((byte) => byte.toString(16).padStart(2, "0")).join(":")
}
