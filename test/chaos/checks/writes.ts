/** At the end, the database has every row that it has acknowledged. */
import { readFileSync } from "node:fs"
import { type CheckOf, Finding } from "../check.ts"
import { clockTime } from "../scene.ts"
import { database } from "../services/database.ts"

export const writes: CheckOf = (scene) => ({
  end() {
    if (!scene.plan.services.includes(database)) return
    const answers = [...scene.clients.all(database.name)]
    const { machine } = scene.cluster.agent(answers.at(-1)?.node ?? "")
    const file = machine.folder("writes.txt")
    machine.run("psql", "-XAt", "-h", machine.address, "-U", "postgres", "-o", file, "-c", "TABLE writes")
    const rows = new Set(readFileSync(file, "utf8").split("\n"))
    const lost = answers.filter(({ sent }) => !rows.has(String(sent)))
    if (lost.length > 0)
      throw new Finding(
        `${lost.length} acknowledged writes are not in the database`,
        lost.slice(0, 10).map(({ node, at }) => `${clockTime(at)} acknowledged by ${node}`),
      )
    scene.say(`  all ${answers.length} acknowledged writes are in the database`)
  },
})
