// Agents of Debian's `resource-agents`, run as the control process runs them. To add one, add an entry to the table: it is
// probed, started, found running by the next control process, and stopped, or refused.
import { execFileSync } from "node:child_process"
import { existsSync, readdirSync, truncateSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, onTestFinished, test } from "vitest"
import { Clones } from "../../node-agent/control/services/clones.ts"
import { OcfAgent } from "../../node-agent/resources/ocf/agent.ts"
import { checkOcf } from "../../node-agent/resources/ocf/check.ts"
import type { OcfResource } from "../../node-agent/resources/ocf/description.ts"
import { ocfRoot, readOcfMetadata } from "../../node-agent/resources/ocf/metadata.ts"
import { millis, serviceName } from "../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../support/driver-context.ts"
import { blocksBelow } from "../support/pages/pages.ts"
import {
  clusterConfig,
  eventually,
  inMilliseconds,
  serviceOf,
  temporaryDirectory,
} from "../unit/control/fixtures.ts"

const heartbeat = `${ocfRoot}/resource.d/heartbeat`

const postgres = "/usr/lib/postgresql/15/bin"
/** PostgreSQL's own user has to reach it. */
const databaseFolder = "/dev/shm/pgsql"

interface Case {
  readonly title: string
  /** The resources of one service, in the order of their start. The folder is empty and the service's own. */
  readonly agents: (folder: string) => readonly OcfResource[]
  /** A condition that holds only while the service runs; or why the service does not start. */
  readonly seen: ((folder: string) => boolean) | RegExp
}

const cases: readonly Case[] = [
  {
    title: "IPaddr2",
    agents: () => [ocf("ip", "IPaddr2", { ip: "127.77.93.5", nic: "lo", cidr_netmask: "32" })],
    seen: () => outputOf("ip", "address", "show", "dev", "lo").includes("inet 127.77.93.5/32"),
  },
  {
    title: "Filesystem, and Dummy with its state on that file system",
    agents: (folder) => [
      ocf("disk", "Filesystem", { device: "tmpfs", directory: folder, fstype: "tmpfs" }),
      ocf("dummy", "Dummy", { state: `${folder}/state` }),
    ],
    seen: (folder) => existsSync(`${folder}/state`) && outputOf("cat", "/proc/mounts").includes(folder),
  },
  {
    title: "pgsql",
    agents: () => {
      const [data, socketdir] = [`${databaseFolder}/data`, databaseFolder]
      execFileSync("install", ["--directory", "--owner=postgres", socketdir])
      execFileSync("su", ["postgres", "-c", `${postgres}/initdb --no-sync ${data}`])
      const programs = { pgctl: `${postgres}/pg_ctl`, psql: `${postgres}/psql` }
      const places = { pgdata: data, socketdir, start_opt: `-k ${socketdir}`, logfile: `${socketdir}/log` }
      return [ocf("db", "pgsql", { ...programs, ...places })]
    },
    seen: () => existsSync(`${databaseFolder}/data/postmaster.pid`),
  },
  {
    title: "mysql without its program",
    agents: () => [ocf("db", "mysql", { binary: "/no/such/mysqld" })],
    seen: /exit status 5, not installed: Setup problem: couldn't find command: \/no\/such\/mysqld/,
  },
  {
    title: "Squid without its program",
    agents: () => [
      ocf("daemon", "Squid", {
        ...{ squid_exe: "/no/such", squid_conf: "/no/such", squid_pidfile: "/no/such", squid_port: "1" },
      }),
    ],
    seen: /^start of daemon: exit status [56],/,
  },
  {
    title: "named without its program",
    agents: () => [ocf("daemon", "named", { named: "/no/such" })],
    seen: /^start of daemon: exit status [56],/,
  },
  {
    title: "syslog-ng without its program",
    agents: () => [ocf("daemon", "syslog-ng", { configfile: "/no/such", syslog_ng_binary: "/no/such" })],
    seen: /^start of daemon: exit status [56],/,
  },
]

describe("[H7] an OCF agent", () => {
  test.each(cases)("$title", async ({ agents, seen }) => {
    const folder = temporaryDirectory()
    const { runner, outcome } = serviceOf(() => agents(folder))
    expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
    runner.start(1, "1.2.3", soon())
    const started = await outcome(1)
    if (seen instanceof RegExp) {
      expect(started).toMatchObject({ kind: "service-start-failed", reason: expect.stringMatching(seen) })
      return
    }
    expect(started).toMatchObject({ kind: "service-started" })
    expect(seen(folder)).toBe(true)
    expect(await runner.discover(false), "by the next control process").toMatchObject({
      state: "running",
      epoch: "1.2.3",
    })
    runner.stop(2)
    expect(await outcome(2)).toMatchObject({ kind: "service-stopped" })
    expect(seen(folder)).toBe(false)
    expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
  })

  test("that dies is noticed by its monitor", async () => {
    const state = join(temporaryDirectory(), "dummy.state")
    const { runner, outcome, events } = serviceOf(() => [
      { ...ocf("dummy", "Dummy", { state }), monitorInterval: millis(50) },
    ])
    runner.start(1, "1", soon())
    await outcome(1)
    execFileSync("rm", [state])
    const died = await eventually(() => events.find(({ kind }) => kind === "service-died"), 10_000)
    expect(died).toMatchObject({ reason: "dummy: not running" })
    runner.stop(2)
    await outcome(2)
  })

  test("whose parameters it does not know is started, with a warning", async () => {
    const { runner, outcome, printed } = serviceOf((directory) => [
      ocf("dummy", "Dummy", { stat: "/x", state: join(directory, "state") }),
    ])
    runner.start(1, "1", soon())
    expect(await outcome(1)).toMatchObject({ kind: "service-started" })
    expect(printed.join()).toMatch(/ocf:heartbeat:Dummy: no parameter stat; there are fake, .*state/)
    runner.stop(2)
    await outcome(2)
  })

  test("that is not installed is refused by its name", async () => {
    expect(await readOcfMetadata("ocf:heartbeat:NoSuchAgent")).toEqual({
      kind: "failed",
      reason: `${heartbeat}/NoSuchAgent is missing or not executable`,
    })
  })

  test("describes itself in a form that is understood, whichever it is", async () => {
    const names = readdirSync(heartbeat).filter((name) => !/^\.|\.orig$/.test(name))
    const refused: string[] = []
    for (const name of names) {
      const result = await readOcfMetadata(`ocf:heartbeat:${name}`)
      if (result.kind === "failed") refused.push(`${name}: ${result.reason}`)
    }
    expect(refused).toEqual([])
    expect(names.length).toBeGreaterThan(50)
  })
})

describe("[S29] an OCF agent in a clone", () => {
  /** Returns what the control process reports once it has tried to start the clone. */
  async function started(type: string, parameters: Readonly<Record<string, string>>): Promise<string> {
    const resource = { kind: "ocf", name: "it", agent: `ocf:heartbeat:${type}`, parameters }
    const config = clusterConfig({ service: [{ name: "files", clone: true, resource: [resource] }] })
    const [node] = config.nodes
    if (node === undefined) throw new Error("the cluster has nodes")
    const reports: string[] = []
    const clones = new Clones({
      ...{ config, node, runtimeDirectory: temporaryDirectory() },
      replicationPasswords: () => [],
      log: () => undefined,
      emit: (event) => {
        if (event.kind === "clone-told") reports.push(event.runs ? "runs" : event.reason)
      },
    })
    onTestFinished(() => clones.shutDown())
    clones.start([])
    clones.keep(serviceName("files"), "run")
    return eventually(() => reports.find((report) => /^runs|start of it/.test(report)), 60_000)
  }

  test("does not mount an ext4 disk, which every other node would mount too", async () => {
    const [image, directory] = [join(temporaryDirectory(), "disk"), temporaryDirectory()]
    execFileSync("mkfs.ext4", ["-q", image, "8M"])
    const report = await started("Filesystem", { device: image, directory, fstype: "ext4", options: "loop" })
    expect(report).toMatch(/ext4 on .* is NOT cluster-aware/)
    expect(outputOf("cat", "/proc/mounts")).not.toContain(directory)
  })

  test("mounts a file system that is safe on several nodes", async () => {
    const directory = temporaryDirectory()
    expect(await started("Filesystem", { device: "tmpfs", directory, fstype: "tmpfs" })).toBe("runs")
  })

  test("adds an address on each node, without load sharing", async () => {
    expect(await started("IPaddr2", { ip: "127.77.93.6", nic: "lo", cidr_netmask: "32" })).toBe("runs")
  })
})

test("the disk of the NFS recipe fails its check when the device is dead", async () => {
  const image = join(temporaryDirectory(), "disk")
  const directory = temporaryDirectory()
  execFileSync("mkfs.ext4", ["-q", image, "8M"])
  const device = outputOf("losetup", "--find", "--show", image).trim()
  onTestFinished(() => void execFileSync("losetup", ["--detach", device]))
  const recipe = blocksBelow("docs/how-to/set-up/recipes.md", "## An NFS server").map(({ text }) => text)
  const checkLevel = Number(/^check_level = (\d+)/m.exec(recipe.join("\n"))?.[1] ?? 0)
  const config = { ...ocf("disk", "Filesystem", { device, directory, fstype: "ext4" }), checkLevel }
  const disk = new OcfAgent(config, contextOf(temporaryDirectory()))
  await disk.start(rightOf("1"), signal)
  onTestFinished(() => disk.stop("1"))
  expect(await disk.monitor("1")).toEqual({ kind: "running" })
  truncateSync(image)
  execFileSync("losetup", ["--set-capacity", device])
  expect(await disk.monitor("1")).toMatchObject({ kind: "failed" })
})

const soon = () => inMilliseconds(20_000)
const outputOf = (program: string, ...parameters: readonly string[]): string =>
  execFileSync(program, parameters, { encoding: "utf8" })

function ocf(name: string, type: string, parameters: Readonly<Record<string, string>>): OcfResource {
  const limit = millis(20_000)
  const limits = { startTimeout: limit, stopTimeout: limit, monitorTimeout: limit, monitorInterval: limit }
  return { kind: "ocf", name, agent: `ocf:heartbeat:${type}`, parameters, ...limits }
}

describe("[H7] Delay, which advises 30 s for each action,", () => {
  function delay(keys: object) {
    const parameters = { startdelay: "0", stopdelay: "0", mondelay: "6" }
    const resource = [{ kind: "ocf", name: "slow", agent: "ocf:heartbeat:Delay", parameters, ...keys }]
    const [service] = clusterConfig({ service: [{ name: "db", resource }] }).services
    if (service === undefined) throw new Error("there is no service")
    return { service, config: service.resources[0] as OcfResource }
  }

  test("may take longer than the default to answer, unless the file sets a timeout", async () => {
    const [advised, limited] = [{}, { monitor_timeout_ms: 1_000 }].map(
      (keys) => new OcfAgent(delay(keys).config, contextOf(temporaryDirectory())),
    )
    await advised?.start(rightOf("1"), signal)
    onTestFinished(() => advised?.stop("1"))
    await Promise.all([
      expect(advised?.monitor("1")).resolves.toEqual({ kind: "running" }),
      expect(limited?.monitor("1")).rejects.toThrow("time limit exceeded"),
    ])
  })

  test("is shown with the timeouts that it gets, and with a warning about its stop timeout", async () => {
    const { config, service } = delay({})
    expect(await checkOcf(config, service)).toMatchObject({
      problems: [],
      warnings: ["stop_timeout_ms is 20000, ocf:heartbeat:Delay advises 30000; set it in the file"],
      changes: [
        "uses start_timeout_ms = 30000 (the agent's advice), stop_timeout_ms = 20000, monitor_timeout_ms = 30000 (the agent's advice)",
      ],
    })
  })
})
