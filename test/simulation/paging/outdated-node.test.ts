/** What is paged about a machine that was restored from before another node joined (SPEC LC32.6). */
import { expect, test } from "vitest"
import { accepted, parse } from "../../support/config-builder.ts"
import { calmCluster, changeableWorld } from "../../support/configurations.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"
import { runsOnFirst } from "../configuration/restored-first-node.ts"
import { answerStrangers } from "../force/strangers.ts"
import { ledger } from "../replicas/setup.ts"

/**
 * The cluster has grown by edited files, so the witness has no document that would bring n1 up to date. n2
 * runs the service, and n1 is off and reverted.
 */
function reverted(pagesDirectly: boolean): WitnessedWorld {
  const first = changeableWorld(calmCluster(1, 1), 1)
  first.start()
  first.run(10_000)
  const cluster = new WitnessedWorld(accepted(parse(calmCluster(3, 3))), { seed: 1, pagesDirectly })
  const { world } = cluster
  answerStrangers(world)
  world.start()
  cluster.run(50)
  world.revert(first.snapshot(1, ledger), "data-and-state")
  world.host(1).config = first.config
  cluster.run(30)
  expect(world.active(ledger)).toEqual([2])
  return cluster
}

const triggers = ({ told }: WitnessedWorld): string =>
  told.filter((page) => !page.startsWith("resolve")).join()

function expectOutdatedPage(cluster: WitnessedWorld): void {
  expect(triggers(cluster)).not.toContain("voice-lost")
  expect([...cluster.receiver.open.values()].flatMap(({ incidents }) => incidents)).toContainEqual(
    expect.objectContaining({
      severity: "critical",
      title: "node n1 is outdated and may not run services",
      detail: expect.stringContaining("192.0.2.3"),
    }),
  )
}

test.each(["directly", "by the witness"])("[LC32] it is paged %s as outdated, until its repair", (how) => {
  const cluster = reverted(how === "directly")
  const { world } = cluster
  if (how === "directly") world.cut(1, "@witness")
  world.start(1)
  cluster.run(150)
  expectOutdatedPage(cluster)
  world.kill(1)
  world.loseDisk(1)
  world.host(1).config = world.core(2).config
  world.heal()
  world.start(1)
  cluster.finish()
  expect(cluster.violations).toEqual([])
})

test("[LC32] a node that has run the service before it hears the others is paged as outdated", () => {
  const cluster = reverted(false)
  const { world } = cluster
  world.tolerate(() => true)
  for (const id of [2, 3, "@witness"]) world.cut(1, id)
  world.start(1)
  cluster.run(15)
  expect(runsOnFirst(world)).toBe(true)
  world.heal()
  cluster.run(150)
  expectOutdatedPage(cluster)
})

test("[LC32] the loss of the real cluster is paged although the outdated node keeps posting", () => {
  const cluster = reverted(false)
  cluster.world.start(1)
  cluster.run(70)
  expectOutdatedPage(cluster)
  cluster.world.powerOff(2, 3)
  cluster.run(180)
  expect(triggers(cluster)).toMatch(/voice-lost|site-silent/)
})

test("[A26] it reports no blackout if it hears the others only after it has formed its ring", () => {
  const cluster = reverted(true)
  const { world } = cluster
  world.host(1).lastRun = { ring: 4, hasCrashed: true }
  for (const id of [2, 3]) world.cut(1, id)
  world.start(1)
  cluster.run(2)
  expect(world.core(1).view?.wasQuorate).toBe(true)
  world.heal()
  cluster.run(150)
  expectOutdatedPage(cluster)
  expect(triggers(cluster)).not.toContain("site-restarted")
})

test.each([
  ["unreachable", true],
  ["refused:unknown-key", false],
  ["refused:counter-not-rising", false],
  ["node-runs-elsewhere", false],
])("[A32] if posts fail with %s, the page has the key of `site-silent`: %s", (reason, isShared) => {
  const cluster = new WitnessedWorld(accepted(parse(calmCluster(1, 1))), { seed: 1, pagesDirectly: true })
  const { world, receiver } = cluster
  world.start()
  cluster.run(30)
  world.uplink.refusal = reason
  cluster.run(400)
  const [ofNode, ofWitness] = ["witness-unreachable", "site-silent"].map((kind) => {
    const page = receiver.received.find(({ incidents }) => incidents[0]?.kind === kind)
    expect(page, kind).toBeDefined()
    return page?.dedupKey
  })
  expect(ofNode === ofWitness).toBe(isShared)
})
