/**
 * Switchovers to a node on which the service cannot start. The service has to come back elsewhere without an
 * operator, while that node is still broken.
 */
import { existsSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Keys } from "../../support/cluster/cluster-toml.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { dataDirectoryOf } from "../../support/postgresql/machines.ts"
import { dataOf, version } from "./data.ts"
import { type Fault, pick, replicaOf, type Scene, seconds } from "./faults.ts"
import { limit, move, steadyPrimary, watchFailures } from "./operator.ts"

/** While this file is in a machine's configuration, its pooler fails after as many seconds as the file says. */
const brokenPooler = "pooler-fails"
const poolerMark = "/run/postgresql/pooler"

/** Stands in for a pooler, which starts after the database. */
export const pooler: Keys = {
  kind: "command",
  name: "pooler",
  start: [
    "/bin/sh",
    "-c",
    `if read -r time < /etc/postgresql/${brokenPooler}; then sleep $time; exit 1; fi 2> /dev/null; : > ${poolerMark}`,
  ],
  stop: ["/bin/rm", "-f", poolerMark],
  monitor: ["/bin/sh", "-c", `test -e ${poolerMark} || exit 7`],
}

export const targetFaults: Readonly<Record<string, Fault>> = {
  /** It fails at once, and then slowly. Meanwhile the database on the target has time to open. */
  async "pooler-fails"(scene) {
    const failingAfter = (delay: number): Promise<string> =>
      movedToBroken(scene, (machine) => {
        const file = join(machine.folder("configuration"), brokenPooler)
        writeFileSync(file, `${delay}\n`)
        return () => rmSync(file)
      })
    return `at once: ${await failingAfter(0)}; after 3 s: ${await failingAfter(3)}`
  },
  /** PostgreSQL exits at the end of its recovery if it cannot remove `standby.signal`, such as a mount point. */
  async "promotion-fails"(scene) {
    const file = `${dataDirectoryOf(version)}/standby.signal`
    return await movedToBroken(scene, (machine) => {
      if (!existsSync(join(dataOf(machine), "standby.signal")))
        throw new Error(`${machine.name} has no ${file}`)
      machine.run("mount", "--bind", file, file)
      return () => machine.run("umount", file)
    })
  },
}

/** `damage` returns the function that repairs the machine. */
async function movedToBroken(scene: Scene, damage: (machine: Machine) => () => void): Promise<string> {
  const { database, machines, client } = scene
  const from = await steadyPrimary(scene)
  const to = await replicaOf(scene)
  const kind = pick(scene, ["once", "lasting"] as const)
  // A move to another site is a move of the ticket, so any node there may be chosen.
  const broken = to.location === from.location ? [to] : machines.at(to.location)
  const names = broken.map(({ name }) => name)
  const failures = watchFailures(scene, broken)
  const repairs = broken.map(damage)
  await move(scene, { from, to, kind }, () => failures().length > 0)
  const failedAt = now()
  let shown: unknown
  const what = `the service runs again, although ${names.join(" and ")} cannot start it`
  const owner = await waitFor(
    { what, limit, interval: 200, instead: () => JSON.stringify(shown) },
    async () => {
      const { state, owner, reason, replicas } = (await database.shown(failedAt)) ?? {}
      shown = { state, owner, reason, replicas }
      const writer = client.all().at(-1)
      const isServing = writer !== undefined && writer.sent > failedAt && writer.machine === owner
      return state === "running" && isServing && !names.includes(owner) ? owner : undefined
    },
  )
  await client.writtenAfter(now(), limit)
  const outage = now() - failedAt
  for (const repair of repairs) repair()
  await steadyPrimary(scene)
  return `from ${from.name} to ${names.join(" or ")} (${kind}), back on ${owner} ${seconds(outage)} after the failure`
}
