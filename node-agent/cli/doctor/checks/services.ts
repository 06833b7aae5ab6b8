/** Checks that this machine could run the services that may be placed on it. */
import { isIPv4 } from "node:net"
import type { CloneConfig } from "../../../../protocol/configuration/cluster.ts"
import { fenceProblemsHere } from "../../../host/control/fence/installed.ts"
import { driverOf } from "../../../resources/drivers.ts"
import { kindOf } from "../../../resources/kinds.ts"
import { asRoot, type Check, type Finding, fail, faultsOr, pass, unknown, warn } from "../check.ts"
import type { Machine } from "../machine.ts"

function servicesOf({ node }: Machine): readonly CloneConfig[] {
  if (node === undefined) return []
  const { services, clones = [] } = node.config
  return [...services, ...clones].filter(({ nodes }) => nodes.includes(node.self.id))
}

export const serviceChecks: readonly Check[] = [
  {
    id: "resources",
    why: "A node that is missing a program, a unit or a network cannot take over the service.",
    find: async (machine) => {
      const services = servicesOf(machine)
      if (services.length === 0) return []
      const findings: Finding[] = []
      for (const service of services) {
        const checked = service.resources.map(async (resource) => {
          const { problems, warnings } = await driverOf(resource).checkMachine(resource, service)
          const where = `service ${service.name}, resource ${resource.name}`
          const fix = `correct this on ${machine.node?.self.name}, or remove the node from \`nodes\` of ${service.name}`
          // Only warnings, because a command may be on a disk that is mounted only on the owner.
          return [
            ...problems.map((text) =>
              machine.isRoot ? warn(`${where}: ${text}`, fix) : problem(machine, `${where}: ${text}`, fix),
            ),
            ...warnings.map((text) => warn(`${where}: ${text}`, "check whether this applies to the service")),
          ]
        })
        findings.push(...(await Promise.all(checked)).flat())
      }
      return faultsOr(findings, `nothing is missing for ${services.map(({ name }) => name).join(", ")}`)
    },
  },
  {
    id: "fence-agents",
    why: "A node that cannot run a fence agent cannot fence a failed peer, so the failover waits.",
    find: async (machine) => {
      const { node } = machine
      const peers = node?.config.nodes.filter(
        ({ id, site }) => site === node.self.site && id !== node.self.id,
      )
      const devices = (node?.config.fences ?? []).filter(({ nodes }) =>
        nodes.some((fenced) => peers?.some(({ id }) => id === fenced.node)),
      )
      if (devices.length === 0) return []
      const findings = devices.map(async (device) =>
        (await fenceProblemsHere(device)).map((text) =>
          problem(
            machine,
            `fence device ${device.name}: ${text}`,
            "install the agent, or correct the device in cluster.toml",
          ),
        ),
      )
      const names = devices.map(({ name }) => name).join(", ")
      return faultsOr((await Promise.all(findings)).flat(), `installed for ${names}; no device was contacted`)
    },
  },
  {
    id: "rp-filter",
    why: "Strict reverse path filtering drops a client's packets if the route back uses another interface.",
    find: async (machine) => {
      const findings: Finding[] = []
      for (const resource of servicesOf(machine).flatMap(({ resources }) => resources)) {
        const kind = kindOf(resource)
        const gated = kind.endsWith === "gate" ? kind.gated(resource) : undefined
        const virtualIp = gated !== undefined && "virtualIp" in gated ? gated.virtualIp : undefined
        if (virtualIp !== undefined && isIPv4(virtualIp.address))
          findings.push(...(await reversePathFindings(machine, virtualIp)))
      }
      return findings
    },
  },
]

/** Another user may be unable to see files that the agent can use. */
const problem = ({ isRoot }: Machine, found: string, fix: string): Finding =>
  isRoot ? fail(found, fix) : unknown(found, asRoot)

interface Route {
  readonly length: number
  readonly device: string
}

/** The routes of the main table that cover an address, the preferred one first. */
function routesIn(text: string): readonly Route[] {
  const routes = [...text.matchAll(/^(default|[\d.]+)(?:\/(\d+))? .*?\bdev (\S+)/gm)]
  return routes
    .map(([, to, length, device = ""]) => ({ length: to === "default" ? 0 : Number(length ?? 32), device }))
    .toSorted((a, b) => b.length - a.length)
}

async function reversePathFindings(
  { ask, read }: Machine,
  {
    address,
    prefix,
    device: named,
  }: { readonly address: string; readonly prefix: number; readonly device: string | undefined },
): Promise<readonly Finding[]> {
  const listed = await ask("ip", "-4", "route", "show", "match", address)
  if (listed === undefined) return [unknown(`${address}: the routes cannot be read`, "install iproute2")]
  const routes = routesIn(listed)
  const device = named ?? routes.find(({ length }) => length > 0)?.device
  // The check `resources` reports a missing interface.
  if (device === undefined) return []
  const where = `${address} on ${device}`
  const modes = ["all", device].map((name) => Number(read(`/proc/sys/net/ipv4/conf/${name}/rp_filter`)))
  const mode = Math.max(...modes)
  if (Number.isNaN(mode)) return [unknown(`${where}: rp_filter cannot be read`, `ip link show ${device}`)]
  if (mode !== 1) return [pass(`${where}: rp_filter is ${mode === 0 ? "off" : "loose"}`)]
  const fix = `sysctl -w net/ipv4/conf/${device}/rp_filter=2; add the setting to /etc/sysctl.d too`
  // The address brings a route for its own network, which ranks behind an existing one of the same length.
  const local = routes.find(({ length }) => prefix === 32 || length >= prefix)?.device ?? device
  const remote = routes.find(({ length }) => length === 0)?.device ?? device
  const rules = (await ask("ip", "-4", "rule", "show")) ?? ""
  if (rules.trim().split("\n").length > 3)
    return [unknown(`${where}: rp_filter is strict, and policy routing decides the route back`, fix)]
  if (local !== device)
    return [fail(`${where}: rp_filter is strict, and the route back to its network uses ${local}`, fix)]
  return remote === device
    ? [pass(`${where}: rp_filter is strict, and the route back uses the same interface`)]
    : [
        warn(
          `${where}: rp_filter is strict, and the route back to clients behind a router uses ${remote}`,
          fix,
        ),
      ]
}
