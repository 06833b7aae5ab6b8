// A virtual IP of real agents in network namespaces, with real nftables, and a client that asks every 10 ms: by IPv4
// and IPv6, as any client and by a frame to every node's hardware address. Whatever fails, at most one node answers.

import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { lastWords } from "../../support/cluster/last-words.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { isLongRun } from "../../support/long-run.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"

const timeout = 20_000
let workplace: Workplace

beforeAll(async () => {
  workplace = await createWorkplace("floating")
})
afterAll(() => removeWorkplace(workplace))

interface Scene {
  readonly stage: Stage
  readonly cluster: Cluster
}

/** Hooks for one `describe`: its tests share the nodes, which are whole again before each. */
function useScene(nodes: readonly string[]): Scene {
  let stage: Stage
  let cluster: Cluster
  beforeAll(async () => {
    stage = new Stage({
      number: nodes.length,
      nodes,
      directory: join(workplace.directory, `${nodes.length}`),
    })
    await stage.open()
    cluster = await prepareCluster(stage, { program: workplace.program, profile: "industrial" })
  })
  beforeEach(async () => {
    await cluster.heal()
    await cluster.whole(30_000)
    await stage.settled(30_000)
  })
  afterEach(async ({ task }) => {
    const reported = stage.answers.newDoubles()
    if (reported.length > 0 || task.result?.state === "fail")
      process.stderr.write(`${[...reported, await lastWords(cluster.agents)].join("\n")}\n`)
    expect(reported.join("\n"), "two nodes answered").toBe("")
    expect(stage.answers.newStrangers(), "an answer from another hardware address").toEqual([])
  })
  afterAll(async () => {
    await cluster?.end()
    await stage?.machines.remove()
  })
  return {
    get stage() {
      return stage
    },
    get cluster() {
      return cluster
    },
  }
}

/** A successor answers at both addresses after `fault` hits the owner. */
async function succession(
  scene: Scene,
  fault: (owner: string) => void,
): Promise<{ readonly victim: string; readonly successor: string }> {
  const victim = await scene.stage.settled(timeout)
  fault(victim)
  const others = scene.stage.nodes.filter((node) => node !== victim)
  const successor = await scene.stage.settled(timeout, others)
  // Long enough for a late answer of the old owner to show.
  await sleep(1_000)
  return { victim, successor }
}

/** Since `from` only `owner` has answered, and it still does. */
async function undisturbed({ stage }: Scene, owner: string, from: number): Promise<void> {
  const until = now()
  for (const family of ["ipv4", "ipv6"] as const) {
    const what = `another answer by ${family}`
    await waitFor({ what, limit: timeout }, () => stage.answers.heard(family, until).length > 0 || undefined)
    const heard = stage.answers.heard(family, from)
    expect(new Set(heard.map(({ node }) => node))).toEqual(new Set([owner]))
    expect(stage.answers.outage(family, from), "without an answer").toBeLessThan(500)
  }
}

/** For some seconds, the owner's fault moves nothing: the same activation continues. */
async function nothingMoves(scene: Scene, fault: (owner: string) => void): Promise<void> {
  const owner = await scene.stage.settled(timeout)
  const [other = ""] = scene.stage.nodes.filter((node) => node !== owner)
  const activation = async () => {
    const [service] = (await scene.cluster.agent(other).status())?.status.services ?? []
    return { owner: service?.owner, epoch: service?.epoch }
  }
  // A node's status is up to a second old.
  const before = await waitFor(
    { what: `${other} knows of the owner`, limit: timeout, interval: 100 },
    async () => {
      const seen = await activation()
      return seen.owner === owner ? seen : undefined
    },
  )
  const from = now()
  fault(owner)
  await sleep(2_000)
  await undisturbed(scene, owner, from)
  expect(await activation()).toEqual(before)
}

const addressesOf = ({ stage }: Scene, node: string): string =>
  stage.network.run(node, "ip", ["-o", "addr", "show", "dev", "eth0"])

describe("three nodes", () => {
  const scene = useScene(["a1", "a2", "a3"])

  it("`nft flush ruleset`, then kill -9 of both processes: the kernel closes the gate; the address, left behind, answers no more", async () => {
    const { victim } = await succession(scene, (owner) => {
      scene.stage.network.run(owner, "nft", ["flush", "ruleset"])
      scene.cluster.agent(owner).signalGroup("SIGKILL")
    })
    expect(addressesOf(scene, victim)).toContain(scene.stage.floating.ipv4)
    // The next agent there takes it away.
    scene.cluster.agent(victim).start()
    await waitFor({ what: "the address gone", limit: timeout, interval: 100 }, () => {
      const left = addressesOf(scene, victim)
      const { ipv4, ipv6 } = scene.stage.floating
      return (!left.includes(`${ipv4}/`) && !left.includes(`${ipv6}/`)) || undefined
    })
  })

  it("kill -9 of the real-time process", async () => {
    await succession(scene, (owner) => scene.cluster.agent(owner).signal("SIGKILL"))
  })

  it("SIGSTOP of the real-time process, for longer than its rights: woken, it opens nothing", async () => {
    const { victim, successor } = await succession(scene, (owner) =>
      scene.cluster.agent(owner).signal("SIGSTOP"),
    )
    const from = now()
    scene.cluster.agent(victim).signal("SIGCONT")
    await scene.cluster.whole(timeout)
    await sleep(1_000)
    await undisturbed(scene, successor, from)
  })

  it("SIGSTOP of the real-time process, woken again and again around L", async () => {
    for (const pause of isLongRun ? [200, 350, 400, 450, 600] : [350, 400, 450]) {
      const owner = await scene.stage.settled(timeout)
      scene.cluster.agent(owner).signal("SIGSTOP")
      await sleep(pause)
      scene.cluster.agent(owner).signal("SIGCONT")
      await scene.cluster.whole(timeout)
    }
    await scene.stage.settled(timeout)
  })

  it("SIGSTOP of the whole agent: wedged, with its address still there", async () => {
    await succession(scene, (owner) => scene.cluster.agent(owner).signalGroup("SIGSTOP"))
  })

  it("SIGSTOP of the control process: nothing moves", async () => {
    await nothingMoves(scene, (owner) => scene.cluster.agent(owner).signalControl("SIGSTOP"))
  })

  it("kill -9 of the control process: nothing moves", async () => {
    await nothingMoves(scene, (owner) => scene.cluster.agent(owner).signalControl("SIGKILL"))
  })

  it("the whole node gone: its processes and its cable", async () => {
    const { victim } = await succession(scene, (owner) => {
      scene.stage.network.unplug(owner)
      scene.cluster.agent(owner).signalGroup("SIGKILL")
    })
    // Gone with its kernel, and what waited there to leave (SPEC G8).
    scene.stage.network.run(victim, "ip", ["neigh", "flush", "all"])
  })

  it("link down: the one with the carrier takes over; plugged in again, the other stays away", async () => {
    const { victim, successor } = await succession(scene, (owner) => scene.stage.network.unplug(owner))
    const from = now()
    scene.stage.network.plug(victim)
    await scene.cluster.whole(timeout)
    await sleep(1_000)
    await undisturbed(scene, successor, from)
  })

  for (const direction of ["from", "to"] as const) {
    it(`one-way cut, nothing ${direction} the owner`, async () => {
      const { successor } = await succession(scene, (owner) => scene.stage.network.cut(owner, direction))
      const from = now()
      scene.stage.network.heal()
      await scene.cluster.whole(timeout)
      await sleep(1_000)
      await undisturbed(scene, successor, from)
    })
  }

  it("[G4] graceful stop, with what answers at the address standing still meanwhile: handed over, no late answer", async () => {
    const { victim } = await succession(scene, (owner) => {
      scene.stage.signalAnswering(owner, "SIGSTOP")
      scene.cluster.agent(owner).signal("SIGTERM")
    })
    await scene.cluster.agent(victim).child?.ended
    expect(addressesOf(scene, victim)).not.toContain(`${scene.stage.floating.ipv4}/`)
    expect(scene.stage.network.run(victim, "nft", ["list", "tables"])).toBe("table inet quorumbeat-left\n")
    scene.stage.signalAnswering(victim, "SIGCONT")
    await sleep(1_000)
  })

  it("[G6] [S14] a node whose gate fails at the start says why, and is chosen only after a retry has succeeded", async () => {
    if ((await scene.stage.settled(timeout)) === "a1") {
      scene.cluster.agent("a1").signal("SIGTERM")
      await scene.stage.settled(timeout, ["a2", "a3"])
    } else {
      scene.cluster.agent("a1").signal("SIGTERM")
    }
    await scene.cluster.agent("a1").child?.ended
    scene.stage.network.run("a1", "ip", ["link", "set", "lo", "down"])
    onTestFinished(() => void scene.stage.network.run("a1", "ip", ["link", "set", "lo", "up"]))
    scene.cluster.agent("a1").start()
    await scene.cluster.whole(timeout)
    const gate = (await scene.cluster.agent("a1").status())?.host.gate
    expect(gate).toMatchObject({ kind: "missing", blocks: true })
    const reason = gate?.kind === "missing" ? gate.reason : ""
    const unable = async () =>
      (await scene.cluster.agent("a2").status())?.status.services[0]?.unable?.find(
        ({ node }) => node === "a1",
      )
    expect(
      (await waitFor({ what: "a2 knows the reason", limit: timeout, interval: 100 }, unable)).detail,
    ).toContain(`retrying: ${reason.slice(0, 60)}`)
    // It comes first in the configuration: with a gate it would be the one.
    const owner = await scene.stage.settled(timeout, ["a2", "a3"])
    const successors = ["a2", "a3"].filter((node) => node !== owner)
    scene.cluster.agent(owner).signalGroup("SIGKILL")
    await scene.stage.settled(timeout, successors)
    await sleep(1_000)
    expect(addressesOf(scene, "a1")).not.toContain(`${scene.stage.floating.ipv4}/`)

    scene.stage.network.run("a1", "ip", ["link", "set", "lo", "up"])
    const at = ["--runtime-dir", scene.cluster.agent("a1").node.runtimeDirectory]
    await waitFor({ what: "a1 is able", limit: timeout, interval: 100 }, async () => {
      const answer = await scene.cluster.agent("a1").status()
      return answer?.status.services[0]?.unable.length === 0 || undefined
    })
    await scene.cluster.quorumbeat("service", "move", "address", "a1", "--once", ...at)
    await scene.stage.settled(timeout, ["a1"])
  })
})

describe("two nodes, one of them the tie-breaker", () => {
  const scene = useScene(["a1", "a2"])

  /** Puts the address on the node whose loss the other one survives. */
  async function ownedByOther(): Promise<void> {
    if ((await scene.stage.settled(timeout)) === "a2") return
    const at = ["--runtime-dir", scene.cluster.agent("a2").node.runtimeDirectory]
    // After its cable was pulled, a2 is unable until its next check (SPEC S23), and the move is refused.
    await waitFor({ what: "a2 is able", limit: timeout, interval: 100 }, async () => {
      const all = await Promise.all(scene.cluster.agents.map((each) => each.status()))
      return all.every((each) => each?.status.services[0]?.unable.length === 0) || undefined
    })
    await scene.cluster.quorumbeat("service", "move", "address", "a2", "--once", ...at)
    await scene.stage.settled(timeout, ["a2"])
  }

  it.each<[string, () => void]>([
    ["kill -9 of both processes", () => scene.cluster.agent("a2").signalGroup("SIGKILL")],
    ["link down", () => scene.stage.network.unplug("a2")],
    ["SIGSTOP of the real-time process", () => scene.cluster.agent("a2").signal("SIGSTOP")],
    ["one-way cut, nothing to the owner", () => scene.stage.network.cut("a2", "to")],
  ])("%s", async (_name, fault) => {
    await ownedByOther()
    fault()
    await scene.stage.settled(timeout, ["a1"])
    await sleep(1_000)
  })

  it("the node that may not continue alone stops: after a cut there are never two owners, and it does not answer at all", async () => {
    await ownedByOther()
    scene.stage.network.cut("a2", "both")
    await scene.stage.settled(timeout, ["a1"])
    await waitFor({ what: "the address gone from a2", limit: timeout, interval: 100 }, () => {
      return !addressesOf(scene, "a2").includes(`${scene.stage.floating.ipv4}/`) || undefined
    })
  })
})
