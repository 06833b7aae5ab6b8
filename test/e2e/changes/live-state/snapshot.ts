/** The effects of an agent's configuration on its machine, observed from outside as far as possible. */
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs"
import { join } from "node:path"
import type { Agent } from "../../../support/cluster/agent.ts"
import { childrenOf, commandLine } from "../../../support/cluster/child.ts"
import type { Namespaces } from "../../../support/namespaces.ts"

export type Snapshot = Readonly<Record<string, unknown>>

/** Without times, process ids, epochs and counters. Rejects if a file or a process ends meanwhile. */
export async function snapshotOf(agent: Agent, machines: Namespaces): Promise<Snapshot> {
  const { runtimeDirectory } = agent.node
  const lines = (command: string): readonly string[] => {
    const [program = "", ...parameters] = command.split(" ")
    const text = machines.run(agent.name, program, parameters)
    return text.split("\n").flatMap((line) => line.trim().replace(/\s+/g, " ") || [])
  }
  const host = (await agent.status())?.host
  return {
    files: filesIn(runtimeDirectory),
    openFiles: openFilesOf(agent.controlPid ?? 0, join(runtimeDirectory, "output")),
    processes: childrenOf(agent.pid)
      .map((pid) => commandLine(pid).slice(-3).join(" "))
      .sort(),
    addresses: lines("ip -brief -4 address").map((line) => line.split(" ").sort().join(" ")),
    sockets: lines("ss --no-header --numeric --all --udp --tcp")
      .map((line) => line.replace(/ \d+ \d+ /, " "))
      .sort(),
    rules: rulesIn(machines.run(agent.name, "nft", ["--json", "list", "ruleset"])),
    gate: host?.gate,
    watchdog: host?.watchdog,
    links: [host?.sockets, host?.spare_links],
  }
}

function filesIn(directory: string): readonly string[] {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" })
  return names.sort().flatMap((name) => {
    // Being replaced or recycled, or a directory, which is created when it is first needed.
    if (name.endsWith(".new") || /^\..*\.lease$/.test(name)) return []
    const stat = statSync(join(directory, name))
    if (stat.isDirectory()) return []
    const lease = name.endsWith(".lease") ? readFileSync(join(directory, name), "utf8") : undefined
    const state = lease === undefined ? "" : lease.startsWith("0\n") ? " closed" : " open"
    return `${name} ${(stat.mode & 0o777).toString(8)}${state}`
  })
}

/** Each resource has its output open, so this shows stopped ones too, whose checks are rare. */
function openFilesOf(pid: number, directory: string): readonly string[] {
  const paths = readdirSync(`/proc/${pid}/fd`).map((each) => readlinkSync(`/proc/${pid}/fd/${each}`))
  return paths.filter((path) => path.startsWith(directory)).sort()
}

/** Tables, chains, rules and sets. Slots are numbered as services come, so only their state counts. */
function rulesIn(json: string): readonly string[] {
  const { nftables }: { nftables: readonly { set?: { name: string; elem?: unknown } }[] } = JSON.parse(json)
  const slotSets = ["leases", "sharing"]
  const leases = JSON.stringify(
    nftables.filter(({ set }) => slotSets.includes(set?.name ?? "")).map(({ set }) => set?.elem),
  )
  const stable = (key: string, value: unknown): unknown => {
    if (["handle", "packets", "bytes"].includes(key)) return undefined
    const slot = key === "target" ? /^lease-(\d+)$/.exec(String(value))?.[1] : undefined
    if (slot !== undefined) return leases.includes(`"val":${slot},`) ? "open" : "closed"
    if (key !== "elem" || !Array.isArray(value)) return value
    return value.map((each) => JSON.stringify(each, stable)).sort()
  }
  return (
    nftables
      .filter(
        ({ set }) =>
          ![...slotSets, "buckets", "passed", "quiet4", "quiet6", "quoted"].includes(set?.name ?? ""),
      )
      .map((each) => JSON.stringify(each, stable).replaceAll(/["\\]/g, ""))
      // The chain of slot 1, the self-test's, stands for all of them.
      .filter((text) => !/lease-(?!1\b)/.test(text))
      .sort()
  )
}
