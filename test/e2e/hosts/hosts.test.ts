// Faults of real machines while agents and a service run on them. To add a case, add an entry to the table: what is
// done to a machine, and what must be observed until it is undone. Each machine is a container with its own network, disks
// and processes, and `host-troubles.ts` has what can be done to it. After each case all must be healthy again. Cases in
// which several machines fail follow the table.

import { execFileSync } from "node:child_process"
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { bootId } from "../../../node-agent/host/kernel/machine-identity.ts"
import { runOperation } from "../../../node-agent/host/programs/operation.ts"
import { OutputFile } from "../../../node-agent/host/programs/output-file.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { millis } from "../../../protocol/units.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { now, pace, waitFor } from "../../support/cluster/waiting.ts"
import { inMilliseconds, temporaryDirectory } from "../../unit/control/fixtures.ts"
import { Troubles } from "../host-troubles.ts"
import { timeout, useLab } from "../lab.ts"

interface Case {
  readonly title: string
  /** The machine that runs the service, one of the others, or the one with this name. */
  readonly to: "owner" | "standby" | "a1"
  readonly done: (machine: Troubles) => void | Promise<void>
  readonly seen: {
    /** Whether the service stays where it is or starts on another machine. */
    readonly service: "stays" | "moves"
    /** Part of what `quorumbeat status` complains about on this machine. */
    readonly status?: string
    /** A kind of event that this machine reports to operators. */
    readonly event?: string
    /** The interface that the ring uses on this machine. */
    readonly device?: string
    /** Anything else. It must come true before long. */
    readonly also?: (machine: Troubles) => boolean
  }
}

const cases: readonly Case[] = [
  {
    title: "[H12] the address of the ring has had a label from the start",
    to: "a1",
    done: () => undefined,
    seen: { service: "stays", device: "eth0" },
  },
  {
    title: "[H12] the interface of the ring is deleted and created again",
    to: "standby",
    done: (machine) => machine.renewInterface(),
    seen: { service: "stays", device: "eth0" },
  },
  {
    title: "[H12] the address of the ring moves to a new bridge",
    to: "standby",
    done: (machine) => machine.moveAddressToBridge(),
    seen: { service: "stays", device: "br0" },
  },
  {
    title: "[G8] the address of the machine was added after the floating address, which then leaves",
    to: "owner",
    done: async (machine) => {
      machine.renewAddress()
      await machine.setStandby()
    },
    seen: {
      service: "moves",
      also: (machine) => machine.hasOnlyItsAddress(),
    },
  },
  {
    title: "[S23] the cable for the floating address is pulled",
    to: "owner",
    done: (machine) => machine.pullCable(),
    seen: { service: "moves", event: "service-unable" },
  },
  {
    title: "[H19] processes lose their parent in the container",
    to: "owner",
    done: (machine) => machine.leaveOrphans(20),
    seen: { service: "stays", also: (machine) => machine.orphans().length === 0 },
  },
  {
    title: "[H2] the control process is killed, whose end the first process of the container has to notice",
    to: "owner",
    done: ({ agent }) => agent.signalControl("SIGKILL"),
    seen: { service: "stays" },
  },
  {
    title: "[H20] a program deletes the lease files and the socket",
    to: "owner",
    done: ({ agent }) => agent.machine.disk("runtime").erase(),
    seen: { service: "stays" },
  },
]

/** A resource of the service. */
const virtualIp = "10.97.0.50/24"
const names = ["a1", "a2", "a3"]

const lab = useLab({
  name: "hosts",
  sites: [{ name: "a", nodes: names }],
  hasWitness: false,
  machines: { isContainer: true, interfaces: (host) => [[`10.96.0.${host}/24`], [`10.97.0.${host}/24`]] },
  agentDisks: { bytes: 512 * 1024, files: 200 },
  ledgerResources: [{ kind: "ip", name: "address", address: virtualIp, device: "eth1" }],
  companions: ({ machines }) => {
    machines.addGuest("client")
    machines.of("a1").ip("addr del 10.96.0.1/24 dev eth0")
    machines.of("a1").ip("addr add 10.96.0.1/24 dev eth0 label eth0:1")
  },
})

it.each(cases)("$title", async ({ to, done, seen }) => {
  const before = lab.owner()
  const from = now()
  // A node reads the wall clock once a second.
  const wall = Date.now() - 1_500
  const agent = to === "owner" ? lab.ownerAgent() : to === "standby" ? standby() : lab.agent(to)
  const machine = troublesOf(agent)
  try {
    await done(machine)
    if (seen.service === "moves") await lab.succession(before, from)
    // Longer than the others need to notice a machine that stays away.
    else await lab.undisturbed(before, 1_500)
    await allSeen(machine, wall, seen)
  } finally {
    await machine.restore()
  }
  await lab.settled()
  await lab.cluster.healthy(recovery)
  if (seen.service === "stays") await lab.undisturbed(before, 0)
})

const troublesOf = (agent: Agent): Troubles => new Troubles(agent, lab.machines.network)

/** Milliseconds: a disk must take writes for some time before a node relies on it again, or notices that it does not. */
const recovery = 60_000

async function allSeen(
  machine: Troubles,
  from: number,
  { status, event, device, also }: Case["seen"],
): Promise<void> {
  const { agent } = machine
  const wait = (what: string, look: () => boolean | Promise<boolean>) =>
    waitFor({ what, limit: recovery, interval: 100 }, async () => (await look()) || undefined)
  if (event !== undefined)
    await lab.statusWhen(
      agent,
      `the event ${event}`,
      ({ events }) => events.some(({ kind, at_ms }) => kind === event && at_ms > from),
      recovery,
    )
  if (status !== undefined)
    await wait(status, async () => (await agent.complaints()).some((each) => each.includes(status)))
  if (device !== undefined) {
    const socket = (await agent.status())?.host.sockets[0]
    expect(socket?.options).toContainEqual({ option: "device", asked: device, got: device, reason: "" })
  }
  if (also !== undefined) await wait("what else must be seen", () => also(machine))
}

function standby(): Agent {
  const [first] = lab.others(lab.ownerAgent())
  if (first === undefined) throw new Error("there is one machine only")
  return first
}

describe("disks for lease files", () => {
  it("[H20] one is full, the next takes no new file, and the last is read-only: the service moves on, and comes back", async () => {
    const broken: Troubles[] = []
    try {
      for (const trouble of ["fill", "takeAllFiles"] as const) {
        const [before, from, wall] = [lab.owner(), now(), Date.now() - 1_500]
        const machine = troublesOf(lab.ownerAgent())
        broken.push(machine)
        await machine.exhaust("runtime", trouble)
        const next = await lab.succession(before, from)
        expect(broken.map(({ agent }) => agent.name)).not.toContain(next.node)
        await allSeen(machine, wall, {
          service: "moves",
          status: "lease files cannot be written",
          event: "lease-file-failed",
        })
      }
      const last = troublesOf(lab.ownerAgent())
      broken.push(last)
      last.makeReadOnly("runtime")
      await waitFor({ what: "the service stopped", limit: timeout }, () => {
        return now() - (lab.ledger.last()?.at ?? 0) > 1_000 || undefined
      })
    } finally {
      for (const machine of broken) await machine.restore()
    }
    await lab.settled()
    await lab.cluster.healthy(recovery)
  })
})

describe("a full disk for the durable record", () => {
  /** A node that the others failed to form a ring with is held off for up to a minute (SPEC R5). */
  const takenBack = 90_000

  it("[D1] of the owner: nothing moves while it has nothing to store, also when another machine is lost", async () => {
    const before = lab.owner()
    const full = troublesOf(lab.ownerAgent())
    const [lost, ...left] = lab.others(full.agent)
    await full.exhaust("state")
    try {
      await lost?.kill()
      await lab.settled([full.agent, ...left])
      await lab.undisturbed(before, 1_000)
    } finally {
      await full.restore()
    }
  })

  it("[D1] of the owner, which must store something for a new membership: the others continue without it until there is space", async () => {
    const wall = Date.now() - 1_500
    const full = troublesOf(lab.ownerAgent())
    const others = lab.others(full.agent)
    const [lost] = others
    await full.exhaustBeyondReserve()
    try {
      await lost?.kill()
      // What comes back begins with a ring sequence far ahead of what the others have stored.
      lost?.start()
      await lab.settled(others)
      expect((await lab.presentStatusOf(full.agent)).membership).not.toBe("operational")
      // Operators may know of this disk from the case before, because the end of a condition must persist.
      await allSeen(full, wall, { service: "moves", status: "its state cannot be stored" })
    } finally {
      await full.restore()
    }
    await lab.settled(lab.cluster.agents, takenBack)
  })

  it("[D3] of a node that starts: it reports why it waits, sends nothing, and joins once there is space", async () => {
    const before = lab.owner()
    const [agent] = lab.others(lab.ownerAgent())
    if (agent === undefined) throw new Error("there is one machine only")
    const machine = troublesOf(agent)
    await agent.kill()
    await machine.exhaustBeyondReserve()
    const silentSince = now()
    writeFileSync(agent.node.logFile, "")
    agent.start()
    const instead = (): string => agent.lastWords()
    await waitFor({ what: "the full disk in its log", limit: timeout, instead }, () => {
      const log = readFileSync(agent.node.logFile, "utf8")
      return /state-file-failed.*no space left/i.test(log) || undefined
    })
    await sleep(2_000)
    expect(agent.isRunning, agent.lastWords()).toBe(true)
    expect((await lab.presentStatusOf(agent)).membership).toBe("booting")
    for (const other of lab.others(agent)) {
      const asked = now()
      const answer = await other.status()
      const heard = answer?.status.peers.find(({ name }) => name === agent.name)
      const heardAt = asked - (answer?.age_ms ?? 0) - (heard?.heard_ms ?? Number.POSITIVE_INFINITY)
      expect(answer).toBeDefined()
      expect(heardAt).toBeLessThan(silentSince)
    }
    await machine.restore()
    await lab.settled(lab.cluster.agents, takenBack)
    await lab.undisturbed(before, 1_000)
  })
})

describe("a runtime directory without room for a process id", () => {
  it.each([
    [
      "a stop runs, because a full disk must not keep a service running",
      "stop",
      { kind: "exited", status: 3 },
    ],
    [
      "a start does not begin, because the next control process could not find it",
      "start",
      { kind: "not-begun", reason: expect.stringContaining("cannot be written") },
    ],
  ] as const)("[H6] %s", async (_what, action, expected) => {
    const directory = temporaryDirectory()
    // One page, which the record takes.
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=4k", "none", directory])
    onTestFinished(() => void execFileSync("umount", ["--lazy", directory]))
    const lines: string[] = []
    const output = new OutputFile(join(directory, "output"), "one", (line) => lines.push(line))
    onTestFinished(() => output.close())
    const outcome = runOperation({
      record: { id: "one", service: "ledger", resource: "daemon", action, boot: bootId() },
      directory,
      program: ["sh", "-c", "set -e; echo stopping; exit 3"],
      environment: {},
      timeLimit: millis(20_000),
      deadline: action === "start" ? inMilliseconds(20_000) : undefined,
      output: output.forProgram(),
    })
    expect(await outcome).toEqual(expected)
    expect(readdirSync(directory)).toEqual(["output"])
    expect(lines).toEqual([`(output will not be logged: ${directory}/output is full)`])
  })
})

describe("a service that no machine is able to run", () => {
  type Shown = StatusAnswer["status"]["services"][number] & { readonly reasons: readonly string[] }

  /** The service as a1 shows it, once it is down and each machine says a reason of this kind. */
  function down(cause: string): Promise<Shown> {
    let last = ""
    const timeout = {
      what: `${cause} on all machines`,
      limit: recovery,
      interval: pace,
      instead: () => last,
    }
    return waitFor(timeout, async () => {
      const answer = await lab.agent("a1").status()
      const [service] = answer?.status.services ?? []
      last = JSON.stringify(service)
      if (answer === undefined || service?.down !== true) return undefined
      const isSaid =
        service.unable.length === names.length && service.unable.every((each) => each.cause === cause)
      return isSaid ? { ...service, reasons: reasonsOf(judge(answer)) } : undefined
    })
  }

  it("[S23] recovers automatically: its network was down while the agents started, and then another machine had its address", async () => {
    await Promise.all(lab.cluster.agents.map((agent) => agent.kill()))
    for (const machine of lab.machines.all) machine.unplug(1)
    for (const agent of lab.cluster.agents) agent.start()
    const unplugged = await down("no-carrier")
    expect(unplugged.unable.map(({ node, detail }) => `${node} ${detail}`).sort()).toEqual(
      names.map((name) => `${name} eth1 has no carrier`),
    )
    expect(unplugged.reasons.join()).toContain("service ledger is down")
    expect(unplugged.failures).toEqual([])

    lab.machines.of("client").ip(`addr add ${virtualIp} dev eth1`)
    for (const machine of lab.machines.all) machine.plug(1)
    expect((await down("address-in-use")).failures).toEqual([])

    lab.machines.of("client").ip(`addr del ${virtualIp} dev eth1`)
    await lab.settled()
    const { services } = await lab.presentStatusOf(lab.agent("a1"))
    expect(services).toMatchObject([{ state: "running", down: false, failures: [] }])
  })
})
