// Monitoring of real agents: metrics that a real Prometheus scrapes, each query of the dashboard, the alert rules, and
// the plugin for Nagios.

import { spawnSync } from "node:child_process"
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join, resolve } from "node:path"
import { afterAll, describe, expect, it } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { Child } from "../../support/cluster/child.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { timeout, useLab } from "../lab.ts"

const [metricsPort, prometheusPort] = [29_405, 29_090]
const monitoring = resolve(import.meta.dirname, "../../../node-agent/packaging/monitoring")

const lab = useLab({
  name: "monitoring",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  // The agents share this machine, so only the first one gets the port. The others say so and run on.
  agentOptions: () => ["--metrics", `127.0.0.1:${metricsPort}`],
})

const metrics = async (): Promise<string> => {
  const answer = await fetch(`http://127.0.0.1:${metricsPort}/metrics`)
  expect(answer.headers.get("content-type")).toBe("text/plain; version=0.0.4; charset=utf-8")
  return answer.text()
}

describe("the metrics of an agent", () => {
  it("pass the checks of promtool, and say what the status says", async () => {
    await lab.settled()
    const text = await metrics()
    const { status, stdout, stderr } = spawnSync("promtool", ["check", "metrics"], {
      input: text,
      encoding: "utf8",
    })
    // The last name has the unit of the exporter that it imitates.
    expect({ status, output: stdout + stderr }).toEqual({ status: 0, output: "" })
    expect(text).toMatch(/^quorumbeat_quorate 1$/m)
    expect(text).toMatch(/^quorumbeat_verdict\{state="healthy"\} 1$/m)
    expect(text).toMatch(/^quorumbeat_next_failure\{outcome="survived"\} 1$/m)
    expect(text).toMatch(/^quorumbeat_service_nowhere\{.*\} 0$/m)
    expect(text).toMatch(/^quorumbeat_ring_members 3$/m)
    expect(text).toMatch(new RegExp(`^quorumbeat_service_active\\{.*owner="${lab.owner().node}"\\} 1$`, "m"))
    expect(text).toMatch(/^ha_cluster_corosync_quorum_votes\{type="quorum"\} 2$/m)
  })

  it("count a takeover with its cause", async () => {
    await lab.settled()
    const owner = lab.ownerAgent()
    const node = nodeId(owner.node.id)
    await owner.command({ kind: "node-standby", node })
    await waitFor(
      { what: "the takeover counted", limit: timeout, interval: pace },
      async () => /^quorumbeat_takeovers_total\{.*cause="standby"\} 1$/m.test(await metrics()) || undefined,
    )
    await owner.command({ kind: "node-online", node })
  })
})

describe("a real Prometheus", () => {
  let child: Child | undefined
  afterAll(() => child?.signalGroup("SIGKILL"))

  it("has an answer to each query of the dashboard", async () => {
    const folder = join(lab.cluster.layout.directory, "prometheus")
    mkdirSync(folder, { recursive: true })
    copyFileSync(join(monitoring, "alerts.yml"), join(folder, "alerts.yml"))
    const target = `{ targets: ["127.0.0.1:${metricsPort}"] }`
    writeFileSync(
      join(folder, "prometheus.yml"),
      `global: { scrape_interval: 1s }
rule_files: [alerts.yml]
scrape_configs: [{ job_name: quorumbeat, static_configs: [${target}] }]
`,
    )
    child = new Child({
      name: "prometheus",
      program: [
        "prometheus",
        `--config.file=${folder}/prometheus.yml`,
        `--storage.tsdb.path=${folder}/data`,
        `--web.listen-address=127.0.0.1:${prometheusPort}`,
      ],
      logFile: join(folder, "log"),
    })
    const dashboard = JSON.parse(readFileSync(join(monitoring, "dashboard.json"), "utf8"))
    const queries: readonly string[] = dashboard.panels.flatMap(
      ({ targets }: { targets: { expr: string }[] }) =>
        targets.map(({ expr }) => expr.replaceAll("$__rate_interval", "30s")),
    )
    expect(queries.length).toBeGreaterThan(10)
    // A cluster without a witness has no way to one.
    const expected = queries.filter((query) => !query.includes("witness"))
    await waitFor({ what: "an answer to each query", limit: 3 * timeout, interval: 1_000 }, async () => {
      const answers = await Promise.all(expected.map(ask))
      return answers.every((count) => count > 0) || undefined
    })
  })

  it("fires the alert rules as their test says", () => {
    const folder = join(lab.cluster.layout.directory, "rules")
    mkdirSync(folder, { recursive: true })
    copyFileSync(join(monitoring, "alerts.yml"), join(folder, "alerts.yml"))
    const test = join(folder, "alerts.test.yml")
    copyFileSync(resolve(import.meta.dirname, "../../fixtures/monitoring/alerts.test.yml"), test)
    const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", test], { encoding: "utf8" })
    expect({ status, output: stdout + stderr }).toMatchObject({ status: 0 })
  })

  it("has a test in which each alert rule fires", () => {
    const rules = readFileSync(join(monitoring, "alerts.yml"), "utf8")
    const tests = readFileSync(
      resolve(import.meta.dirname, "../../fixtures/monitoring/alerts.test.yml"),
      "utf8",
    )
    const names = [...rules.matchAll(/- alert: (\w+)/g)].map(([, name]) => name)
    // An expectation of no alert stands on the same line.
    const firing = new Set([...tests.matchAll(/alertname: (\w+)\n\s+exp_alerts:\n/g)].map(([, name]) => name))
    expect(names.length).toBeGreaterThan(0)
    expect(names.filter((name) => !firing.has(name))).toEqual([])
  })
})

/** How many series answer the query. */
async function ask(query: string): Promise<number> {
  const url = `http://127.0.0.1:${prometheusPort}/api/v1/query?query=${encodeURIComponent(query)}`
  const answer = await fetch(url).catch(() => undefined)
  // While it starts, it answers with other statuses and no JSON.
  const body = answer?.ok === true ? JSON.parse(await answer.text()) : undefined
  return body?.status === "success" ? body.data.result.length : 0
}

describe("quorumbeat check", () => {
  const check = (runtimeDirectory: string) =>
    spawnSync(process.execPath, [lab.program, "check", "--runtime-dir", runtimeDirectory], {
      encoding: "utf8",
    })

  it("says OK with performance data, CRITICAL without an agent", async () => {
    await lab.settled()
    const { runtimeDirectory } = lab.agent("a1").node
    const { status, stdout } = check(runtimeDirectory)
    expect(stdout).toMatch(
      /^QUORUMBEAT OK - 3 of 3 nodes, quorum, 1 of 1 services running, next failure survived \| 'nodes'=3;3:;;0;3 /,
    )
    expect(status).toBe(0)
    const missing = check(join(runtimeDirectory, "nowhere"))
    expect([missing.status, missing.stdout]).toEqual([
      2,
      expect.stringMatching(/^QUORUMBEAT CRITICAL - .*cannot reach the agent/),
    ])
  })
})
