/** The networks that this machine is on, with the address that reaches all machines on each. */
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os"
import { join } from "node:path"
import { addressBytes } from "../../../../protocol/configuration/address.ts"
import { listOptional, readOptional } from "../../kernel/optional-files.ts"
import { discoveryGroup } from "./messages.ts"

export interface Network {
  readonly device: string
  readonly family: "udp4" | "udp6"
  /** This machine's address on the network. An IPv6 address includes the device. */
  readonly address: string
  readonly all: string
}

type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>

/** Lists each IPv4 network with a broadcast address and each IPv6 link-local network once. */
export function networksIn(interfaces: Interfaces = networkInterfaces()): readonly Network[] {
  const found = Object.entries(interfaces).flatMap(([device, addresses = []]) =>
    addresses.flatMap((each): readonly Network[] => {
      if (each.internal) return []
      if (each.family === "IPv6")
        return each.address.startsWith("fe80:")
          ? [
              {
                device,
                family: "udp6",
                address: `${each.address}%${device}`,
                all: `${discoveryGroup}%${device}`,
              },
            ]
          : []
      const all = broadcastOf(each)
      return all === undefined ? [] : [{ device, family: "udp4", address: each.address, all }]
    }),
  )
  const isFirst = ({ device, all }: Network, index: number): boolean =>
    found.findIndex((each) => each.device === device && each.all === all) === index
  return found.filter(isFirst)
}

/** A network with only one or two addresses has no broadcast address. */
function broadcastOf({ address, netmask }: NetworkInterfaceInfo): string | undefined {
  const mask = addressBytes(netmask)
  const hosts = mask.reduce((sum, byte) => sum * 256 + (255 - byte), 0)
  if (hosts < 3) return undefined
  return addressBytes(address)
    .map((byte, index) => byte | (255 - (mask[index] ?? 255)))
    .join(".")
}

/** Whether an address is on a directly connected network, with no router in between. */
export function isNeighbour(address: string, interfaces: Interfaces = networkInterfaces()): boolean {
  const bytes = addressBytes(address)
  return Object.values(interfaces).some((addresses = []) =>
    addresses.some((own) => {
      const base = addressBytes(own.address)
      const mask = addressBytes(own.netmask)
      const isSame = (part: number, index: number): boolean =>
        ((bytes[index] ?? 0) & part) === ((base[index] ?? 0) & part)
      return base.length === bytes.length && mask.every(isSame)
    }),
  )
}

const devicesDirectory = "/sys/class/net"

/** Devices that are up but have no carrier. Discovery cannot work on them. */
export function devicesWithoutCarrier(): readonly string[] {
  // Without /sys there is no way to tell.
  return listOptional(devicesDirectory).filter(hasNoCarrier)
}

function hasNoCarrier(device: string): boolean {
  // The file is unreadable while the device is down.
  return readOptional(join(devicesDirectory, device, "carrier"))?.trim() === "0"
}
