// Real agents and commands against a witness that has the real key and lies (SPEC I8).

import { execFile } from "node:child_process"
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, afterEach, describe, expect, it } from "vitest"
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { documentOf, readDocument } from "../../../node-agent/host/files/configuration-document.ts"
import { printable } from "../../../protocol/printable.ts"
import { Liar, lieNames, liesWithHonestVotes } from "../../simulation/faults/liar.ts"
import { serviceTables } from "../../support/cluster/cluster-toml.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { quickSites, timeout, twoByTwo, useLab } from "../lab.ts"
import { distortions, LyingWitness } from "./lying-witness.ts"

let witness: LyingWitness
const lab = useLab({
  name: "lying-witness",
  sites: twoByTwo,
  hasWitness: true,
  timings: quickSites,
  configure: (toml, layout) =>
    layout.sites.reduce(
      (text, site) => text.replace(`"${site.witnessUrl}"`, `"${LyingWitness.url(layout)}"`),
      toml,
    ),
  companions({ cluster: { layout } }) {
    const forged = forgedConfiguration(layout)
    witness = new LyingWitness(layout, new Liar(createRandom(1), layout.nodes, () => forged))
    return witness.listen()
  },
})
afterEach(() => {
  witness.distortion = undefined
  witness.liar.lies = []
})
afterAll(() => witness.close())

const markerOf = ({ directory }: ClusterLayout): string => join(directory, "marker")
const read = (path: string): string => readFileSync(path, "utf8")

/** The next version, with one more service. Each of its programs creates the marker. */
function forgedConfiguration(layout: ClusterLayout) {
  const touch = ["/bin/touch", markerOf(layout)]
  const service = serviceTables({
    name: "forged",
    keys: { proof: "self-lease", self_lease_margin_ms: 50 },
    resources: [{ kind: "command", name: "marker", start: touch, stop: touch, monitor: touch }],
  })
  const document = documentOf(read(layout.configFile).replace("version = 1", "version = 2") + service)
  const config = readDocument(document)?.config
  if (config?.version !== 2) throw new Error("expected a valid forged configuration")
  return { version: config.version, checksum: config.checksum, document }
}

const running = () => lab.cluster.agents.filter(({ isRunning }) => isRunning)

async function expectUnharmedBy(lies: () => Promise<void>): Promise<void> {
  const { layout } = lab.cluster
  const files = [
    layout.configFile,
    ...layout.nodes.flatMap(({ keyFile, ringKeyFile }) => [keyFile, ringKeyFile]),
  ]
  const state = () => ({
    files: files.map(read),
    processes: running().map(({ pid, controlPid }) => [pid, controlPid]),
  })
  const before = state()
  await lies()
  expect(existsSync(markerOf(layout)), "a forged program has run").toBe(false)
  expect(state()).toEqual(before)
  for (const agent of running()) {
    const record = read(join(agent.node.stateDirectory, "state.json"))
    expect(record).not.toMatch(/forged|"(\w*[eE]poch|ringSequence)":\d{14}/)
    expect(record).toContain('"document":null')
    const shown = `${read(agent.node.logFile)} ${JSON.stringify(await agent.status())}`
    expect(shown === printable(shown), `${agent.name} shows control characters`).toBe(true)
  }
}

async function answerPosts(): Promise<void> {
  const wanted = witness.posts + 3
  await waitFor({ what: "three posts", limit: 3 * timeout, interval: 300 }, async () => {
    // This command makes a node post at once. It also ends a quarantine, in which no reply would be read.
    for (const agent of running()) await agent.command({ kind: "witness-accept" })
    return witness.posts >= wanted || undefined
  })
}

function run(...words: readonly string[]): Promise<{ readonly status: unknown; readonly output: string }> {
  const { layout } = lab.cluster
  const access = ["--config", layout.configFile, "--credential-file", layout.credentialFile]
  const line = [lab.program, ...words, ...access, "--url", LyingWitness.url(layout)]
  return new Promise((resolve) =>
    execFile(process.execPath, line, { timeout }, (error, stdout, stderr) =>
      resolve({ status: error === null ? 0 : error.code, output: stdout + stderr }),
    ),
  )
}

describe("[I8] [W26] a lying witness", { timeout: 300_000 }, () => {
  it("harms no node that needs its vote, and the takeover follows once it is honest", async () => {
    const [before, victim] = [lab.owner(), lab.ownerAgent()]
    witness.liar.lies = ["huge epochs"]
    const killed = now()
    await victim.kill()
    await expectUnharmedBy(async () => {
      for (const lie of [...liesWithHonestVotes, "forged memos", "damaged memos"] as const) {
        witness.liar.lies = [lie]
        await answerPosts()
      }
      witness.liar.lies = []
      await lab.succession(before, killed)
    })
  })

  it("gets no control character, stack trace or endless loop out of a command", async () => {
    const rules = join(lab.cluster.layout.directory, "no-rules.toml")
    writeFileSync(rules, "")
    const [incident] = JSON.parse((await run("alerts", "list", "--all", "--json")).output).incidents
    const commands = [
      ["alerts", "list", "--all"],
      ["alerts", "silence", 'site="west"', "--for", "1m", "--reason", "test"],
      ["alerts", "dry-run", rules],
      ["report", incident.id, "--runtime-dir", lab.agent("n1").node.runtimeDirectory],
      ["witness", "register"],
      ["witness", "invite"],
      ["witness", "invitations"],
      ["witness", "key-status"],
    ]
    for (const words of commands)
      expect.soft(await run(...words), words.join(" ")).toMatchObject({ status: 0 })
    await expectUnharmedBy(async () => {
      for (const distortion of Object.keys(distortions) as (keyof typeof distortions)[]) {
        witness.distortion = distortion
        for (const words of commands) {
          const { status, output } = await run(...words)
          const what = `${distortion}: ${words.join(" ")}`
          expect.soft([0, 1], what).toContain(status)
          expect.soft(output, what).toBe(printable(output))
          expect.soft(output, what).not.toMatch(/^\s+at /m)
        }
        await answerPosts()
      }
    })
  })

  // Must be the last test, because the nodes end up with a quarantined witness.
  it("does not disturb a cluster with a majority", async () => {
    const before = lab.owner()
    await expectUnharmedBy(async () => {
      for (const lie of lieNames) {
        witness.liar.lies = [lie]
        await answerPosts()
      }
      await lab.undisturbed(before, 2000)
    })
  })
})
