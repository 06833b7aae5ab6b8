/** This machine's addresses, including those that are not in any configuration (SPEC C22). */
import { networkInterfaces } from "node:os"
import { useInNetwork } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { unmarkedHoldersOf } from "./interface.ts"
import { loadNative } from "./native.ts"

export interface VirtualIp {
  readonly address: string
  readonly device?: string | undefined
}

/** Describes each address that is already in use, for example `10.0.0.7 is an address of eth1`. */
export async function conflictsHere(ips: readonly VirtualIp[]): Promise<Result<readonly string[], string>> {
  if (ips.length === 0) return ok([])
  const native = await loadNative()
  if (native.kind === "error") return err(`its addresses cannot be read: ${native.error}`)
  try {
    const networks = ownAddresses()
    return ok(
      ips.flatMap((ip) => {
        const on = unmarkedHoldersOf(native.value, ip)[0]?.on
        if (on !== undefined) return [`${ip.address} is an address of ${on.name}`]
        const uses = networks.flatMap((network) => {
          const use = useInNetwork(ip.address, network)
          return use === undefined ? [] : [`${ip.address} is ${use} on ${network.device}`]
        })
        return uses.slice(0, 1)
      }),
    )
  } catch (cause) {
    return err(`its addresses cannot be read: ${reasonOf(cause)}`)
  }
}

/**
 * Whether a running interface has the address of a link. Binding a socket is no test, because machines with
 * virtual IPs often set `ip_nonlocal_bind`.
 */
export function hasAddress(host: string): boolean {
  const [wanted = host] = host.split("%")
  const all = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses)
  return wanted.startsWith("127.") || all.some(({ address }) => address === wanted)
}

export interface OwnAddress {
  readonly device: string
  readonly address: string
  readonly prefix: number
}

/** Addresses that other machines can reach, IPv4 first. */
export function ownAddresses(): readonly OwnAddress[] {
  const all = Object.entries(networkInterfaces()).flatMap(([device, addresses = []]) =>
    addresses
      .filter(({ internal, address }) => !internal && !address.startsWith("fe80:"))
      .map(({ address, cidr }) => ({ device, address, prefix: Number(cidr?.split("/")[1] ?? 0) })),
  )
  return all.sort((a, b) => Number(a.address.includes(":")) - Number(b.address.includes(":")))
}
