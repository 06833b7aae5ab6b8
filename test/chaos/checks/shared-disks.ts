/** A shared disk is mounted on one node at most, and has every line that its writer has acknowledged. */
import { NewLines } from "../../support/new-lines.ts"
import { type CheckOf, Finding } from "../check.ts"
import { clockTime, type Scene } from "../scene.ts"
import type { Service } from "../services/service.ts"

export const sharedDisks: CheckOf = (scene) => {
  const disks = scene.plan.services.flatMap((service) => {
    const file = service.sharedDisk?.lines(scene.machines)
    return file === undefined ? [] : [{ service, file, compare: comparison(scene, service.name, file) }]
  })
  return {
    watch() {
      for (const { service, compare } of disks) {
        compare()
        checkMounts(scene, service)
      }
    },
    end() {
      // Reads the file again, because a line may have been lost after it was first seen.
      for (const { service, file } of disks) {
        const count = comparison(scene, service.name, file)()
        scene.say(`  all ${count} acknowledged lines of ${service.name} are on its disk`)
      }
    },
  }
}

/** Each call of the result checks the new answers, and returns how many there have been. */
function comparison({ clients }: Scene, service: string, file: string): () => number {
  const lines = new NewLines(file)
  const written = new Set<string>()
  let count = 0
  return () => {
    // The answers are read first, because a line is written before it is acknowledged.
    const answers = clients.all(service).slice(count)
    for (const line of lines.next()) written.add(line)
    const lost = answers.filter(
      ({ node, sent, epoch }) => !written.has(`${node} ${sent.toFixed(1)} ${epoch}`),
    )
    if (lost.length > 0)
      throw new Finding(
        `acknowledged lines of ${service} are not on its disk`,
        lost.slice(0, 10).map(({ node, at }) => `${clockTime(at)} acknowledged by ${node}`),
      )
    count += answers.length
    return count
  }
}

function checkMounts({ machines }: Scene, { name, isActiveOn = () => false }: Service): void {
  // The second look rules out a move during the first.
  const nodes = machines.nodes.filter(isActiveOn).filter(isActiveOn)
  if (nodes.length > 1)
    throw new Finding(`the disk of ${name} is mounted on ${nodes.map((each) => each.name).join(" and ")}`)
}
