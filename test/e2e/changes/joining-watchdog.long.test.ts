// A machine joins a cluster whose service is fenced by a watchdog. No agent starts, so no watchdog is opened.

import { afterAll, beforeAll, expect, it } from "vitest"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { PageMachines } from "../../support/pages/machines.ts"
import { blocksOf } from "../../support/pages/pages.ts"

const installation = blocksOf("README.md").find(({ text }) => text.startsWith("apt install"))?.text ?? ""
const file = "/etc/quorumbeat/cluster.toml"

let workplace: Workplace
let machines: PageMachines

beforeAll(async () => {
  workplace = await createWorkplace("joining-watchdog")
  machines = new PageMachines(workplace, ["own", "a1", "a2"])
  await machines.start("witness.example")
  for (const name of ["a1", "a2"] as const) await machines.must(name, installation)
})

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

it("[LC25] join names what the machine lacks, and changes nothing before the watchdog is accepted", async () => {
  await machines.must("a1", "quorumbeat init --cluster office --no-wait")
  await machines.must(
    "a1",
    `cat >>${file} <<'END'
watchdog = { timeout_s = 7, on_demand = true }
[[service]]
name = "web"
proof = "watchdog"
resource = [{ kind = "command", name = "job", start = ["/nowhere/job"], stop = ["/bin/true"], monitor = ["/bin/true"] }]
END`,
  )
  const before = await machines.must("a1", `cat ${file}`)
  const token = await machines.tokenFrom("a1", "quorumbeat invite", [])
  const { status, output } = await machines.on("a2", `quorumbeat join ${token}`)
  expect(output).toMatch(/warning: on a2: service web, resource job: .*nowhere.*within 7 s.*add --yes/s)
  expect(status).toBe(2)
  expect(await machines.must("a1", `cat ${file}`)).toBe(before)
  expect((await machines.on("a2", "ls /etc/quorumbeat/node.key")).status).not.toBe(0)
  await machines.must("a2", `quorumbeat join ${token} --yes`)
  expect((await machines.must("a2", `cat ${file}`)).match(/timeout_s = 7, on_demand = true/g)).toHaveLength(2)
})
