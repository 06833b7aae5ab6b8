// SPEC O9 with real agents: the operator is logged in at the site that does not run the services.

import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { beforeEach, describe, expect, it } from "vitest"
import { quickSites, timeout, twoByTwo, useLab } from "../lab.ts"
import { flag, operatorOf } from "../rehearse/operator.ts"
import { useRelease } from "../upgrades/release.ts"

const released = useRelease("0.3.0")

describe("[O9] at the standby site", () => {
  const lab = useLab({
    name: "any-node",
    sites: twoByTwo,
    hasWitness: true,
    timings: quickSites,
    services: (layout) => [flag("job", layout)],
  })
  const { run, broken } = operatorOf(lab)
  const given = async (line: string, node = "s2") => {
    const { status, output } = await run(node, line)
    expect(status, `${line}: ${output}`).toBe(0)
    return output
  }
  const statusOn = (node: string) => lab.presentStatusOf(lab.agent(node))
  const jobOn = (node: string) =>
    expect.poll(async () => (await statusOn(node)).services.find(({ name }) => name === "job"), { timeout })
  const runsOn = (owner: string) => jobOn(owner).toMatchObject({ state: "running", owner })

  beforeEach(async () => {
    await given("service move job n1 --once")
    await runsOn("n1")
    await jobOn("s2").toMatchObject({ active_site: "north" })
  })

  it("orders reach the ring that runs the service, and the history lists each once", async () => {
    await given("service stop job")
    await jobOn("n1").toMatchObject({ state: "stopped", reason_code: "stopped-by-operator" })
    await given("service start job")
    await runsOn("n1")
    await given("maintenance on job")
    await jobOn("n1").toMatchObject({ maintenance: true })
    expect((await run("s2", "ticket move main south")).output).toContain("in maintenance")
    await given("maintenance off job")
    await given("node standby n1")
    await runsOn("n2")
    await given("node online n1")
    expect(await given("explain job")).toContain("job is running on n2")
    const stops = (await given("history"))
      .split("\n")
      .filter((line) => /service.stop job|stop job/.test(line))
    expect(stops).toEqual([expect.stringContaining("(from s2)")])
  })

  it("a move takes the ticket along, and a cleanup clears the failures at both sites", async () => {
    await given("service move job s2 --once")
    await runsOn("s2")
    writeFileSync(broken("s1"), "")
    await given("service move job s1 --once", "n1")
    await jobOn("s2").toMatchObject({ state: "running", failures: [{ node: "s1" }] })
    rmSync(broken("s1"))
    await given("ticket move main north", "n2")
    await runsOn("n1")
    expect(await given("ticket move main north")).toContain("site north already holds the ticket")
    await given("service cleanup job", "n2")
    await jobOn("s2").toMatchObject({ failures: [] })
  })

  it("a change that restarts the service is previewed and made by its site", async () => {
    const file = join(lab.cluster.layout.directory, "next.toml")
    const text = readFileSync(lab.cluster.layout.configFile, "utf8")
    writeFileSync(file, text.replace(/^version = 1$/m, "version = 2").replace("rm -f ", "rm -f -- "))
    expect(await given(`config apply ${file}`)).toBe(await given(`config apply ${file}`, "n1"))
    expect(await given(`config apply ${file} --yes`)).toContain("version 2 is active")
    expect((await statusOn("s2")).configuration.version).toBe(2)
    await runsOn("n1")
  })

  it("a link is added to the other site", async () => {
    const words = lab.cluster
      .agentsOf("north")
      .map(({ name, node }) => `${name}=127.0.9.${node.id}:${node.link.split(":")[1]}`)
    await given(`link add ${words.join(" ")}`)
    expect((await statusOn("n1")).peers.find(({ name }) => name === "n2")?.links).toHaveLength(2)
  })

  it("a command for a holder that is cut off fails, and does nothing", async () => {
    await lab.cluster.network.setWan("cut")
    expect(await run("s2", "service stop job")).toEqual({
      status: 1,
      output: expect.stringContaining("site north, which does not answer: run it on n1 or n2"),
    })
    for (const node of ["s1", "s2"]) expect((await run(node, "service stop job")).status).toBe(1)
    await lab.restore()
    await runsOn("n1")
  })

  it("a node of the other site is fenced and removed", async () => {
    await lab.agent("n2").stop(timeout)
    await expect.poll(async () => (await statusOn("n1")).ring?.members, { timeout }).toEqual(["n1"])
    await expect.poll(async () => (await statusOn("n1")).rights.voice.held, { timeout }).toBe(true)
    await given("fence confirm n2 --yes")
    expect((await statusOn("n1")).events).toContainEqual(expect.objectContaining({ kind: "fence-confirmed" }))
    await lab.restore()
    expect(await given("node remove n2 --yes")).toContain("n2 is no longer a node")
    expect((await statusOn("s2")).peers.map(({ name }) => name)).toEqual(["n1", "s1"])
  })
})

describe("[O9] beside a site of 0.3.0", () => {
  const sites = [
    { name: "north", nodes: ["n1"] },
    { name: "south", nodes: ["s1"] },
  ]
  const lab = useLab({ name: "any-node-older", sites, hasWitness: true, timings: quickSites, starts: false })
  const { run } = operatorOf(lab)

  it("a command for that site fails, and says why", async () => {
    lab.agent("n1").install(released)
    for (const agent of lab.cluster.agents) agent.start()
    await lab.settled()
    if (lab.owner().node === "s1") await run("s1", "ticket move main north")
    await lab.statusWhen(
      lab.agent("s1"),
      "the service at north",
      ({ services }) => services[0]?.active_site === "north",
    )
    for (const line of ["service stop ledger", "node standby n1", "rehearse ledger"])
      expect(await run("s1", line)).toEqual({
        status: 1,
        output: expect.stringContaining("site north, which runs a release before 0.4.0: run it on n1"),
      })
  })
})
