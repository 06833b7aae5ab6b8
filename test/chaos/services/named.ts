/** A service with a virtual IP for each site, and a name at BIND. Clients look it up at a secondary server. */
import { copyFileSync } from "node:fs"
import { Bind, zone } from "../../support/dns/bind.ts"
import { startSecondary } from "../../support/dns/secondary.ts"
import type { Machine } from "../../support/machines/machine.ts"
import type { Machines } from "../../support/machines/machines.ts"
import { probePort } from "../../support/virtual-ips/ports.ts"
import { atVirtualIp } from "../clients/way.ts"
import { hasSites, type Plan } from "../plan.ts"
import { answeringAt } from "./address.ts"
import type { Service } from "./service.ts"

const addressesIn = (plan: Plan) =>
  plan.sites.map(({ name: site }, index) => ({
    site,
    address: `10.98.${hasSites(plan) ? index + 1 : 0}.153`,
  }))

const nameServer = (hasWan: boolean): string => `10.98.${hasWan ? 3 : 0}.53`
const publicServer = (hasWan: boolean): string => `10.98.${hasWan ? 3 : 0}.54`
export const keyFile = "/run/named.key"

const servers = new WeakMap<Machines, { readonly primary: Bind; readonly secondary: Machine }>()

export function nameServersOf(machines: Machines) {
  const found = servers.get(machines)
  if (found === undefined) throw new Error("the service named is not installed")
  return found
}

export const named: Service = {
  name: "named",
  keys: () => ({}),
  resources: (plan) => [
    ...addressesIn(plan).map(({ site, address }) => ({
      kind: "ip",
      name: site,
      address: `${address}/24`,
      sites: [site],
    })),
    {
      kind: "dns",
      name: "name",
      record: `named.${zone}`,
      zone,
      server: nameServer(hasSites(plan)),
      secrets_file: keyFile,
      ttl_s: 1,
      monitor_interval_ms: 10_000,
    },
  ],
  boot: (plan) => `key="$(dirname "$0")/named.key"
[ ! -e "$key" ] || cp -p "$key" ${keyFile}
${answeringAt(addressesIn(plan).map(({ address }) => address))}`,
  async install(machines) {
    const [guest, address] = [machines.addGuest("bind"), nameServer(machines.hasWan)]
    guest.ip(`addr add ${address}/24 dev eth0`)
    const secondary = machines.addGuest("public")
    const place = {
      folder: secondary.folder("bind"),
      address: publicServer(machines.hasWan),
      prefix: secondary.onNetwork,
    }
    secondary.ip(`addr add ${place.address}/24 dev eth0`)
    const bind = await new Bind({
      folder: guest.folder("bind"),
      address,
      prefix: guest.onNetwork,
      secondary: place.address,
      records: ["@ NS public", `public A ${place.address}`],
    }).start()
    await startSecondary(place, address)
    servers.set(machines, { primary: bind, secondary })
    for (const node of machines.nodes)
      for (const copy of [node.folder("named.key"), node.path(keyFile)]) copyFileSync(bind.keyFile, copy)
  },
  ways: (plan, machines) => [
    {
      protocol: "echo",
      host: `named.${zone}`,
      nameServer: publicServer(machines.hasWan),
      port: probePort,
      isUsual: true,
    },
    ...addressesIn(plan)
      .flatMap(({ site, address }) => atVirtualIp("echo", address, probePort, machines.at(site)))
      .map((way) => ({ ...way, isUsual: false })),
  ],
}
