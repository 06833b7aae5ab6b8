/** The interfaces that carry the ring. */
import { datagramBytesMax } from "../../../../protocol/frames/frame.ts"
import { asRoot, type Check, type Finding, fail, faultsOr, pass, unknown, warn } from "../check.ts"
import type { Machine } from "../machine.ts"
import { deviceTowards, withoutZone } from "../paths.ts"

const names = ({ interfaces }: Machine): readonly string[] => [...new Set(interfaces.map(({ name }) => name))]

const readNumber = ({ read }: Machine, name: string, file: string): number | undefined => {
  const text = read(`/sys/class/net/${name}/${file}`)
  return text === undefined || !/^-?\d+$/.test(text) ? undefined : Number(text)
}

/** The interfaces of the ring links, without that of the WAN. */
function linkNames({ node, interfaces }: Machine): readonly string[] {
  const used = interfaces.filter(
    ({ address }) => node?.self.links.some((link) => withoutZone(link) === address) ?? true,
  )
  return [...new Set(used.map(({ name }) => name))]
}

/** The interfaces below a VLAN, bond or bridge, or the interface itself. */
function portsOf(machine: Machine, name: string): readonly string[] {
  const lower = machine.list(`/sys/class/net/${name}`).filter((file) => file.startsWith("lower_"))
  return lower.length === 0 ? [name] : lower.flatMap((file) => portsOf(machine, file.slice("lower_".length)))
}

/** Size of the IPv6 and UDP headers. */
const headers = 48

/** A higher rate of damaged or missed packets is not normal for a good cable. */
const errorShareMax = 1e-5

/** Not `rx_dropped` and `tx_dropped`: they also count unknown protocols, and sends without a carrier. */
const errorCounters = ["rx_errors", "tx_errors", "rx_missed_errors", "collisions"]

/** More carrier changes than maintenance on switches and cables would explain. */
const carrierChangesMax = 10

export const interfaceChecks: readonly Check[] = [
  {
    id: "ring-address",
    why: "An agent cannot use a link whose address this machine does not have.",
    find: ({ node, interfaces }) => {
      if (node === undefined) return []
      const missing = node.self.links.filter(
        ({ host }) => !interfaces.some(({ address }) => address === host.split("%")[0]),
      )
      const faults = missing.map(({ host }) =>
        fail(`no interface has ${host}`, `ip address show; add ${host}, or change this node's links`),
      )
      return faultsOr(faults, interfaces.map(({ name, address }) => `${address} on ${name}`).join(", "))
    },
  },
  {
    id: "separate-links",
    why: "Links on one interface fail together, so they give no redundancy.",
    find: (machine) => {
      const links = machine.node?.self.links.length ?? 0
      if (links < 2) return []
      const used = [...new Set(linkNames(machine).flatMap((name) => portsOf(machine, name)))]
      return used.length >= links
        ? [pass(`${links} links on ${used.join(", ")}`)]
        : [warn(`${links} links use only ${used.join(", ")}`, "give each link its own interface and switch")]
    },
  },
  {
    id: "link-speed",
    why: "Half duplex and slow interfaces delay heartbeats behind other packets.",
    find: (machine) =>
      names(machine).flatMap((name): readonly Finding[] => {
        const speed = readNumber(machine, name, "speed")
        if (speed === undefined || speed <= 0) return []
        const duplex = machine.read(`/sys/class/net/${name}/duplex`) ?? "unknown"
        const found = `${name}: ${speed} Mb/s, ${duplex} duplex`
        const isSlow = speed < 100 || duplex === "half"
        if (!isSlow && duplex === "unknown") return [unknown(found, `ethtool ${name}`)]
        return [
          isSlow ? fail(found, `ethtool ${name}; check cable, switch port and autonegotiation`) : pass(found),
        ]
      }),
  },
  {
    id: "wi-fi",
    why: "Wi-Fi can stall for seconds, and every stall changes the membership.",
    find: (machine) =>
      names(machine).flatMap((name) => {
        const files = machine.list(`/sys/class/net/${name}`)
        if (files.length === 0) return []
        const isWireless = files.includes("wireless") || files.includes("phy80211")
        return isWireless
          ? [fail(`${name} is a Wi-Fi interface`, "connect the nodes by cable, or add a wired link")]
          : [pass(`${name} is not a Wi-Fi interface`)]
      }),
  },
  {
    id: "mtu",
    why: `The ring sends datagrams of up to ${datagramBytesMax} bytes. With a smaller MTU they are dropped or fragmented.`,
    find: (machine) =>
      names(machine).flatMap((name) => {
        const mtu = readNumber(machine, name, "mtu")
        if (mtu === undefined) return [unknown(`the MTU of ${name} cannot be read`, `ip link show ${name}`)]
        return mtu < datagramBytesMax + headers
          ? [fail(`${name}: MTU ${mtu}`, `ip link set ${name} mtu 1500`)]
          : [pass(`${name}: MTU ${mtu}`)]
      }),
  },
  {
    id: "queue-length",
    why: "In a long queue, heartbeats wait behind bulk traffic such as backups.",
    find: (machine) =>
      names(machine).flatMap((name) => {
        const length = readNumber(machine, name, "tx_queue_len")
        if (length === undefined) return []
        return length > 2_000
          ? [warn(`${name}: ${length} packets`, `ip link set ${name} txqueuelen 1000`)]
          : [pass(`${name}: ${length} packets`)]
      }),
  },
  {
    id: "interface-errors",
    why: "Damaged packets are lost heartbeats. The cause is a cable, a connector or a transceiver.",
    find: (machine) =>
      names(machine).flatMap((name) => {
        const count = (counter: string): number => readNumber(machine, name, `statistics/${counter}`) ?? 0
        const packets = count("rx_packets") + count("tx_packets")
        if (packets === 0) return []
        const seen = errorCounters.filter((counter) => count(counter) > 0)
        const errors = seen.reduce((sum, counter) => sum + count(counter), 0)
        const found = `${name}: ${errors} of ${packets} packets (${seen.join(", ") || "no errors"})`
        return errors / packets > errorShareMax && errors > 10
          ? [warn(found, `ethtool -S ${name}; replace the cable, then try another switch port`)]
          : [pass(found)]
      }),
  },
  {
    id: "carrier-changes",
    why: "An interface that loses its carrier takes its link out of the ring each time.",
    find: (machine) =>
      names(machine).flatMap((name) => {
        const changes = readNumber(machine, name, "carrier_changes")
        if (changes === undefined) return []
        const found = `${name}: ${changes} since boot`
        return changes >= carrierChangesMax
          ? [warn(found, `journalctl -k | grep ${name}; check cable, transceiver and switch`)]
          : [pass(found)]
      }),
  },
  {
    id: "optical-power",
    why: "A transceiver that receives too little light loses packets first, and then the link.",
    find: async (machine) => {
      // Virtual interfaces have no device or no speed.
      const physical = names(machine).filter(
        (name) =>
          machine.list(`/sys/class/net/${name}`).includes("device") &&
          (readNumber(machine, name, "speed") ?? 0) > 0,
      )
      if (physical.length > 0 && !machine.isRoot) return [unknown("only root can read transceivers", asRoot)]
      if (physical.length > 0 && (await machine.ask("ethtool", "--version")) === undefined)
        return [unknown("ethtool is not installed", "install ethtool")]
      const all = await Promise.all(
        names(machine).map(async (name) => opticalPower(name, await machine.ask("ethtool", "-m", name))),
      )
      return all.flat()
    },
  },
  {
    id: "shared-with-storage",
    why: "Heavy backup or storage traffic starves heartbeats on the same interface.",
    find: async (machine) => {
      const mounts = (machine.read("/proc/mounts") ?? "").split("\n")
      const servers = mounts.flatMap((line) => {
        const server = /^\S+ \S+ (?:nfs4?|cifs|ceph) .*\baddr=([^, ]+)/.exec(line)?.[1]
        return server === undefined ? [] : [server]
      })
      if (servers.length === 0 || machine.interfaces.length === 0) return []
      const devices = await Promise.all(servers.map((server) => deviceTowards(machine, server)))
      const unrouted = servers[devices.indexOf(undefined)]
      if (unrouted !== undefined)
        return [unknown(`found no route to ${unrouted}`, `ip route get ${unrouted}`)]
      const used = linkNames(machine)
      if (used.length === 0) return []
      return used.every((name) => devices.includes(name))
        ? [warn(`${used.join(", ")} also carries network file systems`, "add a link on another interface")]
        : [pass("at least one link carries no network file system")]
    },
  },
]

/** Limits in dBm for transceivers that report none. */
const darkest = -25
const brightest = -10

/** Reads `ethtool -m`. An interface without a transceiver yields no finding. */
function opticalPower(name: string, text: string | undefined): readonly Finding[] {
  const value = (pattern: RegExp): number | undefined => {
    const found = pattern.exec(text ?? "")?.[1]
    return found === undefined ? undefined : Number(found.replace("inf", "Infinity"))
  }
  const power = value(
    /(?:Receiver signal average optical power|Rcvr signal avg optical power).*\/\s*(-?[\d.]+|-inf) dBm/,
  )
  if (power === undefined) return []
  const low = value(/Laser rx power low alarm threshold.*\/\s*(-?[\d.]+) dBm/)
  const high = value(/Laser rx power high alarm threshold.*\/\s*(-?[\d.]+) dBm/)
  const [from, to] = low === undefined || high === undefined ? [darkest, brightest] : [low, high]
  const found = `${name}: ${power} dBm received, expected ${from} to ${to} dBm`
  if (power < from)
    return [fail(found, "clean the connectors, then replace the fibre and the transceiver at the other end")]
  return power > to ? [warn(found, "add an attenuator to the fibre")] : [pass(found)]
}
