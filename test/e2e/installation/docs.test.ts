// The commands of the manual, on a cluster like the README's. `readme.test.ts` runs the README itself.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { blocksOf } from "../../support/pages/pages.ts"
import { ReadmeCluster } from "../../support/pages/readme-cluster.ts"
import { termsIn, unexplainedIn } from "../../support/pages/status-terms.ts"

let workplace: Workplace
let cluster: ReadmeCluster

beforeAll(async () => {
  workplace = await createWorkplace("docs")
  cluster = new ReadmeCluster(workplace)
  await cluster.setUp()
})

afterAll(async () => {
  await cluster.end()
  removeWorkplace(workplace)
})

it("its status has the lines and columns of the example in docs/reference/status.md", async () => {
  const labelsOf = (text: string): readonly string[] =>
    text
      .split("\n")
      .flatMap((line) => /^[a-z ]+?(?= {2})|^[A-Z]{4}.*/.exec(line)?.[0].replaceAll(/ +/g, " ") ?? [])
  const example = blocksOf("docs/reference/status.md").find(({ text }) => text.includes("RESOURCES"))
  const { output } = await cluster.on("a1", "quorumbeat status")
  expect(labelsOf(example?.text ?? "")).not.toEqual([])
  expect(labelsOf(output)).toEqual(expect.arrayContaining([...labelsOf(example?.text ?? "")]))
  expect(output).toMatch(/ running +a\d +10\.0\.0\.50\//)
})

it("its status has colours on a terminal, unless they are turned off", async () => {
  const shown = async (variables: string) =>
    (await cluster.on("a1", `env -u NO_COLOR ${variables} script -qec 'quorumbeat status' /dev/null`)).output
  expect(await shown("TERM=xterm")).toContain("\x1b[32mrunning\x1b[0m")
  for (const variables of ["TERM=xterm NO_COLOR=1", "TERM=dumb"])
    expect(await shown(variables)).toContain("  running  ")
})

it("explain knows the terms of its status", async () => {
  const { output } = await cluster.on("a1", "quorumbeat status --all")
  expect(termsIn(output)).toEqual(expect.arrayContaining(["incarnation", "real time", "dscp"]))
  expect(unexplainedIn(output)).toEqual([])
})

it.each([
  "docs/reference/status.md",
  "docs/how-to/operate/switch-over.md",
  "docs/how-to/recover/service.md",
  "docs/how-to/operate/witness.md",
  "docs/how-to/operate/change-configuration.md",
  "docs/how-to/recover/investigate.md",
  "docs/how-to/set-up/alerts.md",
  "docs/reference/http-api.md",
])("%s: its commands work on that cluster, one after the other", async (page) => {
  const blocks = blocksOf(page)
  expect(blocks.filter(({ machines }) => machines.length > 0)).not.toEqual([])
  for (const block of blocks) {
    if (block.text.startsWith("# alerts.toml"))
      writeFileSync(join(workplace.directory, "own/home/alerts.toml"), block.text)
    await cluster.run(block)
  }
  await cluster.healthy()
})
