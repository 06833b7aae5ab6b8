/** Checks of the path that ring datagrams take between the interface and the agent. */
import { type Check, fail, faultsOr, pass, unknown, warn, withAgent } from "../check.ts"
import type { Machine } from "../machine.ts"

const portsOf = ({ interfaces }: Machine): readonly number[] => [
  ...new Set(interfaces.map(({ port }) => port)),
]

export const trafficChecks: readonly Check[] = [
  {
    id: "links",
    why: "Two nodes stay in the same ring only while frames arrive in both directions.",
    find: (machine) =>
      withAgent(machine, ({ status }) => {
        const peers = status.peers.filter(({ state }) => state === "alive")
        const absent = status.peers
          .filter(({ state, links }) => state !== "alive" && links.length > 0)
          .map(({ name }) =>
            unknown(`${name} is not in the ring, so its links are not monitored`, "quorumbeat status"),
          )
        const links = peers.flatMap(({ name, links: all }) => all.map((link) => ({ name, ...link })))
        if (links.length === 0) return absent
        const faults = links
          .filter(({ state }) => state !== "up")
          .map(({ name, link, state, reason }) =>
            (state === "down" ? fail : warn)(
              `link ${link} to ${name} is ${state}${reason === undefined ? "" : `: ${reason}`}`,
              `quorumbeat ping ${name}`,
            ),
          )
        return faultsOr([...faults, ...absent], `${links.length} of ${links.length} up`)
      }),
  },
  {
    id: "socket-buffers",
    why: "Frames that arrive while the agent is busy are lost if its socket buffer is too small.",
    find: (machine) =>
      withAgent(machine, ({ host: { sockets } }) => {
        if (sockets.length === 0) return []
        const faults = sockets.flatMap(({ address, options }) =>
          options
            .filter(({ option, reason }) => option === "receive-buffer" && reason !== "")
            .map(({ got, asked }) =>
              warn(`${address}: ${got} bytes instead of ${asked}`, `sysctl -w net.core.rmem_max=${asked}`),
            ),
        )
        const unreported = sockets
          .filter(({ options }) => !options.some(({ option }) => option === "receive-buffer"))
          .map(({ address }) =>
            unknown(`the agent reports no buffer size for ${address}`, "quorumbeat status --all"),
          )
        return faultsOr([...faults, ...unreported], "the ring's sockets have the requested buffer sizes")
      }),
  },
  {
    id: "socket-drops",
    why: "The kernel drops frames that the agent does not read in time.",
    find: (machine) => {
      const lines = [machine.read("/proc/net/udp"), machine.read("/proc/net/udp6")].flatMap(
        (text) => text?.split("\n").slice(1) ?? [],
      )
      const own = lines.filter((line) => portsOf(machine).includes(portIn(line)))
      if (own.length === 0) return []
      const drops = own.reduce((sum, line) => sum + Number(/(\d+)\s*$/.exec(line)?.[1] ?? 0), 0)
      return drops > 0
        ? [
            warn(
              `${drops} frames dropped`,
              "quorumbeat status --all: increase the buffers, or find out what delays the agent",
            ),
          ]
        : [pass("no frames dropped")]
    },
  },
  {
    id: "backlog-drops",
    why: "A CPU that receives more packets than it can queue drops heartbeats too.",
    find: ({ read }) => {
      const rows = read("/proc/net/softnet_stat")?.split("\n") ?? []
      if (rows.length === 0) return []
      const drops = rows.reduce((sum, row) => sum + Number.parseInt(row.split(/\s+/)[1] ?? "0", 16), 0)
      return drops > 0
        ? [warn(`${drops} packets dropped`, "sysctl -w net.core.netdev_max_backlog=5000")]
        : [pass("no packets dropped")]
    },
  },
]

const portIn = (line: string): number =>
  Number.parseInt(/^\s*\d+:\s+[0-9A-F]+:([0-9A-F]{4})/.exec(line)?.[1] ?? "0", 16)
