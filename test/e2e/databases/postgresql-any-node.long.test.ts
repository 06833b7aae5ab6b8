// The commands on a database, each given at the site that does not have its primary.

import { expect, it } from "vitest"
import { startCommand } from "../rehearse/operator.ts"
import { useDatabaseSites } from "./database-sites.ts"

const sites = useDatabaseSites("2x1")

it("[O9] a database is moved, restarted, copied and removed from the other site", async () => {
  const { database } = sites.scene
  const given = async (node: string, line: string) => {
    const { status, output } = await startCommand(sites.program, database.agent(node), line).ended
    expect(status, `${line}: ${output}`).toBe(0)
    return output
  }
  const first = (await sites.whole()).name
  const second = first === "a1" ? "b1" : "a1"
  const name = (await database.shown())?.name
  expect(await given(second, `service move ${name} ${second} --once`)).toBe("ticket-move is ordered\n")
  await expect.poll(async () => (await sites.writer()).name, { timeout: 60_000 }).toBe(second)
  await sites.whole()
  expect(await given(first, `service restart ${name}`)).toContain(`${second}: restarted, takes writes`)
  expect(await given(first, `service reinit ${name} ${first} --yes`)).toContain(`${first}: copied`)
  await sites.whole()
  expect(await given(first, `service remove ${name} --yes`)).toContain(
    `${second}: stopped, and now an ordinary writable server with all writes`,
  )
})
