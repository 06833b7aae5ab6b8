// The commands on a database, each given at the site that does not have its primary.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { fetchConfigurationText } from "../../../node-agent/cli/agent-client.ts"
import { ask, useDatabaseSites } from "../databases/database-sites.ts"
import { startCommand } from "../rehearse/operator.ts"

const sites = useDatabaseSites("2x1")

async function given(node: string, line: string) {
  const { status, output } = await startCommand(sites.program, sites.scene.database.agent(node), line).ended
  expect(status, `${line}: ${output}`).toBe(0)
  return output
}

it("[LC8] a database runs again after a change from a site that never had it", async () => {
  const standby = (await sites.whole()).name === "a1" ? "b1" : "a1"
  const { runtimeDirectory, directory } = sites.scene.database.agent(standby).node
  const added = 'kind = "port"\nname = "pooler"\nport = 6432'
  const text = (await fetchConfigurationText(runtimeDirectory))
    .replace(/^version = 1$/m, "version = 2")
    .replace(/^settings = .*$/m, `$&\n[[service.resource]]\n${added}`)
  const file = join(directory, "next.toml")
  writeFileSync(file, text)
  const primary = await sites.writer()
  const started = () => ask(primary, "SELECT pg_postmaster_start_time()").catch(() => [])
  const before = await started()
  await given(standby, `config apply ${file} --yes`)
  await expect.poll(started, { timeout: 60_000, interval: 500 }).not.toEqual(before)
  await sites.whole()
})

it("[O9] a database is moved, restarted, copied and removed from the other site", async () => {
  const { database } = sites.scene
  const first = (await sites.whole()).name
  const second = first === "a1" ? "b1" : "a1"
  const name = (await database.shown())?.name
  expect(await given(second, `service move ${name} ${second} --once`)).toBe(
    `order accepted: ${name} will move with its ticket to ${second}\n`,
  )
  await expect.poll(async () => (await sites.writer()).name, { timeout: 60_000 }).toBe(second)
  await sites.whole()
  expect(await given(first, `service restart ${name}`)).toContain(`${second}: restarted, takes writes`)
  expect(await given(first, `service reinit ${name} ${first} --yes`)).toContain(`${first}: copied`)
  await sites.whole()
  expect(await given(first, `service remove ${name} --yes`)).toContain(
    `${second}: stopped, and now an ordinary writable server with all writes`,
  )
})
