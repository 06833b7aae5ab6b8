// `quorumbeat rehearse` with real agents at one site: the plan, failures, interruptions and replicas.

import { spawn } from "node:child_process"
import { once } from "node:events"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { describe, expect, it } from "vitest"
import { now } from "../../support/cluster/waiting.ts"
import { quickSites, timeout, useLab } from "../lab.ts"
import { flag, operatorOf } from "./operator.ts"

/** In ms. The gap in the log of `ledger` includes its pauses between writes. */
const writeInterval = 100

describe("at one site", () => {
  const lab = useLab({
    name: "rehearse",
    sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
    hasWitness: false,
    services: (layout) => [
      flag("cache", layout, { only_with: ["ledger"] }),
      flag("job", layout, { after: ["ledger"] }),
    ],
  })
  const { start, run, placement, placed, broken } = operatorOf(lab)
  const usual = ["cache a1 -", "job a1 -", "ledger a1 a1"]
  const prepare = async () => {
    await run("a1", "service move ledger a1")
    await placed("a1", usual)
  }

  it("shows the plan and changes nothing, and refuses in maintenance", async () => {
    await prepare()
    const before = lab.owner()
    await run("a1", "node standby a3")
    const plan = await run("a2", "rehearse ledger")
    expect(plan.output).toContain(
      [
        "ledger: from a1 to a2 and back",
        "  cache moves along (only_with)",
        "  job keeps running, but may notice the gap (after)",
        "ledger: skip a3: a3 is in standby",
      ].join("\n"),
    )
    expect(plan.status).toBe(0)
    await run("a1", "node online a3")
    await run("a1", "maintenance on")
    const refused = await run("a1", "rehearse --yes")
    await run("a1", "maintenance off")
    expect(refused).toEqual({ status: 1, output: expect.stringMatching(/cannot rehearse: .*maintenance/) })
    expect(await run("a1", "rehearse nothing")).toEqual({
      status: 2,
      output: "quorumbeat: there is no service nothing\n",
    })
    await lab.undisturbed(before, 0)
  })

  it("visits each node and returns, and no gap is shorter than the service's own log shows", async () => {
    await prepare()
    const from = now()
    const { status, output } = await run("a2", "rehearse ledger --yes --hold 0 --json")
    const report = JSON.parse(output)
    expect(report).toMatchObject({ outcome: "passed", problems: [], not_restored: [] })
    expect(status).toBe(0)
    const tenures = lab.ledger.tenures().filter(({ last }) => last >= from)
    expect(tenures.map(({ node }) => node)).toEqual(["a1", "a2", "a1", "a3", "a1"])
    const moves = report.switchovers.filter(({ service }: { service: string }) => service === "ledger")
    expect(moves.map(({ to }: { to: string }) => to)).toEqual(["a2", "a1", "a3", "a1"])
    for (const [index, { gap_ms }] of moves.entries())
      expect(gap_ms + writeInterval).toBeGreaterThan(
        (tenures[index + 1]?.first ?? 0) - (tenures[index]?.last ?? 0),
      )
    expect(await placement("a1")).toEqual(usual)
  })

  it("stops at a start that fails on the target, and restores the placement", async () => {
    await prepare()
    writeFileSync(broken("a2"), "")
    const { status, output } = await run("a1", "rehearse job --yes --hold 0")
    rmSync(broken("a2"))
    expect(await placement("a1")).toEqual(usual)
    await run("a2", "service cleanup job")
    expect(output).toContain("problem: job failed on a2")
    expect(output).not.toContain("-> a3")
    expect(output).toContain("failed; placement and preferences are as before")
    expect(status).toBe(1)
  })

  it("[S13] does not repeat a failed start on the preferred node", async () => {
    await prepare()
    await run("a1", "service move job a1")
    await placed("a1", ["cache a1 -", "job a1 a1", "ledger a1 a1"])
    writeFileSync(broken("a1"), "")
    const { status, output } = await run("a1", "rehearse job --yes --hold 0")
    const { services } = await lab.presentStatusOf(lab.agent("a1"))
    rmSync(broken("a1"))
    await run("a1", "service cleanup job")
    await run("a1", "service move job a1 --once")
    const { failures, preferred } = services.find(({ name }) => name === "job") ?? {}
    expect({ failures, preferred }).toEqual({ failures: [{ node: "a1", count: 1 }], preferred: undefined })
    expect(output).toContain("To restore that: quorumbeat service move job a1")
    expect(status).toBe(1)
  })

  it("[S13] `service move` on a terminal waits, and says where the service runs", async () => {
    const move = async (words: string) => {
      const directory = lab.agent("a1").node.runtimeDirectory
      const line = `${process.execPath} ${lab.program} service move job ${words} --runtime-dir ${directory}`
      const child = spawn("script", ["-qfec", line, "/dev/null"])
      const [output, [status]] = await Promise.all([text(child.stdout), once(child, "close")])
      return `${status} ${output}`
    }
    await prepare()
    writeFileSync(broken("a2"), "")
    const failed = await move("a2")
    rmSync(broken("a2"))
    expect(failed).toMatch(/^1 .*job failed on a2, and runs on a1\. On a2, read journalctl/s)
    expect(await placement("a1")).toEqual(usual)
    await run("a1", "service cleanup job")
    expect(await move("a2")).toMatch(/^0 .*job runs on a2/s)
    await run("a1", "node standby a3")
    const waiting = await move("a3")
    expect(await move("a1 --once")).toMatch(/^0 .*job runs on a1/s)
    await run("a1", "node online a3")
    expect(waiting).toMatch(/^1 .*job has not moved to a3 yet, and runs on a2/s)
  })

  it.each([
    ["SIGINT", 130],
    ["SIGHUP", 129],
  ] as const)("restores the placement and the preference after %s", async (signal, expected) => {
    await prepare()
    const { child, ended, printed } = start("a1", "rehearse ledger --yes --hold 600")
    await printed(signal === "SIGINT" ? "ledger: a1 -> a2" : "A gap runs")
    if (signal === "SIGHUP") for (const stream of [child.stdout, child.stderr]) stream.destroy()
    child.kill(signal)
    expect((await ended).status).toBe(expected)
    expect(await placement("a1")).toEqual(usual)
  })

  it("refuses a second rehearsal, and leaves nothing stopped, pinned or locked after SIGKILL", async () => {
    await prepare()
    const { child, ended, printed } = start("a1", "rehearse ledger --yes --hold 600")
    await printed("cache: a1 -> a2")
    for (const node of ["a1", "a3"])
      expect(await run(node, "rehearse --yes")).toEqual({
        status: 1,
        output: expect.stringContaining("cannot rehearse: another rehearsal is running on a1"),
      })
    child.kill("SIGKILL")
    await ended
    await placed("a1", ["cache a2 -", "job a1 -", "ledger a2 -"])
    const next = start("a1", "rehearse ledger --yes --hold 600")
    await next.printed("ledger: a2 -> a1")
    next.child.kill("SIGTERM")
    expect((await next.ended).status).toBe(143)
    expect(await placement("a1")).toEqual(["cache a2 -", "job a1 -", "ledger a2 -"])
  })

  it("keeps a preference that an operator sets before the service's turn", async () => {
    await prepare()
    await run("a1", "node standby a3")
    const { ended, printed } = start("a1", "rehearse --yes --hold 2")
    await printed("job: a1 -> a2")
    await run("a1", "service move ledger a3")
    const { output } = await ended
    const after = await placement("a1")
    await run("a1", "service move ledger a1")
    await run("a1", "node online a3")
    expect(output).toContain("problem: an operator has given a command for ledger")
    expect(after).toContain("ledger a1 a3")
  })

  it("does not start a service that an operator stops meanwhile", async () => {
    await prepare()
    const { ended, printed } = start("a1", "rehearse job --yes --hold 600")
    await printed("job: a1 -> a2")
    await run("a3", "service stop job")
    expect(await ended).toEqual({
      status: 1,
      output: expect.stringContaining("NOT RESTORED: job is stopped"),
    })
    expect(await placement("a1")).toEqual(["cache a1 -", "ledger a1 a1"])
  })
})

describe("an operator's command while the services are at the other site", () => {
  const lab = useLab({
    name: "rehearse-away",
    sites: [
      { name: "north", nodes: ["n1"] },
      { name: "south", nodes: ["s1"] },
    ],
    hasWitness: true,
    timings: quickSites,
    services: (layout) => [flag("job", layout)],
  })
  const { start, run, placement, placed } = operatorOf(lab)

  it.each([
    ["n1", "maintenance on", "maintenance off", ["job s1 -", "ledger s1 -"]],
    ["n1", "maintenance on --this-site", "maintenance off", ["job s1 -", "ledger s1 -"]],
    ["s1", "service stop job", "service start job", ["ledger s1 -"]],
  ])("leaves the ticket there: on %s, %s", async (node, command, undo, expected) => {
    if (lab.owner().node === "s1") await run("s1", "ticket move main north")
    await placed("n1", ["job n1 -", "ledger n1 -"])
    const { ended, printed } = start("n1", "rehearse job --yes --hold 600")
    for (const name of ["job", "ledger"]) await printed(`${name}: n1 -> s1`)
    await run(node, command)
    const { status, output } = await ended
    const there = await placement("s1")
    await run(node, undo)
    expect(output).toContain("NOT RESTORED: job is not back")
    expect(status).toBe(1)
    expect(there).toEqual(expected)
  })
})

describe.each(["follow", "in-sync"])("a service with replicas and other_sites = %s", (otherSites) => {
  const support = join(import.meta.dirname, "../../support/replicated-store")
  const lab = useLab({
    name: `rehearse-${otherSites}`,
    sites: [
      { name: "north", nodes: ["n1", "n2"] },
      { name: "south", nodes: ["s1"] },
    ],
    hasWitness: true,
    hasLedger: false,
    timings: quickSites,
    services: ({ directory }) => {
      const replica = ["/bin/sh", join(support, "store.sh"), directory]
      const [start, stop, monitor] = [
        [...replica, "start"],
        [...replica, "stop"],
        [...replica, "monitor"],
      ]
      const environment = { STORE_NODE: process.execPath, STORE_PROGRAM: join(support, "store.ts") }
      const keys = { replicas: true, other_sites: otherSites, proof: "self-lease", self_lease_margin_ms: 50 }
      const store = { kind: "command", name: "store", start, stop, monitor, replica, environment }
      return [{ name: "db", keys, resources: [store] }]
    },
  })
  const { run, placement } = operatorOf(lab)

  it("visits only replicas that have every write", async () => {
    const site = otherSites === "in-sync" ? "to site south and back" : "skip site south: no node can take db"
    await expect
      .poll(() => run("n1", "rehearse db"), { timeout: 2 * timeout })
      .toEqual({ status: 0, output: expect.stringMatching(new RegExp(`to n\\d and back\\n.*${site}`)) })
    const before = await placement("n1")
    const { output } = await run("n1", "rehearse db --yes --hold 0")
    expect(output).toContain(`passed: ${otherSites === "in-sync" ? 2 : 1} of 2 targets tested`)
    expect(await placement("n1")).toEqual(before)
  })
})
