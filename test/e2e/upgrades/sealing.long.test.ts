/** A pair of 0.3.0, which fails over only through the witness's memo, switches to envelopes and back (SPEC N5). */
import { cpSync, globSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { expect, it } from "vitest"
import { run } from "../../support/cluster/child.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { quickSites, timeout, ttl, useLab } from "../lab.ts"
import { useRelease } from "./release.ts"

const release = useRelease("0.3.0")
const lab = useLab({
  name: "sealing",
  sites: [{ name: "north", nodes: ["n1", "n2"] }],
  hasWitness: true,
  timings: quickSites,
  program: release,
})

it("[N5] the witness is upgraded, with a clear document", async () => {
  await apply(release, 2)
  await installWitness(lab.program)
  await takeOver()
  expect(stored()).toMatch(/"document":"[\w+/]{64}/)
})

it("[N5] a mixed pair fails over in both directions, with clear memos", async () => {
  await install("n1", lab.program)
  expect(await unsealedFor("n1")).toEqual(["n2"])
  await takeOver()
  await takeOver()
  expect(stored()).toContain("pledges")
})

it("[N5] [KR10] after the last agent, the witness has only envelopes", async () => {
  await install("n2", lab.program)
  expect([await unsealedFor("n1"), await unsealedFor("n2")]).toEqual([[], []])
  await takeOver()
  await untilStored('"document":"qb1.1-')
  expect(stored()).not.toContain("pledges")
})

it("[KR10] [VL10] the pair fails over after a key rotation", async () => {
  await command(lab.program, "key", "rotate")
  await untilStored('"document":"qb1.2-')
  await takeOver()
})

it("[N5] [LC28] an older witness gets no clear text, and relays a change", async () => {
  await installWitness(release)
  const absent = lab.ownerAgent()
  await killOwner()
  await apply(lab.program, 3)
  const other = lab.ownerAgent()
  await killOwner(() => absent.start())
  expect((await lab.statusOf(absent)).configuration.version).toBe(3)
  other.start()
  await lab.settled()
  expect(stored()).toContain('"document":"qb1.2-')
  expect(stored()).not.toContain("pledges")
})

it("[N5] the agents go back one at a time", async () => {
  await install("n1", release)
  expect(await unsealedFor("n2")).toEqual(["n1"])
  await takeOver()
  await takeOver()
  await install("n2", release)
  await takeOver()
})

const unsealedFor = async (name: string) => (await lab.statusOf(lab.agent(name))).witness.unsealed_for

const command = (program: string, ...words: readonly string[]) =>
  run([process.execPath, program, ...words, "--runtime-dir", lab.ownerAgent().node.runtimeDirectory])

async function apply(program: string, version: number): Promise<void> {
  const { directory, configFile } = lab.cluster.layout
  const file = join(directory, `version-${version}.toml`)
  writeFileSync(file, readFileSync(configFile, "utf8").replace(/^version = \d+$/m, `version = ${version}`))
  await command(program, "config", "apply", file, "--yes")
}

async function install(name: string, program: string): Promise<void> {
  const agent = lab.agent(name)
  const from = now()
  await agent.stop(timeout)
  agent.install(program)
  agent.start()
  await lab.settled()
  expect(lab.ledger.longestGap(from, now())).toBeLessThan(ttl)
}

async function installWitness(program: string): Promise<void> {
  const { witness } = lab.cluster
  await witness.kill()
  witness.install(program)
  await witness.start()
  await lab.settled()
}

async function killOwner(meanwhile?: () => void): Promise<void> {
  const before = lab.owner()
  const killed = now()
  await lab.agent(before.node).kill()
  meanwhile?.()
  await lab.succession(before, killed)
}

async function takeOver(): Promise<void> {
  const owner = lab.ownerAgent()
  await killOwner()
  owner.start()
  await lab.settled()
}

const untilStored = (text: string) =>
  waitFor(
    { what: `the witness stores ${text}`, limit: timeout, interval: 500 },
    async () => stored().includes(text) || undefined,
  )

/** All rows of the witness, from a copy, because it locks its databases. */
function stored(): string {
  const { directory, witnessDirectory } = lab.cluster.layout
  const copy = mkdtempSync(join(directory, "stored-"))
  cpSync(witnessDirectory, copy, { recursive: true })
  return globSync(`${copy}/**/*.sqlite`).flatMap(valuesIn).join("\n")
}

function valuesIn(file: string): readonly unknown[] {
  const database = new DatabaseSync(file, { readBigInts: true })
  const tables = database.prepare("SELECT name FROM sqlite_master WHERE type = 'table'").all()
  const rows = tables.flatMap(({ name }) => database.prepare(`SELECT * FROM "${name}"`).all())
  database.close()
  return rows.flatMap(Object.values)
}
