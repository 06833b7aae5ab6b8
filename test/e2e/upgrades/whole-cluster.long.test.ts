// A cluster of 0.4.0 with a witness, a database, alert rules, heartbeat disks and standing orders is upgraded as
// docs/how-to/operate/upgrade.md says, and goes back. A client writes all the time, and each step has open incidents.

import { setTimeout as sleep } from "node:timers/promises"
import { expect, it } from "vitest"
import { startReleased, type Version } from "./database-upgrade.ts"
import { Duty, equipment } from "./duty.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.4.0")
/** Time in ms after which the witness would end an incident that no node lists (SPEC A23.5). */
const unlistedTime = 65_000

it("[N1] [OR7] [SL7] [A23] 0.4.0 is upgraded and goes back without a lost write, order or page", async () => {
  const sites = await startReleased(release, 2, equipment)
  const { cluster, programs } = sites
  const duty = new Duty(cluster)

  /** The check fails before the step, and is repaired after it. */
  async function step(version: Version, machine: string, check: string): Promise<void> {
    await duty.breakCheck(check)
    if (machine === "witness") await sites.installWitness(version)
    else await sites.install(version, machine)
    await duty.expectAllKept(`the ${version} program on ${machine}`)
    await duty.repairCheck(check)
  }

  /** The node that runs the database is the last. */
  async function nodesOfSiteA(): Promise<readonly [string, string]> {
    return (await sites.moveTo("a")) === "a1" ? ["a2", "a1"] : ["a1", "a2"]
  }

  await duty.order(programs.old, "service stop batch", ["stop batch"])
  await duty.order(programs.old, "node standby b2", ["standby b2", "stop batch"])
  await duty.order(programs.old, "service move web a2", ["move a2", "standby b2", "stop batch"])
  // This incident lasts for the whole upgrade and the way back.
  await duty.breakCheck("a1/power")
  await duty.expectAllKept("the start")

  await step("new", "witness", "a2/power")
  await step("new", "b2", "b1/power")
  await step("new", "b1", "b1/disk")
  const [replica, primary] = await nodesOfSiteA()
  await step("new", replica, `${replica}/disk`)
  await sleep(unlistedTime)
  await duty.expectAllKept("a minute with both versions in one ring")
  await duty.order(programs.new, "service manual batch", [
    "manual batch",
    "move a2",
    "standby b2",
    "stop batch",
  ])
  await step("new", primary, `${primary}/disk`)

  // An order that the new program has cancelled must not return with the old one.
  await duty.order(programs.new, "node online b2", ["manual batch", "move a2", "stop batch"])
  await cluster.quorumbeat("config", "check", cluster.layout.configFile)
  await step("old", "b2", "b2/fan")
  await step("old", "b1", "b1/fan")
  const [first, last] = await nodesOfSiteA()
  await step("old", first, `${first}/fan`)

  // The last new node loses power while it is the primary, and a downgraded one takes over.
  await duty.expectPage("node-down", `node ${last}`, () => cluster.turnOff(last))
  await sites.expectWritesOn(first)
  await duty.expectResolution("node-down", `node ${last}`, () => cluster.turnOn(last))
  await sites.moveTo("a")
  await step("old", last, `${last}/fan`)
  await step("old", "witness", "b2/power")

  await duty.breakCheck("b2/disk")
  await duty.repairCheck("b2/disk")
  await duty.repairCheck("a1/power")
  await duty.expectAllResolved()

  // After a blackout, orders and data can come only from what was stored.
  const all = cluster.agents.map(({ name }) => name)
  await cluster.turnOff(...all)
  await cluster.turnOn(...all)
  await sites.moveTo("a")
  await duty.expectAllKept("a blackout")
  sites.expectAllUnderstood()
  expect(cluster.receiver.refused).toEqual([])
}, 1_500_000)
