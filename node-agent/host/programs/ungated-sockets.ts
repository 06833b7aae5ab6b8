/**
 * Finds sockets that the gate cannot close among the processes of a service (SPEC GB2). Packet and XDP
 * sockets bypass netfilter. A DHCP server on the wildcard address answers from the node's own address.
 */
import { attempt } from "../../../protocol/result.ts"
import type { Native } from "../kernel/native.ts"
import { readOptional } from "../kernel/optional-files.ts"
import { readOnce } from "../kernel/readings.ts"
import { listProcesses, markedIn, type ProcessMarks, socketsOf } from "./service-processes.ts"

/** The sockets of all programs in this network namespace. */
export interface UngatedSockets {
  /** Inodes. */
  readonly packet: readonly string[]
  readonly dhcp: readonly string[]
  /** /proc only counts these. */
  readonly xdp: number
}

export interface SocketUser {
  readonly program: string
  readonly socket: keyof UngatedSockets
}

export const socketNames = { packet: "a packet socket", xdp: "an XDP socket", dhcp: "a DHCP server socket" }

/** Ports 67 and 547 on the wildcard address, as /proc prints them. */
const dhcpServer = /^0+:(0043|0223)$/

/** These send a few ARP frames and exit. Scripts and OCF agents leave them in the background. */
const announcers: readonly string[] = ["arping", "send_arp"]

export function ungatedSockets(): UngatedSockets {
  return readOnce("ungated sockets", () => ({
    packet: rowsOf("packet").flatMap((row) => row[8] ?? []),
    dhcp: [...rowsOf("udp"), ...rowsOf("udp6")]
      .filter((row) => dhcpServer.test(row[1] ?? ""))
      .flatMap((row) => row[9] ?? []),
    xdp: Number(rowsOf("protocols").find(([name]) => name === "XDP")?.[2] ?? 0),
  }))
}

function rowsOf(table: string): readonly (readonly string[])[] {
  // The kernel may have no sockets of this family.
  const lines = readOptional(`/proc/net/${table}`, "latin1")?.split("\n") ?? []
  return lines.slice(1, -1).map((line) => line.trim().split(/ +/))
}

/** Leaves out this process's sockets. Returns `undefined` if no others exist. */
export async function ofOtherProcesses(sockets: UngatedSockets): Promise<UngatedSockets | undefined> {
  const own = new Set((await socketsOf(process.pid)).values())
  const packet = sockets.packet.filter((inode) => !own.has(inode))
  return sockets.xdp + sockets.dhcp.length + packet.length === 0 ? undefined : { ...sockets, packet }
}

export async function findSocketUser(
  native: Native,
  sockets: UngatedSockets,
  marks: ProcessMarks,
): Promise<SocketUser | undefined> {
  for (const { pid, name: program } of markedIn(await listProcesses(), marks)) {
    if (announcers.includes(program)) continue
    for (const [path, inode] of await socketsOf(pid)) {
      if (sockets.packet.includes(inode)) return { program, socket: "packet" }
      if (sockets.dhcp.includes(inode)) return { program, socket: "dhcp" }
      if (sockets.xdp > 0 && isXdp(native, path)) return { program, socket: "xdp" }
    }
  }
  return undefined
}

function isXdp(native: Native, path: string): boolean {
  const name = Buffer.alloc(32)
  const getxattr = native.declare("getxattr", "long", ["bytes", "bytes", "bytes", "long"])
  attempt(() => getxattr(Buffer.from(`${path}\0`), Buffer.from("system.sockprotoname\0"), name, name.length))
  return name.toString("latin1").startsWith("XDP\0")
}
