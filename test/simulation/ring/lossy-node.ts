/** A node that runs nothing loses datagrams, with the timings of a new cluster. What do users and operators see? */
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, ipService, type LayoutName } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const tick = 10
const statusEvery = 500

function formed(layout: LayoutName, seed: number) {
  const config = configOf(layout, { service: [service("ledger", ipService)], timings: timingsOfNewClusters })
  const world = new World(config, { seed })
  world.start()
  world.run(layout === "1x3" ? 5_000 : 50_000)
  const [owner = 0] = world.active("ledger")
  return { world, owner, ids: [...world.hosts.keys()] }
}

/** The time in ms without the service when one of three nodes dies. The seed picks the node and the instant. */
export function pauseByIdleNode(seed: number): number {
  const { world, owner, ids } = formed("1x3", seed)
  world.run((37 * seed) % world.config.timings.heartbeat)
  world.powerOff(ids.filter((id) => id !== owner)[seed % 2] ?? 0)
  let pause = 0
  for (let past = 0; past < 2_000; past++) {
    world.run(1)
    if (world.active("ledger").length === 0) pause += 1
  }
  return pause
}

/** Times are in ms. Six seeds in a row cover each idle node with inbound loss, outbound loss, and both. */
export function runLossyNode(layout: LayoutName, share: number, seed: number, time: number) {
  const { world, owner, ids } = formed(layout, seed)
  world.run(50_000 - world.now)
  const lossy = ids.filter((id) => id !== owner)[seed % (ids.length - 1)]
  for (const id of ids) {
    if (seed % 3 !== 1) world.lossy.set(`${id}>${lossy}/0`, share)
    if (seed % 3 !== 0) world.lossy.set(`${lossy}>${id}/0`, share)
  }
  const from = world.now
  const seen = { off: 0, namedAfter: Number.POSITIVE_INFINITY, unnamedAgain: 0 }
  for (let past = tick; past <= time; past += tick) {
    world.run(tick)
    if (world.active("ledger").length === 0) seen.off += tick
    if (past % statusEvery !== 0) continue
    const { flapping = [] } = statusOf(world.core(owner), world.core(owner).steppedAt)
    if (flapping.some(({ node }) => node === `n${lossy}`)) seen.namedAfter = Math.min(seen.namedAfter, past)
    else if (seen.namedAfter < past) seen.unnamedAgain += statusEvery
  }
  const logged = (kind: string) => world.log.filter(({ at, event }) => at >= from && event === kind)
  // In a pair, the two ends of the connection cannot be told apart.
  const alerts = ids.length > 2 ? logged("node-flapping") : []
  const wrongAlerts = alerts.filter(({ fields }) => fields.subject !== `n${lossy}`).length
  return { ...seen, restarts: logged("service-starting").length, wrongAlerts, world }
}
