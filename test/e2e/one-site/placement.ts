/** Service placement: apart from each other, off a node in standby, nowhere in maintenance. */
import { existsSync, rmSync, writeFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { now, pace, waitFor } from "../../support/cluster/waiting.ts"
import { beaconFile } from "../beacon.ts"
import { type Lab, timeout } from "../lab.ts"

type Shown = StatusAnswer["status"]["services"][number]

async function operate(agent: Agent, command: OperatorCommand): Promise<void> {
  expect(await agent.command(command)).toMatchObject({ kind: "done" })
}

function shown(agent: Agent, name: string, what: string, holds: (service: Shown) => boolean): Promise<Shown> {
  return waitFor({ what: `${agent.name}: ${name} ${what}`, limit: timeout, interval: pace }, async () => {
    const service = (await agent.status())?.status.services.find((each) => each.name === name)
    return service !== undefined && holds(service) ? service : undefined
  })
}

/** `lab` has the beacon, which must not run where the ledger does. */
export function testPlacement(lab: Lab): void {
  const beacons = (): readonly string[] =>
    lab.cluster.agents
      .map(({ name }) => name)
      .filter((name) => existsSync(beaconFile(lab.cluster.layout, name)))

  /** The node that alone runs the beacon. */
  async function beaconRuns(on: Agent): Promise<string> {
    const { owner = "" } = await shown(on, "beacon", "runs", ({ state }) => state === "running")
    // The next agent stops what a killed one left running, and takes a while to start.
    const instead = (): string => `on ${beacons().join()}`
    await waitFor({ what: `the beacon on ${owner} alone`, limit: timeout, instead }, () => {
      return (beacons().length === 1 && beacons()[0] === owner) || undefined
    })
    return owner
  }

  describe("placement", () => {
    it("[S16] [S12] [S18] standby switches over cleanly, and nothing goes to where it may not", async () => {
      const before = lab.owner()
      const previous = lab.ownerAgent()
      const node = nodeId(previous.node.id)
      const beacon = await beaconRuns(previous)
      expect(beacon).not.toBe(previous.name)
      const from = now()
      await operate(previous, { kind: "node-standby", node })
      const next = await lab.succession(before, from)
      expect([previous.name, beacon]).not.toContain(next.node)
      // A restart of the agent changes nothing: the others know.
      await previous.kill()
      previous.start()
      await lab.settled()
      await lab.statusWhen(previous, "is in standby", (status) => status.node.standby)
      // The only node left for the ledger is that of the other service: it waits, then has the one in standby.
      const last = nodeId(lab.ownerAgent().node.id)
      await operate(previous, { kind: "node-standby", node: last })
      const waiting = await shown(previous, "ledger", "waits", ({ state, reason }) => {
        return state === "stopped" && (reason?.includes("anti-affinity") ?? false)
      })
      expect(waiting.reason).toContain(`${previous.name} is in standby`)
      const back = now()
      await operate(previous, { kind: "node-online", node })
      await lab.succession(next, back, [previous.name])
      await operate(previous, { kind: "node-online", node: last })
    })

    it("[S17] maintenance: nothing moves, whatever dies; afterwards what died is recovered", async () => {
      const before = lab.owner()
      const owner = lab.ownerAgent()
      const beacon = lab.agent(await beaconRuns(owner))
      await operate(owner, { kind: "maintenance-on", service: undefined })
      const { controlPid = 0 } = owner
      process.kill(controlPid, "SIGKILL")
      await beacon.kill()
      await lab.undisturbed(before, 3_000)
      const held = await shown(owner, "beacon", "is left alone", ({ reason }) => reason === "in maintenance")
      expect(held.maintenance).toBe(true)
      expect(beacons()).toEqual([beacon.name])
      expect(await owner.complaints()).toContain(`${owner.name}: the site is in maintenance`)
      await operate(owner, { kind: "maintenance-off", service: undefined })
      await shown(owner, "beacon", "runs elsewhere", (service) => {
        return service.state === "running" && service.owner !== beacon.name
      })
      await lab.undisturbed(before, 500)
    })

    it("[S10] a failure within its limit is answered with a restart in place, and counted until cleaned up", async () => {
      const agent = lab.ownerAgent()
      const place = await beaconRuns(agent)
      rmSync(beaconFile(lab.cluster.layout, place))
      const again = await shown(agent, "beacon", "is back", ({ state, failures }) => {
        return state === "running" && failures.length > 0
      })
      expect(again).toMatchObject({
        owner: place,
        failures: [{ node: place, count: 1 }],
        migration_threshold: 3,
      })
      await operate(agent, { kind: "service-cleanup", service: serviceName("beacon") })
      await shown(agent, "beacon", "has no failures", ({ failures }) => failures.length === 0)
    })

    it("[S22] a copy started by hand is reported and stopped, and the rightful one continues", async () => {
      const agent = lab.ownerAgent()
      const place = await beaconRuns(agent)
      const { epoch } = await shown(agent, "beacon", "runs", ({ state }) => state === "running")
      const [intruder] = lab.others(agent).filter(({ name }) => name !== place)
      const file = beaconFile(lab.cluster.layout, intruder?.name ?? "")
      writeFileSync(file, "")
      // Stopped resources are looked at each ten seconds.
      await waitFor({ what: "it is stopped", limit: 2 * timeout }, () => !existsSync(file) || undefined)
      const reported = async () => {
        const statuses = await Promise.all(lab.cluster.agents.map((each) => lab.statusOf(each)))
        return statuses.some(({ events }) => events.some(({ kind }) => kind === "dual-active"))
      }
      await waitFor(
        { what: "it is reported", limit: timeout, interval: pace },
        async () => (await reported()) || undefined,
      )
      const after = await shown(agent, "beacon", "runs", ({ state }) => state === "running")
      expect(after).toMatchObject({ owner: place, epoch })
      expect(beacons()).toEqual([place])
    })
  })
}
