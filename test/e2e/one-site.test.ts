// One site of three nodes, no witness: what one failed process may and may not do to the service. The agents are started once
// for this and for the subjects in `one-site/`.

import { existsSync, readdirSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import type { StatusAnswer } from "../../node-agent/status/report/answer.ts"
import type { Agent } from "../support/cluster/agent.ts"
import { childrenOf } from "../support/cluster/child.ts"
import { now, waitFor } from "../support/cluster/waiting.ts"
import { prepareBeacons, withBeacon } from "./beacon.ts"
import { lease, timeout, useLab } from "./lab.ts"
import { testIsolation } from "./one-site/isolation.ts"
import { testPlacement } from "./one-site/placement.ts"
import { atWorstMoment } from "./worst-moment.ts"

const lab = useLab({
  name: "one-site",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  configure: (toml, layout) =>
    withBeacon(toml, layout, {
      service: 'anti_affinity = ["ledger"]',
      resource: "restart_limit = 1",
      stopSeconds: 1,
    }),
  companions: prepareBeacons,
})

/** The service's own file: it is there while its daemon acts. */
const isActing = (agent: Agent): boolean => existsSync(join(agent.node.ledgerDirectory, "acting"))

type Status = StatusAnswer["status"]

const ledgerOf = ({ services }: Status) => services.find(({ name }) => name === "ledger")

const lapsesIn = (logFile: string): number =>
  readFileSync(logFile, "utf8").split('"ring-lease-lapsed"').length - 1

function serviceEnded(agent: Agent): Promise<unknown> {
  return waitFor(
    { what: `the service of ${agent.name} ended`, limit: timeout },
    () => !isActing(agent) || undefined,
  )
}

describe("one site of three nodes", () => {
  it("forms one ring with the service active on one node, and every status is healthy", async () => {
    const { node } = lab.owner()
    for (const agent of lab.cluster.agents) {
      // It writes as soon as it has its lease: the others may not have heard yet that its start is done.
      const status = await lab.statusWhen(agent, "hears that the services run", ({ services }) =>
        services.every(({ state }) => state === "running"),
      )
      expect(status.ring?.members).toEqual(["a1", "a2", "a3"])
      expect(ledgerOf(status)).toMatchObject({ owner: node, state: "running" })
      expect(await agent.complaints()).toEqual([])
    }
    expect(lab.cluster.agents.filter(isActing).map(({ name }) => name)).toEqual([node])
  })

  it("[KR1] [KR3] the ring key is replaced while the service writes, and a node that was killed gets the new one", async () => {
    const before = lab.owner()
    const [at, away] = lab.others(lab.ownerAgent()) as [Agent, Agent]
    const lapses = () => lab.cluster.agents.map(({ node }) => lapsesIn(node.logFile))
    const lapsed = lapses()
    const ring = async () => (await lab.presentStatusOf(at)).ring?.id
    const rotate = () => lab.cluster.quorumbeat("key", "rotate", "--runtime-dir", at.node.runtimeDirectory)

    const whole = await ring()
    expect(await rotate()).toMatch(/ring key 2\.\w+: in use; no other key is accepted/)
    expect(await ring()).toBe(whole)

    await away.kill()
    await lab.settled(lab.others(away))
    const without = await ring()
    const rotated = rotate()
    const isWaiting = ({ ring_key: key }: Status) => key?.step === "accepting" && key.waits_for.length === 1
    await lab.statusWhen(at, "waits for the node that is away", isWaiting)
    expect(await ring()).toBe(without)
    away.start()
    expect(await rotated).toMatch(/ring key 3\.\w+: in use; no other key is accepted/)
    for (const agent of lab.cluster.agents) {
      await lab.statusWhen(agent, "the new key alone", ({ ring_key: key }) => key?.step === "settled")
      expect(readFileSync(agent.node.ringKeyFile, "utf8")).toMatch(/^3 /)
      expect(statSync(agent.node.ringKeyFile).mode & 0o777).toBe(0o400)
      expect(readdirSync(agent.node.directory).filter((name) => name.startsWith("ring.key"))).toEqual([
        "ring.key",
      ])
    }
    await lab.undisturbed(before, 1_000)
    expect(lapses()).toEqual(lapsed)
  })

  it("[H3] kill -9 of the real-time process: active elsewhere, and what it left behind is stopped", async () => {
    const before = lab.owner()
    const victim = lab.ownerAgent()
    const { controlPid = 0 } = victim
    const killed = now()
    await victim.killRealtime()
    await lab.succession(before, killed)
    await serviceEnded(victim)
    await waitFor({ what: "its control process ended", limit: timeout }, () => {
      return !existsSync(`/proc/${controlPid}`) || undefined
    })
  })

  it.each(["SIGKILL", "SIGSTOP"] as const)(
    "[H2] %s of the control process: it is replaced, and neither service nor right moves",
    async (signal) => {
      const before = lab.owner()
      const victim = lab.ownerAgent()
      const { controlPid: previous = 0 } = victim
      process.kill(previous, signal)
      const isReplaced = (status: Status, { host }: StatusAnswer): boolean =>
        host.control_starts > 1 && ledgerOf(status)?.state === "running"
      // One that is stopped answers nothing.
      const status = await lab.statusWhen(victim, "a new control process", isReplaced, 2 * timeout)
      expect(ledgerOf(status)).toMatchObject({ owner: victim.name, epoch: before.epoch })
      expect(existsSync(`/proc/${previous}`)).toBe(false)
      await lab.undisturbed(before, 1_000)
    },
  )

  it("kill -9 of both processes: active elsewhere; the orphaned service stops when its lease expires", async () => {
    const before = lab.owner()
    const victim = lab.ownerAgent()
    const [other = victim] = lab.others(victim)
    const killed = await atWorstMoment(victim, other, () => victim.kill())
    await lab.succession(before, killed)
    await serviceEnded(victim)
  })

  it("SIGSTOP of the real-time process for longer than L: another takes over, and the woken one never writes again", async () => {
    const before = lab.owner()
    const victim = lab.ownerAgent()
    const [other = victim] = lab.others(victim)
    const stopped = await atWorstMoment(victim, other, () => victim.signal("SIGSTOP"))
    const after = await lab.succession(before, stopped)
    expect(await victim.complaints()).toEqual([expect.stringContaining("has not reported")])
    victim.signal("SIGCONT")
    await lab.settled()
    await lab.undisturbed(after, 1_000)
    const late = lab.ledger.read().filter(({ node, at }) => node === before.node && at >= after.at)
    expect(late).toEqual([])
  })

  it("SIGSTOP of the real-time process, woken again and again around L: never two owners", async () => {
    for (const pause of [lease, 1.25 * lease, 1.5 * lease]) {
      const victim = lab.ownerAgent()
      victim.signal("SIGSTOP")
      await sleep(pause)
      victim.signal("SIGCONT")
      await lab.settled()
    }
  })

  it("SIGTERM of the active agent: it stops its service, hands over and leaves with status 0", async () => {
    const before = lab.owner()
    const leaving = lab.ownerAgent()
    const { pid } = leaving
    const asked = now()
    leaving.signal("SIGTERM")
    await lab.succession(before, asked)
    await waitFor({ what: "the agent ended", limit: timeout }, () => !leaving.isRunning || undefined)
    expect(lab.exitStatus(pid)).toBe(0)
    expect(isActing(leaving)).toBe(false)
    expect(childrenOf(pid)).toEqual([])
    const [witness] = lab.others(leaving)
    if (witness !== undefined) {
      const what = "hears that the service runs elsewhere"
      const { services } = await lab.statusWhen(witness, what, (status) =>
        status.services.every(({ state, owner }) => state === "running" && owner !== leaving.name),
      )
      expect(services.map(({ reason }) => reason)).toEqual([undefined, undefined])
    }
  })
})

testPlacement(lab)
testIsolation(lab)
