/** The cases that prove mirrored directories and operators' own DRBD devices, by their names for `npm run test:vm`. */

import { measureCommits, measureFailovers, measurePacemaker } from "./benchmark.ts"
import { conditions, removeCondition } from "./conditions.ts"
import { runImportedVolumes } from "./imported-volumes.ts"
import type { Lab } from "./lab.ts"
import { carryOut, tasks } from "./lifecycle.ts"
import { revertOwnDevice, runOwnDevice } from "./own-device.ts"
import { followTutorial, mirrorCompose, mirrorSqlite } from "./programs.ts"
import { type RunPlan, runFaults } from "./seeded-run.ts"
import type { MirroredService } from "./service.ts"

export interface Setting {
  readonly say: (text: string) => void
  readonly plan: RunPlan
}

/** A case gets a healthy pair, and throws if it fails. */
export type Case =
  /** The pair has no service. */
  | { readonly kind: "pair"; readonly run: (lab: Lab, setting: Setting) => Promise<void> }
  /** The pair runs the ledger's service. After a case that `keeps` it intact, the next one needs no boot. */
  | {
      readonly kind: "keeps" | "spoils"
      readonly run: (service: MirroredService, setting: Setting) => Promise<void>
    }

export const mirrorCases: Readonly<Record<string, Case>> = {
  "drbd/imported": { kind: "pair", run: (lab, { say }) => runImportedVolumes(lab, say) },
  drbd: { kind: "pair", run: (lab, { say }) => runOwnDevice(lab, say) },
  "drbd/reverted": { kind: "pair", run: (lab, { say }) => revertOwnDevice(lab, say) },
  "mirror/sqlite": { kind: "pair", run: mirrorSqlite },
  "mirror/tutorial": { kind: "pair", run: followTutorial },
  "mirror/podman": { kind: "pair", run: (lab) => mirrorCompose(lab, "podman") },
  "mirror/docker": { kind: "pair", run: (lab) => mirrorCompose(lab, "docker") },
  "mirror/pacemaker-time": { kind: "pair", run: (lab, { say }) => measurePacemaker(lab, say) },
  "mirror/failover-time": { kind: "keeps", run: (service, { say }) => measureFailovers(service, say) },
  "mirror/commit-cost": { kind: "keeps", run: (service, { say }) => measureCommits(service, say) },
  ...Object.fromEntries(
    Object.entries(tasks).map(([name, task]): [string, Case] => [
      `mirror/${name}`,
      {
        kind: task === tasks.removal ? "spoils" : "keeps",
        run: (service: MirroredService) => carryOut(service, task),
      },
    ]),
  ),
  ...Object.fromEntries(
    Object.entries(conditions).map(([name, condition]): [string, Case] => [
      `mirror/without-${name}`,
      { kind: "spoils", run: (service, { say }) => removeCondition(service, condition, say) },
    ]),
  ),
  "mirror/faults": { kind: "keeps", run: (service, { plan, say }) => runFaults(service, plan, say) },
}
