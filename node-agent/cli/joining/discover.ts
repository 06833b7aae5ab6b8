/** `quorumbeat discover`: lists the discoverable machines on the local network. */

import { setTimeout as sleep } from "node:timers/promises"
import { discoveryPort } from "../../../protocol/configuration/ports.ts"
import type { Answer } from "../../host/joining/discovery/messages.ts"
import { devicesWithoutCarrier } from "../../host/joining/discovery/networks.ts"
import { Search } from "../../host/joining/discovery/search.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { exitStatus, failure } from "../../host/output.ts"
import { command } from "../command-line/parse.ts"

interface Machine {
  readonly addresses: readonly string[]
  readonly version: string
  readonly state: "agent" | "joining"
  readonly node?: string | undefined
  readonly cluster?: string | undefined
}

export const discover = command("discover", {
  summary: "find agents and machines that are ready to join, on the local network",
  about: `Queries all local networks, by IPv4 broadcast and IPv6 multicast, and shows which machines answer:
machines waiting in \`quorumbeat join\`, and agents that were started with --discoverable. All others are silent.

Any host on the network can answer, so an answer proves nothing. To let a machine join, read the code on the machine itself.`,
  options: {
    seconds: { value: "N", range: [1, 60], default: "3", about: "how long to search, 1 to 60" },
  },
  json: "document",
  examples: ["discover"],
  exitStatus: "0 a machine was found; 1 none was, with possible reasons; 2 usage error.",
  async run({ values, show }) {
    const found = new Map<string, Machine>()
    const search = new Search(undefined, (answer, address) => note(found, answer, address))
    await waitingFor(`answers from the local network, for ${values.seconds} s`, async () => {
      for (let second = 0; second < values.seconds; second += 1) {
        search.ask()
        await sleep(1_000)
      }
    })
    search.close()
    const machines = [...found.values()]
    const problems = [
      ...[...search.problems].map(
        ([device, reason]) =>
          `${device}: ${reason}${reason === "EPERM" ? ", blocked by this machine's firewall" : ""}`,
      ),
      ...devicesWithoutCarrier().map((device) => `${device}: no carrier`),
    ]
    show({ machines, problems }, () => machines.map(lineOf))
    if (machines.length > 0) return exitStatus.done
    throw failure([noAnswer(search.asked), ...problems].join("\n"))
  },
})

/** Keeps the list readable, because any host can answer any number of times. */
const machinesMax = 200
const addressesMax = 8

function note(
  found: Map<string, Machine>,
  { machine, version, is, node, cluster }: Answer,
  address: string,
): void {
  if (is === "inviting") return
  const addresses = found.get(machine)?.addresses ?? []
  if (addresses.includes(address) || addresses.length >= addressesMax) return
  if (addresses.length === 0 && found.size >= machinesMax) return
  found.set(machine, { addresses: [...addresses, address], version, state: is, node, cluster })
}

function lineOf({ addresses, version, state, node, cluster }: Machine): string {
  const name = node === undefined ? "" : ` ${node}`
  const what =
    state === "agent"
      ? `agent${name}${cluster === undefined ? "" : ` of cluster ${cluster}`}`
      : `machine${name} waiting in \`quorumbeat join\`, which shows its code there`
  return `${addresses.join(", ")}  version ${version}  ${what}`
}

function noAnswer(asked: ReadonlySet<string>): string {
  if (asked.size === 0) return `could not query any network on UDP ${discoveryPort}`
  return (
    `no machine answers on ${[...asked].join(", ")}. Only machines waiting in \`quorumbeat join\` and agents with ` +
    `--discoverable answer, and UDP ${discoveryPort} must be open in the firewalls on both sides`
  )
}
