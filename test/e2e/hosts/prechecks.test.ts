// Real agents at two sites in different subnets. What the standby site lacks shows before any failure (SPEC S31).

import { afterAll, expect, it } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { Keys, ServicePlan } from "../../support/cluster/cluster-toml.ts"
import { controlGroup, startSystemd } from "../../support/drivers/entries.ts"
import { quickSites, timeout, useLab } from "../lab.ts"
import { operatorOf } from "../rehearse/operator.ts"

const sites = [
  { name: "north", nodes: ["n1"] },
  { name: "south", nodes: ["s1"] },
]
const agents = "/usr/lib/ocf/resource.d/heartbeat"
const job = `#!/bin/sh
case $1 in start) : >/run/job.on ;; stop) rm -f /run/job.on ;; *) [ -e /run/job.on ] || exit 7 ;; esac`

const selfLease = (name: string, resource: Keys): ServicePlan => ({
  name,
  keys: { proof: "self-lease", self_lease_margin_ms: 50 },
  resources: [{ name, monitor_interval_ms: 3_000, ...resource }],
})

const lab = useLab({
  name: "prechecks",
  sites,
  hasWitness: true,
  timings: quickSites,
  machines: {
    sites,
    overlays: { "/run": ["*"], [agents]: [] },
    setup: `printf '%s\\n' '${job}' >/run/job && chmod +x /run/job
mount -t cgroup2 none /sys/fs/cgroup`,
  },
  services: [
    { name: "web", resources: [{ kind: "ip", name: "address", address: "10.97.0.50/24" }] },
    selfLease("job", {
      kind: "command",
      start: ["/run/job", "start"],
      stop: ["/run/job", "stop"],
      monitor: ["/run/job", "monitor"],
    }),
    selfLease("unit", { kind: "systemd", unit: "daemon.service" }),
    selfLease("agent", { kind: "ocf", agent: "ocf:heartbeat:Dummy", parameters: { state: "/run/dummy" } }),
  ],
  companions: async ({ machines }) => {
    for (const machine of ["n1", "s1"].map((name) => machines.of(name))) {
      await machine.turnOn()
      await startSystemd(machine)
    }
    // The clients' subnet. That of the nodes would cut a site off from the other one if it were at both.
    machines.of("n1").run("ip", "address", "add", "10.97.0.1/24", "dev", "eth0")
  },
})
const { run } = operatorOf(lab)

afterAll(async () => {
  await lab.cluster.turnOff("n1", "s1")
  lab.machines.of("n1").run("find", controlGroup, "-type", "d", "-delete")
})

const atSouth = (script: string) => lab.machines.of("s1").run("sh", "-ec", script)

async function verdictOf(node: string) {
  const answer = await lab.agent(node).status()
  return answer && judge(answer)
}

const threats = async () => (await verdictOf("n1"))?.threats.map(({ text }) => text).join("\n")
const standby = async () => (await verdictOf("s1"))?.standby_site.join("\n")

async function isForeseen(service: string, detail: string): Promise<void> {
  const reason = `s1 is unable: ${detail}`
  await expect
    .poll(threats, { timeout })
    .toMatch(new RegExp(`site north.* is lost, ${service} stops: .*${reason}`))
  await expect.poll(standby, { timeout }).toContain(`NOT READY to take over ${service}: ${reason}`)
}

async function isSurvived(): Promise<void> {
  await expect.poll(async () => (await verdictOf("n1"))?.next_failure.outcome, { timeout }).toBe("survived")
  await expect.poll(standby, { timeout }).toMatch(/^ready to take over [^\n]*$/)
}

it("[S31] a standby site in another subnet is not ready, and does not get the ticket", async () => {
  await isForeseen("web", "no interface")
  expect((await run("n1", "status")).output).toContain("NOT SURVIVED")
  expect(await threats()).toContain("(is the key sites missing?)")
  const { status, output } = await run("n1", "ticket move main south")
  expect(output).toContain("no node of site south is able to run web: s1 is unable: no interface")
  expect(status).not.toBe(0)
  expect((await verdictOf("n1"))?.not_running).toEqual([])
  // Only the subnet matters. The owner's address is no obstacle.
  atSouth("ip address add 10.97.0.2/24 dev eth0")
  await isSurvived()
})

it("[S31] a program, a unit and an agent that go missing are noticed, and so is their return", async () => {
  atSouth("ip address replace 10.97.0.2/24 dev eth0")
  atSouth(`mv /run/job /run/units/daemon.service ${agents}/Dummy /run/systemd; systemctl daemon-reload`)
  await isForeseen("job", "/run/job cannot be run")
  await isForeseen("agent", `${agents}/Dummy cannot be run`)
  await isForeseen("unit", "systemd cannot start daemon.service: not-found")
  atSouth(
    `cd /run/systemd; mv job /run; mv daemon.service /run/units; mv Dummy ${agents}; systemctl daemon-reload`,
  )
  await isSurvived()
  expect((await run("n1", "ticket move main south")).status).toBe(0)
  const states = async () => (await lab.statusOf(lab.agent("s1"))).services.map(({ state }) => state)
  await expect.poll(states, { timeout }).toEqual(Array(5).fill("running"))

  // The way around a precheck that the operator does not believe.
  lab.machines.of("n1").run("mv", "/run/job", "/run/systemd")
  const atNorth = async () => (await verdictOf("n1"))?.standby_site.join("\n")
  await expect.poll(atNorth, { timeout }).toContain("NOT READY to take over job")
  await expect
    .poll(async () => JSON.stringify((await lab.statusOf(lab.agent("s1"))).sites), { timeout })
    .toContain("/run/job cannot be run")
  expect((await run("s1", "ticket move main north")).output).toContain("is able to run job")
  expect((await run("s1", "service stop job")).status).toBe(0)
  await expect.poll(states, { timeout }).toContain("stopped")
  expect((await run("s1", "ticket move main north")).status).toBe(0)
  lab.machines.of("n1").run("mv", "/run/systemd/job", "/run")
  expect((await run("s1", "service start job")).status).toBe(0)
  await isSurvived()
})
