// Releases 0.3.0 and 0.4.0 each run the sample clusters and are killed. The current program opens what the release has
// stored, and must show each released JSON field, metric and variable. Then the release opens the result.

import { spawnSync } from "node:child_process"
import { existsSync, globSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { apiSocketPath } from "../../../node-agent/control/api/local-api.ts"
import { localRequest } from "../../../node-agent/host/http/local-request.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { useRelease } from "./release.ts"
import { bothRun, runs, type Sample, withSample } from "./sample.ts"
import { fieldsOf } from "./stored-answers.ts"

const releases = { "0.3.0": useRelease("0.3.0"), "0.4.0": useRelease("0.4.0") }
const root = join(import.meta.dirname, "../../..")
const patiently = { timeout: 40_000, interval: 1_000 }
const metricsAddress = "127.0.0.1:28950"
const ofTwoSites = /\.(sites|mandates|sockets|details)\[|holder\.site|next_site|site_takeover/
const ofOrdersAndFaults =
  /by_design|threats|preferred|faults\[|not_running|holder\.|takeovers|orders\[|\.cause\.|excluded|\.position|because|unsealed_for/
const linesOf = (file: string) => readFileSync(file, "utf8").trimEnd().split("\n")
const released = (list: string) => globSync(`${root}/test/fixtures/*/names/${list}.txt`).flatMap(linesOf)

it.for(Object.entries(releases))(
  "data of %s opens, with each released name",
  { timeout: 400_000 },
  async ([, release]) => {
    const workplace = await createWorkplace("released-names")
    onTestFinished(() => removeWorkplace(workplace))
    const missing = new Set(released("{*-fields,metrics,variables}"))
    expect(missing.size).toBeGreaterThan(500)
    const note = (names: readonly string[]): void => {
      for (const name of names) missing.delete(name)
    }
    // These appear only briefly. `test/unit/compatibility/previous-release.test.ts` looks for them in the source.
    note([...missing].filter((name) => /\.(unproved_stops|assumed)\b/.test(name)))
    function untilAmong(pattern: RegExp, shown: () => Promise<readonly string[]>) {
      const stillMissing = async () => {
        note(await shown())
        return [...missing].filter((name) => pattern.test(name))
      }
      return expect.poll(stillMissing, patiently).toEqual([])
    }
    async function switchTo(program: string, sample: Sample): Promise<void> {
      await sample.killAll()
      sample.program = program
      await sample.startWitness()
    }

    await withSample("two-sites-0.2.0", release, async (sample) => {
      for (const program of [release, workplace.program]) {
        await switchTo(program, sample)
        // A site that starts alone needs the witness's vote. Some fields appear only while it is held.
        const s1 = sample.start("s1")
        await sample.statusWhen(s1, "ledger runs", (status) => runs(status, "ledger", "s1"))
        const agents = [sample.start("n1"), s1]
        await sample.statusesWhen(
          agents,
          "ledger runs",
          (all) =>
            all.some((each) => runs(each, "ledger", each.node.name)) &&
            all.every(({ witness }) => witness.state === "ok"),
        )
        if (program !== release) await untilAmong(ofTwoSites, () => namesShown(sample, "two-sites", agents))
      }
    })

    await withSample("pair-0.2.0", release, async (sample) => {
      const at = (path: string) => join(sample.directory, path)
      await sample.startWitness()
      const old = sample.start("a1")
      await bothRun(sample, [old, sample.start("a2")])
      await ask(old, "/v1/blackbox", "")

      await switchTo(workplace.program, sample)
      const record = globSync(at("pair/a1/state/blackbox/*asked.flight")).sort().at(-1) ?? ""
      expect(await sample.quorumbeat("blackbox", "show", record)).toMatch(
        /^pair {2}node a1, kept (?!2026-12-25T18)/,
      )
      const variables = [at("variables"), at("hook-variables")]
      for (const file of variables) rmSync(file, { force: true })
      const a1 = sample.start("a1", undefined, ["--metrics", metricsAddress, "--hook", at("hook")])
      const a2 = sample.start("a2")
      await bothRun(sample, [a1, a2])
      note(await ask(a1, "/v1/blackbox", ""))
      note(await ask(a1, "/v1/commands", '{"kind":"maintenance-off"}'))
      note(await ask(a1, "/v1/commands", '{"kind":"service-stop","service":"none"}'))
      const history = await sample.quorumbeat("history", "--json", "--runtime-dir", a1.node.runtimeDirectory)
      for (const line of history.trim().split("\n")) note(fieldsOf(JSON.parse(line)))
      const order = (command: object) => ask(a1, "/v1/commands", JSON.stringify(command))
      const untilShown = (pattern: RegExp) =>
        untilAmong(pattern, async () => [
          ...(await namesShown(sample, "pair", [a1])),
          ...variables.filter(existsSync).flatMap(linesOf),
        ])
      await untilShown(new RegExp(`^(?!.*(${ofOrdersAndFaults.source}))`))
      await sample.quorumbeat("service", "move", "ledger", "a2", "--runtime-dir", a1.node.runtimeDirectory)
      await sample.statusWhen(a1, "ledger has moved", (status) => runs(status, "ledger", "a2"))
      await untilShown(/preferred/)
      await order({ kind: "node-standby", node: 2 })
      await untilShown(/by_design|threats/)
      await order({ kind: "node-online", node: 2 })
      await a2.kill()
      await untilShown(/holder\./)
      await order({ kind: "node-standby", node: 1 })
      await untilShown(/^(?!.*unsealed_for)/)
      await order({ kind: "node-online", node: 1 })
      // 0.3.0 takes a sealed memo for an empty one, so the way back needs all nodes online (SPEC N5).
      await bothRun(sample, [a1, sample.start("a2")])

      await switchTo(release, sample)
      await bothRun(sample, [sample.start("a1"), sample.start("a2")])

      // `unsealed_for` names a node only beside an agent that does not seal.
      await switchTo(workplace.program, sample)
      const upgraded = sample.start("a1")
      sample.program = releases["0.3.0"]
      await bothRun(sample, [upgraded, sample.start("a2")])
      await untilAmong(/./, async () => fieldsOf(await upgraded.status()))
    })
  },
)

/** The fields of the agent's answer. With a body, the request is a POST. */
async function ask({ node }: Agent, path: string, body?: string): Promise<readonly string[]> {
  const request = {
    method: body === undefined ? "GET" : "POST",
    path,
    headers: {},
    body: body ?? "",
    timeout: 20_000,
  }
  return fieldsOf(
    JSON.parse((await localRequest(apiSocketPath(node.runtimeDirectory), request)).body),
    `${path} `,
  )
}

async function namesShown(
  sample: Sample,
  cluster: string,
  agents: readonly Agent[],
): Promise<readonly string[]> {
  const names: string[] = []
  for (const agent of agents) {
    // The exit status tells the health, which does not matter here.
    const words = [sample.program, "status", "--json", "--runtime-dir", agent.node.runtimeDirectory]
    names.push(...fieldsOf(JSON.parse(spawnSync(process.execPath, words, { encoding: "utf8" }).stdout)))
    names.push(...(await ask(agent, "/v1/configuration")), ...(await ask(agent, "/v1/configuration/file")))
  }
  for (const path of new Set(released("witness-fields").map((line) => line.split(" ")[0]))) {
    const query = path === "/alerts/incidents" ? "?state=all" : ""
    const { body } = await sample.get(`/v1/clusters/${cluster}${path}${query}`)
    names.push(...fieldsOf(JSON.parse(body), `${path} `))
  }
  for (const url of [`http://${metricsAddress}/metrics`, `/v1/clusters/${cluster}/metrics`])
    for (const [, name = "", labels = ""] of (await sample.get(url)).body.matchAll(/^(\w+)(\{.*\})? /gm))
      names.push(name, ...(labels.match(/\w+(?==")/g) ?? []).map((label) => `${name} ${label}`))
  return names
}
