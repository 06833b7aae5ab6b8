/** The ring in virtual time: what the protocol alone takes, without CPU time. */

import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import { World } from "../../simulation/world/world.ts"
import { accepted, oneSite, parse, service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { type Statistics, statisticsOf } from "../statistics.ts"
import { type Bench, spread, timingsFor } from "./sizes.ts"

export async function virtualSizes(bench: Bench): Promise<void> {
  bench.say(
    "\nVirtual time: the same core, 0.3 ms a datagram, no processor time counted; kill to last view, and running elsewhere",
  )
  for (const profile of bench.profiles) {
    let smallest: number | undefined
    for (const count of bench.sizes) {
      const { detected, running, packets } = virtual(profile, count, bench.repeats)
      smallest ??= detected.median
      const ratio = (detected.median / smallest).toFixed(2)
      bench.say(
        `  ${profile.padEnd(10)} ${String(count).padStart(3)} nodes   ${spread(detected).padStart(36)}   ratio ${ratio}   running ${Math.round(running.median)} ms   ` +
          `${(packets / count).toFixed(1)} packets/s a node, ${packets.toFixed(0)}/s the ring`,
      )
    }
  }
}

function virtual(
  profile: ProfileName,
  count: number,
  repeats: number,
): { readonly detected: Statistics; readonly running: Statistics; readonly packets: number } {
  const plain = {
    ...oneSite(count),
    profile,
    timings: timingsFor(profile, count),
    service: [service("ledger", selfLease)],
  }
  const world = new World(accepted(parse(plain)), { seed: count, netJitter: 0.2, jitter: 0.2 })
  world.start()
  const isOneRing = (): boolean =>
    [...world.hosts.values()].every(({ node }) => node?.view?.members.length === count) &&
    world.active("ledger").length === 1
  world.runUntil(isOneRing, 60_000)
  world.run(10_000)
  const before = world.sent
  world.run(10_000)
  const packets = (world.sent - before) / 10
  const [detected, running]: [number[], number[]] = [[], []]
  for (let repeat = 0; repeat < repeats; repeat++) {
    world.run(2_000 + ((repeat * 0.618) % 1) * profiles[profile].heartbeat)
    const [owner = 0] = world.active("ledger")
    const from = world.now
    world.kill(owner)
    const isElsewhere = (): boolean => world.active("ledger").some((id) => id !== owner)
    world.runUntil(isElsewhere, 10_000)
    running.push(world.now - from)
    world.run(1_000)
    const views = world.log.filter(({ at, event }) => at >= from && event === "view-installed")
    const firsts = new Map(views.toReversed().map(({ node, at }) => [node, at - from]))
    detected.push(Math.max(...firsts.values()))
    world.start(owner)
    world.runUntil(isOneRing, 60_000)
  }
  return { detected: statisticsOf(detected), running: statisticsOf(running), packets }
}
