/** Connection storms, which go to the addresses that the application uses. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { now, waitFor } from "../../../support/cluster/waiting.ts"
import type { Machine } from "../../../support/machines/machine.ts"
import { NewLines } from "../../../support/new-lines.ts"
import { port, QuorumbeatDatabase } from "../../../support/postgresql/quorumbeat.ts"
import { configurationOf } from "../data.ts"
import { between, type Fault, type Scene, seconds } from "../faults.ts"
import { failOver, limit, onPrimary, steadyPrimary, switchOver } from "../operator.ts"
import { outsideOf } from "./outside.ts"
import { primaryStays } from "./staying.ts"

/** Time in ms for which a new primary has to outlast the storm. */
const afterChange = 10_000

export const stormFaults: Readonly<Record<string, Fault>> = {
  storm: (scene) =>
    duringStorm(scene, async (primary) => {
      const time = between(scene, 25_000, 35_000)
      await primaryStays(scene, primary, time)
      return `on ${primary.name} for ${seconds(time)}`
    }),
  "storm-switchover": (scene) => duringStorm(scene, (primary) => replaced(scene, primary, switchOver)),
  "storm-failover": (scene) => duringStorm(scene, (primary) => replaced(scene, primary, failOver)),
}

/** Before any server runs. Only a login with a password can be slow. */
export function admitStorms(machine: Machine): void {
  const file = configurationOf(machine, "pg_hba.conf")
  writeFileSync(file, `host all web 10.98.0.0/16 password\n${readFileSync(file, "utf8")}`)
}

/** The password is stored with MD5, because checking it with SCRAM would keep the processors busy. */
export async function createStormRole(scene: Scene): Promise<void> {
  await onPrimary(
    scene,
    "SET password_encryption = md5",
    "DROP ROLE IF EXISTS web",
    "CREATE ROLE web LOGIN PASSWORD 'web'",
  )
}

/** `work` begins when the primary has no free slot. */
async function duringStorm(scene: Scene, work: (primary: Machine) => Promise<string>): Promise<string> {
  const primary = await steadyPrimary(scene)
  const outside = outsideOf(scene)
  const output = new NewLines(outside.folder("storm.log"))
  output.next()
  const program = [process.execPath, join(import.meta.dirname, "storm-process.ts"), `${port}`]
  const storm = outside.startOnNetwork("storm", [...program, ...scene.database.addresses])
  try {
    const full = `full ${scene.machines.hasWan ? primary.address : QuorumbeatDatabase.address}`
    const timeouts = { what: `the storm fills ${primary.name}`, limit, interval: 200 }
    await waitFor(
      { ...timeouts, instead: () => storm.lastWords() },
      () => output.next().includes(full) || undefined,
    )
    const words = await work(primary)
    if (!storm.isRunning) throw new Error(`the storm ${storm.fate}: ${storm.lastWords()}`)
    return words
  } finally {
    await storm.kill()
  }
}

async function replaced(scene: Scene, primary: Machine, replace: typeof switchOver): Promise<string> {
  const words = await replace(scene, primary)
  const { machine } = await scene.client.writtenAfter(now(), limit)
  await primaryStays(scene, scene.machines.of(machine), afterChange)
  // The old primary has to rejoin during the storm too.
  await scene.database.inSync(limit)
  return words
}
