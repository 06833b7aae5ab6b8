/**
 * The time from the power loss of a site until a client in a third network is served again, for each way of
 * docs/how-to/set-up/clients.md. Two sites of two nodes have the timings of new clusters. All ways are measured at once.
 */
import { loadavg } from "node:os"
import { setTimeout as sleep } from "node:timers/promises"
import { profiles, timingsOfNewClusters } from "../../protocol/configuration/profiles.ts"
import { ClientLab } from "../support/clients/client-lab.ts"
import { DnsWay } from "../support/clients/dns-way.ts"
import { haproxyWay } from "../support/clients/haproxy-way.ts"
import { routedWay } from "../support/clients/routed-way.ts"
import { now } from "../support/cluster/waiting.ts"
import { missingFor } from "../support/needs.ts"
import { type Bench, type Section, verdictLine } from "./section.ts"
import { formatStatistics, statisticsOf } from "./statistics.ts"

/** A round takes a minute, because the witness's vote has to rest before the next loss. */
const rounds = 7
const ttl = 5_000

export const clients: Section = {
  name: "clients",
  title: "2 + 2 nodes: power loss of a site until a client in a third network is served again (needs root)",
  measure,
}

async function measure({ say }: Bench): Promise<void> {
  const missing = missingFor("ways")
  if (missing.length > 0) throw new Error(`needs ${missing.join(", ")}`)
  const parts = [
    { title: `DNS, TTL ${ttl / 1_000} s`, way: new DnsWay(ttl / 1_000), goal: 5_000 + ttl },
    { title: "haproxy", way: haproxyWay(), goal: 6_000 },
    { title: "BIRD with BFD", way: routedWay(), goal: 5_000 },
  ]
  const timings = { ...timingsOfNewClusters, lease_ms: profiles.industrial.lease }
  const lab = new ClientLab({ name: "clients", nodesPerSite: 2, ways: parts.map(({ way }) => way), timings })
  const results: (readonly Times[])[] = []
  // After Ctrl-C, only the processes end by themselves.
  const removeNetwork = (): void => lab.machines.network.remove()
  try {
    await lab.open()
    process.once("exit", removeNetwork)
    while (results.length < rounds) {
      const times = await loseSite(lab, (results.length * ttl) / rounds)
      results.push(times)
      const figures = times.map(({ served }, index) => `${lab.ways[index]} ${Math.round(served)} ms`)
      say(`  round ${results.length}: ${figures.join(", ")}; load ${loadavg()[0]?.toFixed(2)}`)
    }
  } catch (cause) {
    await lab.examine(true)
    throw cause
  } finally {
    process.off("exit", removeNetwork)
    await lab.close()
  }
  for (const [index, { title, goal }] of parts.entries()) {
    const of = (key: keyof Times) => statisticsOf(results.map((times) => times[index]?.[key] ?? Number.NaN))
    say(`  ${title}`)
    say(`    the new owner answers  ${formatStatistics(of("running"))}`)
    say(`    the client is served   ${formatStatistics(of("served"))}`)
    say(verdictLine(`median below ${goal} ms`, of("served").median < goal))
  }
}

/** In ms from the loss. */
interface Times {
  /** The first answer of the new owner, also at its own address. The rest is the way's delay. */
  readonly running: number
  readonly served: number
}

/** `delay` keeps the losses out of step with the TTL, the health checks and the renewals of the ticket. */
async function loseSite(lab: ClientLab, delay: number): Promise<readonly Times[]> {
  await lab.restore()
  await sleep(delay)
  const site = lab.firstSite
  const successors = lab.cluster.agentsOf(lab.otherSite(site))
  const lost = now()
  await lab.cluster.loseSite(site)
  const answers = await lab.served(successors, lost)
  await lab.examine(false)
  return answers.map(({ node, received }, index) => {
    const first = lab.client.answers(lab.ways[index] ?? "", lost).find((each) => each.node === node)
    return { running: (first?.received ?? Number.NaN) - lost, served: received - lost }
  })
}
