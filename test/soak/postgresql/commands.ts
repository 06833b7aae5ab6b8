/** An operator's commands as faults. Each is given to a healthy cluster, so it has to succeed. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { fetchConfigurationText } from "../../../node-agent/cli/agent-client.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { between, type Fault, primaryOf, replicaOf, type Scene } from "./faults.ts"
import { ask } from "./sessions.ts"

/** Time in ms for a new value to take effect. */
const reloadLimit = 60_000

export const commands: Readonly<Record<string, Fault>> = {
  /** A standby needs at least the primary's `max_locks_per_transaction`, and later faults restart them in any order. */
  async "settings-changed"(scene) {
    const primary = await primaryOf(scene)
    const { node } = scene.database.agent(primary.name)
    const [memory, locks] = [`${between(scene, 1_025, 2_047)}kB`, between(scene, 40, 120)]
    const values = `work_mem = "${memory}", max_locks_per_transaction = "${locks}"`
    const text = (await fetchConfigurationText(node.runtimeDirectory))
      .replace(/^version = (\d+)/m, (_, version) => `version = ${Number(version) + 1}`)
      .replace(
        /^settings = \{ (work_mem = "\w+", max_locks_per_transaction = "\d+", )?/m,
        `settings = { ${values}, `,
      )
    const file = join(node.directory, "next.toml")
    writeFileSync(file, text)
    await command(scene, "config", "apply", file, "--yes")
    await waitFor({ what: `work_mem is ${memory}`, limit: reloadLimit, interval: 500 }, async () => {
      const shown = await ask(await primaryOf(scene), "SHOW work_mem").catch(() => [])
      return shown[0] === memory || undefined
    })
    return values
  },
  async "rolling-restart"(scene) {
    await command(scene, "service", "restart", "db")
    return "all instances"
  },
  async reinit(scene) {
    const { name } = await replicaOf(scene)
    await command(scene, "service", "reinit", "db", name, "--yes")
    return name
  },
}

export async function command(scene: Scene, ...words: readonly string[]): Promise<void> {
  const { node } = scene.database.agent((await primaryOf(scene)).name)
  await scene.database.cluster.quorumbeat(...words, "--runtime-dir", node.runtimeDirectory)
}
