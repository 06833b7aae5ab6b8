import { beforeEach, onTestFailed } from "vitest"
import type { Containers } from "./containers.ts"

/** The containers' disks are deleted after the last test, and their journals with them. */
export function printJournalsOnFailure(containers: () => Containers): void {
  beforeEach(() =>
    onTestFailed(async () => {
      for (const machine of containers().all.filter(({ isOn }) => isOn)) {
        const { output } = await machine.run("journalctl -u 'quorumbeat*' -o short-precise -n 200")
        process.stdout.write(`journal of ${machine.name}:\n${output}\n`)
      }
    }),
  )
}
