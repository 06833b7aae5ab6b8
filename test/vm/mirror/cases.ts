/** The cases that prove mirrored directories and operators' own DRBD devices, by their names for `npm run test:vm`. */

import { measureCommits, measureFailovers } from "./benchmark.ts"
import { conditions, removeCondition } from "./conditions.ts"
import type { Kernel } from "./debian.ts"
import type { Lab } from "./lab.ts"
import { addLedgerService } from "./ledger.ts"
import { carryOut, tasks } from "./lifecycle.ts"
import { revertOwnDevice, runOwnDevice } from "./own-device.ts"
import { followTutorial, mirrorCompose, mirrorSqlite } from "./programs.ts"
import { type RunPlan, runFaults } from "./seeded-run.ts"

export interface Setting {
  readonly say: (text: string) => void
  readonly plan: RunPlan
  readonly kernel: Kernel
}

/** Gets a healthy pair without services, and throws if it fails. */
type Case = (lab: Lab, setting: Setting) => Promise<void>

export const mirrorCases: Readonly<Record<string, Case>> = {
  drbd: (lab, { say }) => runOwnDevice(lab, say),
  "drbd/reverted": (lab, { say }) => revertOwnDevice(lab, say),
  "mirror/sqlite": mirrorSqlite,
  "mirror/tutorial": followTutorial,
  "mirror/podman": (lab) => mirrorCompose(lab, "podman"),
  "mirror/docker": (lab) => mirrorCompose(lab, "docker"),
  ...Object.fromEntries(
    Object.entries(tasks).map(([name, task]): [string, Case] => [
      `mirror/${name}`,
      async (lab) => carryOut(await addLedgerService(lab), task),
    ]),
  ),
  "mirror/commit-cost": async (lab, { say }) => measureCommits(await addLedgerService(lab), say),
  "mirror/failover-time": (lab, { say }) => measureFailovers(lab, say),
  ...Object.fromEntries(
    Object.entries(conditions).map(([name, condition]): [string, Case] => [
      `mirror/without-${name}`,
      async (lab, { say }) => removeCondition(await addLedgerService(lab), condition, say),
    ]),
  ),
  "mirror/faults": async (lab, { plan, say }) => runFaults(await addLedgerService(lab), plan, say),
}
