/** The network in a guest, and one packet for each way to use a virtual IP. Each direction is observed on its own. */
import { execFileSync } from "node:child_process"
import { createSocket, type Socket } from "node:dgram"
import { once } from "node:events"
import { openSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { type Native, wouldBlock } from "../../../node-agent/host/kernel/native.ts"

export const node = "10.9.0.1"
export const virtual = { ipv4: "10.9.0.50", ipv6: "fd00:9::50" } as const
const client = { ipv4: "10.9.0.2", ipv6: "fd00:9::2", mac: "02:00:00:00:00:02", index: 9 } as const
const nodeMac = "02:00:00:00:00:01"
export const container = "10.9.1.2"
const port = 7000
/** The firewall forwards this port to the container. */
export const publishedPort = 8000

/** Returns the output. Throws with the error output if a command fails. */
export function shell(script: string): string {
  return execFileSync("sh", ["-ec", script], { encoding: "utf8", stdio: "pipe" }).trim()
}

/** Neighbours are static, so that closed ARP cannot hide an open address. */
const network = `
sysctl -w net.ipv4.ip_forward=1 net.ipv4.ip_nonlocal_bind=1 net.ipv6.ip_nonlocal_bind=1
ip link set lo up
ip netns add client
ip netns add container
ip -n client link add eth0 index ${client.index} address ${client.mac} type veth peer name eth0 address ${nodeMac} netns 1
ip link add eth1 type veth peer name eth0 netns container
ip address add ${node}/24 dev eth0
ip address add fd00:9::1/64 dev eth0 nodad
ip address add 10.9.1.1/24 dev eth1
ip link set eth0 up
ip link set eth1 up
ip -n container address add ${container}/24 dev eth0
ip -n container link set eth0 up
ip -n container route add default via 10.9.1.1
ip -n client address add ${client.ipv4}/24 dev eth0
ip -n client address add ${client.ipv6}/64 dev eth0 nodad
ip -n client link set eth0 up
for each in ${virtual.ipv4} ${virtual.ipv6}; do ip -n client neighbour add $each lladdr ${nodeMac} dev eth0; done
for each in ${client.ipv4} ${client.ipv6}; do ip neighbour add $each lladdr ${client.mac} dev eth0; done
`

export interface Sample {
  readonly passed: readonly string[]
  readonly dropped: readonly string[]
}

/** Creates the network. The result sends the packets, and throws if the node's own address is blocked. */
export async function createTraffic(native: Native): Promise<() => Promise<Sample>> {
  shell(network)
  const arrived = new Set<string>()
  const bound = async (address: string, at = port): Promise<Socket> => {
    const socket = createSocket(address.includes(":") ? "udp6" : "udp4", (bytes) =>
      arrived.add(String(bytes)),
    )
    await once(socket.bind(at, address), "listening")
    return socket
  }
  // A socket stays in the namespace in which it was created.
  const enter = (namespace: string): number =>
    native.declare("setns", "int", ["int", "int"])(openSync(namespace, "r"), 0)
  enter("/run/netns/client")
  const [client4, client6, arp] = [await bound(client.ipv4), await bound(client.ipv6), arpClient(native)]
  enter("/run/netns/container")
  await bound(container, publishedPort)
  const inside = await bound(container, publishedPort + 1)
  enter("/proc/1/ns/net")
  const paths: Readonly<Record<string, readonly [Socket, string, number]>> = {
    "IPv4 in": [client4, virtual.ipv4, port],
    "IPv4 out": [await bound(virtual.ipv4), client.ipv4, port],
    "IPv6 in": [client6, virtual.ipv6, port],
    "IPv6 out": [await bound(virtual.ipv6), client.ipv6, port],
    DNAT: [client4, virtual.ipv4, publishedPort],
    "local DNAT": [await bound(node), virtual.ipv4, publishedPort],
    SNAT: [inside, client.ipv4, port],
  }
  const names = [...Object.keys(paths), "ARP"]
  return async () => {
    arrived.clear()
    // A send fails if the gate drops the packet.
    for (const [name, [from, to, at]] of Object.entries(paths)) from.send(name, at, to, () => undefined)
    arp.ask()
    client4.send("control", port, node)
    for (let waited = 0; !arrived.has("control"); waited += 1) {
      if (waited === 1_000) throw new Error("the node's own address is blocked")
      await sleep(2)
    }
    await sleep(2)
    if (arp.isAnswered()) arrived.add("ARP")
    return {
      passed: names.filter((name) => arrived.has(name)),
      dropped: names.filter((name) => !arrived.has(name)),
    }
  }
}

/** Asks for the virtual IP on a packet socket (RFC 826, packet(7)). */
function arpClient(native: Native): { ask(): void; isAnswered(): boolean } {
  const [packetFamily, nonBlockingDatagrams, arpInNetworkOrder] = [17, 0x802, 0x0608]
  const socket = native.declare("socket", "int", ["int", "int", "int"])(
    packetFamily,
    nonBlockingDatagrams,
    arpInNetworkOrder,
  )
  const send = native.declare("sendto", "long", ["int", "bytes", "size", "int", "bytes", "unsigned"])
  const receive = native.declare("recv", "long", ["int", "bytes", "size", "int"], wouldBlock)
  const hex = (text: string): Buffer => Buffer.from(text.replace(/[ :]/g, ""), "hex")
  const octets = (address: string): Buffer => Buffer.from(address.split(".").map(Number))
  const broadcast = hex(`1100 0806 0${client.index}000000 0000 00 06 ffffffffffff0000`)
  const request = Buffer.concat([
    hex(`0001 0800 06 04 0001 ${client.mac}`),
    octets(client.ipv4),
    Buffer.alloc(6),
    octets(virtual.ipv4),
  ])
  const reply = Buffer.concat([hex(`0002 ${nodeMac}`), octets(virtual.ipv4)])
  const isAnswered = (): boolean => {
    const bytes = Buffer.alloc(request.length)
    let isFound = false
    while (receive(socket, bytes, bytes.length, 0) > 0) isFound ||= bytes.includes(reply)
    return isFound
  }
  return {
    isAnswered,
    ask() {
      // Discards earlier announcements.
      isAnswered()
      send(socket, request, request.length, 0, broadcast, broadcast.length)
    },
  }
}
