// The contract that every driver must satisfy, with real programs on two machines. To add a kind, add its entry to
// `test/support/drivers/entries.ts`.

import { once } from "node:events"
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { nanosecondsOf } from "../../node-agent/host/kernel/clock.ts"
import { kinds } from "../../node-agent/resources/kinds.ts"
import { neverStarted } from "../../node-agent/resources/resource.ts"
import { fileDifferences } from "../../protocol/configuration/change/texts.ts"
import { kindNamedBy, kindsWhere } from "../../protocol/configuration/kind.ts"
import { millis } from "../../protocol/units.ts"
import { commandName } from "../support/cluster/child.ts"
import { now } from "../support/cluster/waiting.ts"
import type { Reply, Request } from "../support/drivers/control-process.ts"
import { controlGroup, entries } from "../support/drivers/entries.ts"
import type { Machine } from "../support/machines/machine.ts"
import { Machines } from "../support/machines/machines.ts"
import { clusterConfig, inMilliseconds } from "../unit/control/fixtures.ts"

const secret = "hunter2"
const epoch = "0.0.1.1"
const runtimeDirectory = "/run/quorumbeat"
const timeout = { timeout: 30_000 }

const folder = mkdtempSync(join(tmpdir(), "quorumbeat-contract-"))
const machines = new Machines({
  names: ["a1", "a2"],
  folder,
  overlays: { "/run": ["*"] },
  setup: `mkdir ${runtimeDirectory}; mount -t cgroup2 none /sys/fs/cgroup`,
})
const [owner, other] = [machines.of("a1"), machines.of("a2")]

/** All log lines, events and reasons so far. The status is made from the last two. */
const said: string[] = []

const subjects = Object.entries(entries).flatMap(([kind, list]) =>
  list.map(({ title, hasReplicas = false, keys, observe, prepare }) => {
    const configWith = (password: string) => {
      const limits = { start_timeout_ms: 60_000, stop_timeout_ms: 60_000, monitor_timeout_ms: 60_000 }
      const resource = [{ kind, name: "db", ...limits, ...keys(password) }]
      const replicas = hasReplicas ? { replicas: true } : {}
      return clusterConfig({ service: [{ name: title, resource, ...replicas }] })
    }
    const config = configWith(secret).services[0]?.resources[0]
    if (config === undefined) throw new Error(`${title} has no resource`)
    const call = async (machine: Machine, verb: Request["verb"], more: Partial<Request> = {}) => {
      const control = machine.child("control")
      control.process.send({ service: title, config, hasReplicas, verb, epoch, ...more } satisfies Request)
      const answer = await Promise.race([once(control.process, "message"), control.ended])
      if (answer === undefined) throw new Error(control.lastWords())
      const reply: Reply = answer[0]
      said.push(reply.result, ...reply.said)
      return reply.result
    }
    const seen = (machine: Machine): string => machine.run("sh", "-c", `${observe} || true`)
    return { title, prepare, config, configWith, call, seen }
  }),
)

function startControl(machine: Machine): void {
  const program = join(import.meta.dirname, "../support/drivers/control-process.ts")
  machine.start("control", [process.execPath, program, runtimeDirectory, secret], { ipc: true })
}

/** The names of the processes that resources have started on the owner. */
function programs(): readonly string[] {
  const own = ["control", "systemd"].map((name) => owner.pidOf(owner.child(name)))
  return owner.processes().flatMap((pid) => (own.includes(pid) ? [] : [commandName(pid)]))
}

beforeAll(async () => {
  await machines.turnOn()
  for (const machine of machines.all) startControl(machine)
  await Promise.all(machines.all.flatMap((machine) => subjects.map(({ prepare }) => prepare?.(machine))))
})

afterAll(async () => {
  await Promise.all(machines.all.map((machine) => machine.turnOff()))
  owner.run("find", controlGroup, "-type", "d", "-delete")
  await machines.remove()
  rmSync(folder, { recursive: true })
})

it("every kind has an entry, unless it is always a pointer or needs DRBD", () => {
  const stoppable = kindsWhere(kinds, ({ endsWith }) => endsWith !== "next-owner")
  expect([...Object.keys(entries), "directory"].sort()).toEqual(stoppable.toSorted())
})

describe.each(subjects)("[H7] $title", ({ title, config, configWith, call, seen }) => {
  afterEach(async () => {
    expect(await call(owner, "stop")).toBe("ok")
  })

  /** Starts and stops it. Returns the time in ms that the start took. */
  async function timeOfStart(more: Partial<Request> = {}): Promise<number> {
    const from = now()
    expect(await call(owner, "start", more)).toBe("ok")
    const time = Math.ceil(now() - from)
    expect(await call(owner, "stop")).toBe("ok")
    return time
  }

  it("a second start or stop succeeds", async () => {
    for (const verb of ["start", "start", "stop", "stop"] as const) {
      expect(await call(owner, verb), verb).toBe("ok")
      expect(seen(owner) !== "", `active after ${verb}`).toBe(verb === "start")
    }
  })

  it("[S35] [S36] its monitor confirms a start and a stop, and exposes one that did nothing", async () => {
    expect(await call(owner, "start", { verified: "skipped" })).toMatch(/^failed: no check has passed/)
    expect(await call(owner, "start", { verified: "real" })).toBe("ok")
    if (kindNamedBy(config, kinds)?.endsWith === "node")
      expect(await call(owner, "stop", { verified: "skipped" })).toBe("failed: it is still running")
    expect(await call(owner, "stop", { verified: "real" })).toBe("ok")
    expect([seen(owner), await call(owner, "monitor")]).toEqual(["", "stopped"])
  })

  it("[S37] a start, checks and a stop leave no process and no descriptor", async () => {
    const descriptors = () => readdirSync(`/proc/${owner.pidOf(owner.child("control"))}/fd`).length
    const before = descriptors()
    for (const verb of ["start", "monitor", "monitor", "stop"] as const) await call(owner, verb)
    await expect.poll(programs, timeout).toEqual([])
    await expect.poll(descriptors, timeout).toBeLessThanOrEqual(before)
  })

  it("monitor and obstacle change nothing", async () => {
    expect([await call(owner, "monitor"), await call(owner, "obstacle")]).toEqual(["stopped", "ok"])
    expect(seen(owner)).toBe("")
    await expect.poll(programs, timeout).toEqual([])
    expect(await call(owner, "start")).toBe("ok")
    const before = seen(owner)
    expect([await call(owner, "monitor"), await call(owner, "obstacle")]).toEqual(["running", "ok"])
    expect(seen(owner)).toBe(before)
  })

  it("[H6] nothing starts after the right has expired, unless the lease of its epoch was renewed", async () => {
    const lease = owner.path(`${runtimeDirectory}/${title}.lease`)
    const renewed = nanosecondsOf(inMilliseconds(120_000))
    writeFileSync(lease, `${renewed}\n${epoch}\n`)
    const time = await timeOfStart({ right: -1 })
    writeFileSync(lease, `${renewed}\n0.0.1.2\n`)
    // A driver may wait for a renewal until it is cancelled.
    const late = await call(owner, "start", { right: -1, cancelAfter: 2 * time + 100 })
    expect(late, "a start must pass its right to `context.run`, or check `context.rightUntil`").toMatch(
      /^failed/,
    )
    expect(seen(owner)).toBe("")
    rmSync(lease)
  })

  it("[H6] a cancelled start leaves nothing that a stop does not clean up", async () => {
    const time = await timeOfStart()
    for (const share of [0, 0.4, 0.8]) {
      await call(owner, "start", { cancelAfter: Math.round(share * time) })
      expect(await call(owner, "stop")).toBe("ok")
      expect(seen(owner)).toBe("")
      // A start that continues in the background would be complete after this time.
      await sleep((1 - share) * time)
      expect([seen(owner), await call(owner, "monitor")]).toEqual(["", "stopped"])
      await expect.poll(programs, timeout).toEqual([])
    }
  })

  it("on another node monitor says stopped, and stop does not undo what the owner did", async () => {
    expect(await call(owner, "start")).toBe("ok")
    const before = seen(owner)
    expect(await call(other, "monitor", { epoch: neverStarted })).toBe("stopped")
    expect(await call(other, "stop", { epoch: neverStarted })).toBe("ok")
    expect([seen(owner), await call(owner, "monitor")]).toEqual([before, "running"])
  })

  it("no secret appears in the log, the status or differences", async () => {
    // Messages about programs that fail tend to quote their command line.
    const limit = millis(1)
    const hasty = { ...config, startTimeout: limit, stopTimeout: limit, monitorTimeout: limit }
    for (const verb of ["start", "monitor", "obstacle", "stop"] as const)
      await call(owner, verb, { service: `${title}-hasty`, config: hasty })
    expect(said.splice(0).filter((line) => line.includes(secret))).toEqual([])
    // The fixture gives every file the same checksum, and equal checksums are not compared further.
    const changed = { ...configWith(`${secret}-new`), checksum: "changed" }
    const differences = fileDifferences(changed, configWith(secret), kinds)
    expect(differences).not.toEqual([])
    expect(differences.join("\n"), "mark the key with `isSecret`").not.toContain(secret)
  })
})

describe("[H3] a new control process finds what runs, and can stop it", () => {
  const before = new Map<string, string>()

  beforeAll(async () => {
    for (const { title, call, seen } of subjects) {
      expect(await call(owner, "start"), title).toBe("ok")
      before.set(title, seen(owner))
    }
    const control = owner.child("control")
    process.kill(owner.pidOf(control), "SIGKILL")
    await control.ended
    startControl(owner)
  })

  it.each(subjects)("$title", async ({ title, call, seen }) => {
    expect([await call(owner, "monitor"), seen(owner)]).toEqual(["running", before.get(title)])
    expect([await call(owner, "stop"), seen(owner)]).toEqual(["ok", ""])
  })
})
